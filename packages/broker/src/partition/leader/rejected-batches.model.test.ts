/**
 * Two new producers each pipeline five batches to four partitions of a broker that rejects batches at random. As in
 * Kafka, a log accepts any sequence from a producer that it does not know, so only `RejectedBatches` keeps a batch from
 * overtaking the first.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import type { ErrorName } from '@ottla/protocol'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { RejectedBatches, sentBatchOf } from './rejected-batches.ts'

test('each log stores the batches of each producer in order, and holds back the oldest one only after an abandoned one', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 300 : 30 }, async (walk) => {
    let nowMs = 0
    const rejections = new RejectedBatches({ monotonicMs: () => nowMs })
    // `oldest` is the first sequence that is not acknowledged, and `next` the one that the producer sends next. After an
    // abandoned batch, the oldest may be held back once on each connection whose id is at least `heldFromId`.
    const streams = ['t', 'u'].flatMap((topicName) =>
      [0, 1].flatMap((index) =>
        [5, 6].map((producerId) => ({
          name: `${producerId} to ${topicName}-${index}`,
          topicName,
          topicId: topicName.toUpperCase(),
          index,
          producerId,
          producerEpoch: 0,
          oldest: 0,
          next: 0,
          isKnown: false,
          connectionId: 0,
          heldFromId: Infinity,
        })),
      ),
    )

    function send(stream: (typeof streams)[number], fault: ErrorName | null): void {
      const { topicName, topicId, index, producerId, producerEpoch, oldest, isKnown, connectionId } = stream
      if (stream.next >= oldest + 5 || walk.oneIn(3, 'from its oldest batch')) stream.next = oldest
      const baseSequence = stream.next++
      const buffer = testBatch({ producerId, producerEpoch, baseSequence, count: 1 })
      const log = { producers: { remembersBatchesOf: () => isKnown } }
      const ofLog = isKnown && baseSequence !== oldest ? 'OUT_OF_ORDER_SEQUENCE_NUMBER' : null
      // One producer names the topic, and the other gives its id.
      const topic = producerId === 5 ? topicName : topicId
      const sent = sentBatchOf({ buffer, at: 0 }, { topic, index, connectionId })
      const error = fault ?? ofLog ?? rejections.admit(sent, { topicName, topicId, log })?.error
      if (error === undefined) {
        assert.equal(baseSequence, stream.oldest++, 'A batch has overtaken another')
        Object.assign(stream, { isKnown: true, heldFromId: Infinity })
        return
      }
      if (baseSequence === oldest && fault === null) {
        assert.ok(connectionId >= stream.heldFromId, `The oldest batch got ${error}`)
        stream.heldFromId = connectionId + 1
      }
      rejections.add(sent, error)
    }

    await walk.take(
      100,
      {
        'a batch arrives': [8, () => send(walk.pick(streams), null)],
        'a batch is rejected': [
          8,
          () => send(walk.pick(streams), walk.pick(['NOT_LEADER_OR_FOLLOWER', 'KAFKA_STORAGE_ERROR'])),
        ],
        'a producer abandons its batches, and bumps its epoch': () => {
          const stream = walk.pick(streams)
          Object.assign(stream, { producerEpoch: stream.producerEpoch + 1, oldest: 0, next: 0, heldFromId: Infinity })
        },
        'a new producer abandons its batches after a timeout, and keeps its epoch': () => {
          const stream = walk.pick(streams)
          if (!stream.isKnown) Object.assign(stream, { oldest: stream.next, heldFromId: 0 })
        },
        'a producer reconnects': () => {
          const stream = walk.pick(streams)
          Object.assign(stream, { connectionId: stream.connectionId + 1, next: stream.oldest })
        },
        'another broker stores the batches of a topic, which is then recreated': () => {
          const name = walk.pick(['t', 'u'])
          for (const one of streams.filter(({ topicName }) => topicName === name))
            Object.assign(one, {
              topicId: `${one.topicId}+`,
              oldest: one.oldest + 5,
              next: one.oldest + 5,
              isKnown: false,
            })
          rejections.forgetTopics(new Set([name]))
        },
      },
      () => (nowMs += 2_000),
    )
  })
})
