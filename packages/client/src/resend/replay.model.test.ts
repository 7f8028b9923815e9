import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { createTopics, deleteGroups, deleteRecords } from '../admin/index.ts'
import { onTwoBrokers, type TwoBrokers } from '../testing/two-brokers.ts'
import { readValues } from '../testing/whole-topic.ts'
import { copyIdOf, isProgressGroup, RejectedRecordError, Replay, replayIdOf } from './replay.ts'
import { pagesOf } from './replay-progress.ts'

const SIGNAL = new AbortController().signal
const ALL = [0, 1].flatMap((partition) => [0, 1, 2, 3, 4, 5, 6, 7].map((offset) => ({ partition, offset })))

type Position = (typeof ALL)[number]

function open({ client }: TwoBrokers, options: { id: string; topic: string; dryRun?: boolean; signal?: AbortSignal }) {
  return Replay.open(client, { partitions: [0, 1], dryRun: false, signal: SIGNAL, ...options })
}

function sourceOf({ partition, offset }: Position) {
  return { partition, start: offset, end: offset + 1 }
}

test(
  'each record is sent once, through selections, interruptions, rivals, lost responses and deletions',
  onTwoBrokers(async (cluster) => {
    const { client, faults } = cluster
    await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 30 : 4 }, async (walk) => {
      const [topic, target] = [`dead${walk.seed}`, `home${walk.seed}`]
      await cluster.fill(topic)
      await cluster.append(topic, [1, 2, 3, 4])
      await createTopics(client, [{ name: target, partitions: 2 }])
      const ids = [`g${walk.seed}`, `h${walk.seed}`]
      let stored = ALL
      const nameOf = (id: string, { partition, offset }: Position) => `${id} ${partition}-${offset}`
      const send = async (replay: Replay, id: string, positions: readonly Position[]): Promise<void> => {
        for (const one of positions.filter((position) => !replay.has(position)))
          await replay.send(sourceOf(one), {
            topic: target,
            record: { partition: one.partition, value: nameOf(id, one) },
          })
      }
      const run = async (id: string, positions: readonly Position[], dryRun = false): Promise<void> => {
        await using replay = await open(cluster, { id, topic, dryRun })
        await send(replay, id, positions)
        await replay.commit()
      }
      const arrived = async () => {
        await cluster.time.sleep(100)
        return (await readValues(client, target, { isolation: 'read_committed' })).sort()
      }
      const some = () => walk.some(walk.some(stored))
      await walk.take(
        10,
        {
          'a replay sends some': [2, () => run(walk.pick(ids), some())],
          'a dry run counts all': () => run(walk.pick(ids), stored, true),
          'a commit loses its response': async () => {
            faults.loseResponse(EndTxn)
            await run(walk.pick(ids), some())
            faults.clear()
          },
          'a replay is interrupted': async () => {
            const [id, leaving] = [walk.pick(ids), new AbortController()]
            await using replay = await open(cluster, { id, topic, signal: leaving.signal })
            await send(replay, id, some())
            leaving.abort()
            await replay.commit().catch(() => {})
          },
          'a rival overtakes a replay': async () => {
            const [id, positions] = [walk.pick(ids), some()]
            await using replay = await open(cluster, { id, topic })
            await run(id, positions)
            await send(replay, id, positions).catch(() => {})
          },
          'the oldest record is deleted': async () => {
            const [{ partition, offset }] = stored as [Position]
            await deleteRecords(client, [{ topic, partition, beforeOffset: offset + 1 }])
            stored = stored.slice(1)
          },
        },
        async () => {
          const values = await arrived()
          assert.deepEqual(values, [...new Set(values)])
          for (const id of ids) {
            await using replay = await open(cluster, { id, topic, dryRun: true })
            const sent = stored.filter((one) => values.includes(nameOf(id, one)))
            assert.deepEqual(
              stored.filter((one) => replay.has(one)),
              sent,
            )
          }
        },
      )
      for (const id of ids) await run(id, stored)
      const values = await arrived()
      assert.deepEqual(values, [...new Set(values)])
      for (const id of ids) for (const one of stored) assert.ok(values.includes(nameOf(id, one)))
      await using replay = await open(cluster, { id: ids[0]!, topic, dryRun: true })
      assert.deepEqual([replay.progressIn(1).offset, replay.progressIn(1).later], [8, []])
    })
  }),
)

function scattered(count: number) {
  const random = seededRandom(1)
  let offset = 0
  return Array.from({ length: count }, () => {
    offset += 2 + random.below(200)
    return { partition: 1, offset }
  })
}

test(
  'a progress that exceeds the metadata of one offset continues in further groups, and is never read in part',
  onTwoBrokers(async (cluster) => {
    await cluster.fill('dead')
    const options = { id: replayIdOf('g'), topic: 'dead' }
    const positions = scattered(5_000)
    {
      await using replay = await open(cluster, options)
      for (const one of positions) replay.pass(sourceOf(one))
      await replay.commit()
    }
    await using replay = await open(cluster, { ...options, dryRun: true })
    assert.deepEqual(
      replay.progressIn(1).later,
      positions.map(({ offset }) => ({ start: offset, end: offset + 1 })),
    )
    assert.deepEqual([options.id, `${options.id}.1`, copyIdOf('a', 'b'), 'g'].map(isProgressGroup), [
      true,
      true,
      true,
      false,
    ])
    await deleteGroups(cluster.client, [`${options.id}.1`])
    await assert.rejects(
      open(cluster, options),
      /"dead-1" is lost. To start over, delete the group g.replay-dead-letters$/,
    )
  }),
)

test('a progress that is too scattered is rejected', () => {
  const later = scattered(130_000).map(({ offset }) => ({ start: offset, end: offset + 1 }))
  assert.throws(() => pagesOf({ since: 0, offset: 0, later }), /Cannot remember more scattered records/)
})

test(
  'a record that its topic rejects repeats no other, even for consumers of aborted transactions',
  onTwoBrokers(async (cluster) => {
    await cluster.fill('dead')
    const configs = { 'cleanup.policy': 'compact', 'max.message.bytes': '300' }
    const faulty = [{ key: null }, { partition: 1 }, { value: Buffer.from(scattered(400).map(({ offset }) => offset)) }]
    for (const [i, fault] of faulty.entries()) {
      const topic = `home${i}`
      await createTopics(cluster.client, [{ name: topic, partitions: 1, configs }])
      await using replay = await open(cluster, { id: topic, topic: 'dead' })
      const send = (offset: number, changes = {}) =>
        replay.send(sourceOf({ partition: 1, offset }), {
          topic,
          record: { partition: 0, key: 'k', value: `${offset}`, ...changes },
        })
      for (const offset of [0, 1]) await send(offset)
      await assert.rejects(send(2, fault), (error) => error instanceof RejectedRecordError && error.offset === 2)
      assert.deepEqual(await readValues(cluster.client, topic, { isolation: 'read_uncommitted' }), ['0', '1'])
      assert.equal(replay.progressIn(1).offset, 2)
    }
  }),
)
