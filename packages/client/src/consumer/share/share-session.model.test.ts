/**
 * A member holds records of three partitions from one scripted broker, and accepts or rejects them in any order. Locks
 * expire, the broker forgets the session or loses a partition, and the connection closes. The broker answers only when
 * the model says so.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Notifier } from '@ottla/base'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk, type Walk } from '@ottla/base/testing/walk.ts'
import { errorCode, type RequestOf } from '@ottla/protocol'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { fakeCluster } from '../../testing/fake-broker.ts'
import { ACKNOWLEDGE_TYPES, keyOf } from './acknowledgements.ts'
import type { HeldRecord } from './held-record.ts'
import { ShareSession } from './share-session.ts'

const LOCK_MS = 3_000
const PARTITIONS = (
  [
    ['t', 0],
    ['t', 1],
    ['u', 0],
  ] as const
).map(([topic, partition]) => ({ topic, partition, topicId: topic.padEnd(22, 'A') }))
const BATCH = testBatch({ count: 100, valueBytes: 0 })

type Request = Pick<RequestOf<typeof ShareAcknowledge>, 'shareSessionEpoch'> & {
  readonly maxRecords?: number
  readonly topics: RequestOf<typeof ShareAcknowledge>['topics']
}

/** Each record is delivered once. After the loss of its lock, it goes to another member. */
class Leader {
  readonly logs = new Map(
    PARTITIONS.map((one) => [keyOf(one), [] as { lockEndMs: number; stored: number | null; hasFault: boolean }[]]),
  )
  readonly violations: string[] = []
  #session = new Set<string>()
  #epoch = 0

  recordOf({ key, offset }: HeldRecord) {
    return this.logs.get(key)![offset]!
  }

  respond({ shareSessionEpoch, topics, maxRecords = 0 }: Request, { walk, nowMs }: { walk: Walk; nowMs: number }) {
    const named = new Map(
      topics.flatMap(({ topicId, partitions }) =>
        partitions.map((row) => [keyOf({ topicId, partition: row.partitionIndex }), row.acknowledgementBatches]),
      ),
    )
    const answer = {
      errorCode: 0,
      errorMessage: null,
      acquisitionLockTimeoutMs: LOCK_MS,
      nodeEndpoints: [],
      responses: [],
    }
    if (shareSessionEpoch === 0) this.#session = new Set(named.keys())
    const isValid =
      shareSessionEpoch === 0 ? named.values().every(({ length }) => length === 0) : shareSessionEpoch === this.#epoch
    if (!isValid || this.#session.size < PARTITIONS.length)
      this.violations.push(`An invalid request in epoch ${shareSessionEpoch}`)
    this.#epoch = 0
    if (walk.oneIn(5, 'the broker has forgotten the session'))
      return { ...answer, errorCode: errorCode('INVALID_SHARE_SESSION_EPOCH') }
    if (walk.oneIn(20, 'the connection closes')) {
      for (const key of this.logs.keys()) this.#release(key)
      return 'hang-up'
    }
    this.#epoch = shareSessionEpoch + 1
    const responses = PARTITIONS.map((one) => {
      const log = this.logs.get(keyOf(one))!
      const isLost = walk.oneIn(25, `${one.topic}-${one.partition} has another leader for a moment`)
      if (isLost) this.#release(keyOf(one))
      const acknowledged = (named.get(keyOf(one)) ?? []).flatMap(({ firstOffset, lastOffset, acknowledgeTypes }) =>
        log.slice(firstOffset, lastOffset + 1).map((record) => ({ record, type: acknowledgeTypes[0]! })),
      )
      // One lost lock fails all acknowledgements of its partition.
      const isHeld = acknowledged.every(({ record }) => record.stored === null && record.lockEndMs > nowMs)
      for (const { record, type } of isHeld ? acknowledged : [])
        Object.assign(record, type === ACKNOWLEDGE_TYPES.renew ? { lockEndMs: nowMs + LOCK_MS } : { stored: type })
      const code = errorCode(isLost ? 'NOT_LEADER_OR_FOLLOWER' : isHeld ? 'NONE' : 'INVALID_RECORD_STATE')
      const acquiredRecords =
        maxRecords === 0 || isLost ? [] : [{ firstOffset: log.length, lastOffset: log.length + 2, deliveryCount: 1 }]
      if (acquiredRecords.length > 0)
        log.push(...[0, 1, 2].map(() => ({ lockEndMs: nowMs + LOCK_MS, stored: null, hasFault: false })))
      const errors = {
        errorCode: maxRecords === 0 || isLost ? code : 0,
        acknowledgeErrorCode: code,
        errorMessage: null,
        acknowledgeErrorMessage: null,
      }
      return {
        topicId: one.topicId,
        partitions: [
          {
            ...errors,
            partitionIndex: one.partition,
            currentLeader: { leaderId: 1, leaderEpoch: 0 },
            records: BATCH,
            acquiredRecords,
          },
        ],
      }
    })
    return { ...answer, responses }
  }

  #release(key: string): void {
    for (const record of this.logs.get(key)!) Object.assign(record, { lockEndMs: 0, hasFault: true })
  }
}

test('each decision is stored or reported as failed, a flush says which, and a handler learns that its lock is lost', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 120 : 12 }, async (walk) => {
    const { time, broker, open } = await fakeCluster({ isAlone: true })
    const leader = new Leader()
    const answering = new Notifier()
    const respond = (request: Request) =>
      answering.wait().then(() => leader.respond(request, { walk, nowMs: time.monotonicMs() }))
    broker.on(ShareFetch, respond)
    broker.on(ShareAcknowledge, respond)
    await using client = await open()
    const handled = new Set<HeldRecord>()
    const decisions = new Map<HeldRecord, number>()
    const failed = new Set<HeldRecord>()
    const renews = !walk.oneIn(4, 'locks are not renewed')
    const isStored = (held: HeldRecord) => leader.recordOf(held).stored === decisions.get(held)
    const isEnded = (held: HeldRecord) => isStored(held) !== failed.has(held)
    const session = new ShareSession({
      client,
      nodeId: 1,
      groupId: 'g',
      memberId: 'm',
      priorities: null,
      partitions: () => PARTITIONS,
      wantedCount: () => (handled.size < 12 ? 9 : 0),
      onMoved: () => {},
      onDenied: () => {},
      onCorrupt: () => {},
      onRecords: (deliveries) => {
        for (const { held } of deliveries) handled.add(held)
      },
      onRepeated: () => {},
      onFailed: (records) => {
        for (const held of records) {
          failed.add(held)
          if (!leader.recordOf(held).hasFault && time.monotonicMs() < held.lock.endMs)
            leader.violations.push(`Offset ${held.offset} failed although it is locked`)
        }
      },
    })
    const stopping = new AbortController()
    const running = session.run({ stop: stopping.signal, cut: stopping.signal })
    let flushedCount = 0
    let openFlushes = 0

    async function flush(): Promise<void> {
      const all = [...decisions.keys()]
      const own = all.slice(flushedCount)
      flushedCount = all.length
      openFlushes++
      const [{ status }] = await Promise.allSettled([session.records.acknowledgements.flush()])
      if (!all.every(isEnded) || own.every(isStored) !== (status === 'fulfilled'))
        leader.violations.push(`A flush was wrongly ${status}`)
      openFlushes--
    }

    async function check(): Promise<void> {
      await time.run(100)
      // The member gives up a lock by its own clock, even if a renewal is on its way.
      for (const held of handled) leader.recordOf(held).hasFault ||= time.monotonicMs() >= held.lock.endMs
      session.records.checkLocks({ renews })
      assert.deepEqual(leader.violations, [])
      for (const held of handled) {
        const { stored, lockEndMs } = leader.recordOf(held)
        assert.ok(
          stored === null && (held.signal.aborted || lockEndMs > time.monotonicMs()),
          `Offset ${held.offset} is not locked`,
        )
      }
    }

    await walk.take(
      50,
      {
        'the broker answers': [5, () => answering.notifyAll()],
        'handlers end': [
          3,
          () => {
            for (const held of walk.some([...handled])) {
              const type = walk.random.below(2) === 0 ? 'accept' : 'reject'
              handled.delete(held)
              decisions.set(held, ACKNOWLEDGE_TYPES[type])
              session.records.acknowledge(held, type)
            }
          },
        ],
        'the application flushes': [2, () => void flush()],
        'a second passes': [2, () => time.run(1_000)],
      },
      check,
    )
    void flush()
    for (let answers = 0; openFlushes > 0; answers++) {
      assert.ok(answers < 100, 'A flush never ends')
      answering.notifyAll()
      await check()
    }
    stopping.abort()
    await time.until(running)
  })
})
