import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { BrokerConnection } from '@ottla/client/connection'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { LogOfflineError } from '@ottla/storage'
import { LIVE_SESSION } from '../../testing/no-cluster.ts'
import { ReplicationQuota } from '../throttle/replication-quota.ts'
import type { ThrottleRules } from '../throttle/throttled-replicas.ts'
import type { FollowedPartition, FollowingLog, LeaderMarks } from './followed-partition.ts'
import { ReplicaFetcher } from './replica-fetcher.ts'

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAABQ'
const LEADER = 2
const PORT = 9092
const BACKOFF_MS = 1000
const WAIT_MS = 500
const BYTES = Buffer.alloc(10, 1)

type FetchRequest = RequestOf<typeof Fetch>
type Row = Partial<ResponseInputOf<typeof Fetch>['responses'][number]['partitions'][number]>

/**
 * A fake log for the fetcher, whose end offset advances by one for every ten appended bytes. `done` records the calls
 * that it received.
 */
class FollowedLog implements FollowedPartition, FollowingLog {
  readonly followerRole = this
  readonly topicId = TOPIC_ID
  readonly topicName = 't'
  readonly storage = { extendsBelowLog: true }
  readonly index: number
  readonly image = { isr: [LEADER], leader: LEADER }
  rules: { throttle: ThrottleRules } = { throttle: { leader: null, follower: null } }
  isNearlyInSync = () => false
  leaderEpoch = 3
  highWatermark = 0
  isSettled = true
  end = 5
  unsyncedCount = 0
  startOffset = 0
  /** The number of times that the fetch position was read. */
  positionReads = 0
  readonly done: string[] = []
  /** The buffers in which records arrived. */
  readonly memories: ArrayBufferLike[] = []
  /** The next append or truncation blocks until this promise resolves. */
  gate: Promise<void> = Promise.resolve()

  constructor(index = 0) {
    this.index = index
  }

  get fetchPosition() {
    this.positionReads++
    const { end, startOffset, leaderEpoch } = this
    return {
      fetchOffset: end,
      syncedOffset: end - this.unsyncedCount,
      lastFetchedEpoch: leaderEpoch,
      logStartOffset: startOffset,
      cleanOffset: -1,
    }
  }

  async settled(): Promise<void> {
    this.done.push('settled')
    await this.gate
    this.isSettled = true
  }

  async appendFetched(records: readonly Buffer[], leader: LeaderMarks): Promise<void> {
    const count = records.reduce((sum, { length }) => sum + length, 0) / BYTES.length
    this.done.push(`append ${count} at ${this.end}`)
    for (const { buffer } of records) this.memories.push(buffer)
    await this.gate
    this.end += count
    this.observeLeader(leader)
  }

  async appendAhead(records: Buffer): Promise<void> {
    const count = records.length / BYTES.length
    this.end += count
    this.unsyncedCount += count
    await this.gate
    this.unsyncedCount -= count
  }

  observeLeader({ highWatermark }: LeaderMarks): void {
    this.highWatermark = Math.min(highWatermark, this.end)
  }

  async truncateToShared({ epoch, endOffset }: { epoch: number; endOffset: number }): Promise<void> {
    this.done.push(`cut to ${endOffset} of epoch ${epoch}`)
    await this.gate
    this.end = endOffset
  }

  async resetTo({ startOffset, endOffset }: { startOffset: number; endOffset: number }): Promise<void> {
    this.done.push(`reset to ${startOffset}…${endOffset}`)
    this.end = startOffset
  }
}

/**
 * A leader that returns scripted responses, and otherwise holds each fetch for its maximum wait. It records the
 * requests as text.
 */
async function fixture() {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const leader = await FakeBroker.start(network.join('leader'), PORT)
  const requests: FetchRequest[] = []
  const state = {
    session: 7,
    address: { host: 'leader', port: PORT } as { host: string; port: number } | undefined,
    answers: [] as ((request: FetchRequest) => ResponseInputOf<typeof Fetch> | 'hang-up')[],
    refused: [] as number[],
    isBytesMaxGiven: false,
    /** ListOffsets responses are delayed until this promise resolves. */
    listed: Promise.resolve(),
  }
  leader.on(Fetch, async (request) => {
    requests.push(request)
    const response = state.answers.shift()
    if (response !== undefined) return response(request)
    await time.sleep(request.maxWaitMs)
    return { sessionId: state.session, responses: [] }
  })
  leader.on(ListOffsets, async ({ replicaId, topics }) => {
    const listed = topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, timestamp, currentLeaderEpoch }) => {
        if (timestamp === -4)
          assert.deepEqual(
            [replicaId, currentLeaderEpoch],
            [1, 3],
            'the request carries the replica id and the leader epoch',
          )
        return { partitionIndex, errorCode: 0, offset: timestamp === -4 ? 40 : 90 }
      }),
    }))
    await state.listed
    return { topics: listed }
  })
  const logger = new MemoryLogger()
  const quota = new ReplicationQuota()
  const fetcher = new ReplicaFetcher({
    localBrokerId: 1,
    session: { ...LIVE_SESSION, epoch: 11 },
    leaderId: LEADER,
    address: () => state.address,
    settings: () => ({
      waitMaxMs: WAIT_MS,
      minBytes: 1,
      partitionBytesMax: 1000,
      responseBytesMax: 10_000,
      isPartitionBytesMaxGiven: state.isBytesMaxGiven,
      backoffMs: BACKOFF_MS,
      socketTimeoutMs: 30_000,
    }),
    onRefused: (id) => void state.refused.push(id),
    quota,
    network: network.join('follower'),
    clock: time,
    timers: time,
    random: seededRandom(1),
    logger,
  })
  const requested = () =>
    requests.map(({ sessionId, sessionEpoch, topics, forgottenTopicsData }) => {
      const rows = topics.flatMap(({ partitions }) => partitions)
      const forgotten = forgottenTopicsData.flatMap(({ partitions }) => partitions.map((index) => `-${index}`))
      const named = rows.map(({ partition, fetchOffset }) => `${partition}@${fetchOffset}`)
      return `${sessionId}/${sessionEpoch}: ${[...named, ...forgotten].join(' ')}`.trim()
    })
  const respondWith = (...rows: Row[]) =>
    state.answers.push(() => ({ sessionId: state.session, responses: [responseOf(rows)] }))
  return {
    time,
    network,
    leader,
    requests,
    state,
    fetcher,
    quota,
    logger,
    requested,
    respondWith,
    async [Symbol.asyncDispose]() {
      const disposed = fetcher[Symbol.asyncDispose]()
      await time.run(1)
      await disposed
    },
  }
}

function responseOf(rows: readonly Row[]) {
  const partitions = rows.map((row) => {
    const base = { partitionIndex: 0, errorCode: 0, highWatermark: 0, logStartOffset: 0, abortedTransactions: null }
    return { ...base, records: null, ...row }
  })
  return { topic: '', topicId: TOPIC_ID, partitions }
}

function errorRow(error: ErrorName): Row {
  return { errorCode: errorCode(error), highWatermark: -1 }
}

test('appends fetched records, and sends the new fetch offsets in an incremental fetch', async () => {
  await using w = await fixture()
  const log = new FollowedLog()
  w.respondWith({ records: BYTES, highWatermark: 6 })
  w.fetcher.add(log)
  await w.time.settle()
  assert.deepEqual(w.requested(), ['0/0: 0@5', '7/1: 0@6'])
  assert.deepEqual([log.done, log.end, log.highWatermark], [['append 1 at 5'], 6, 6])
  const { replicaState, maxWaitMs } = w.requests[0]!
  assert.deepEqual([replicaState, maxWaitMs], [{ replicaId: 1, replicaEpoch: 11 }, WAIT_MS])
  await w.time.run(WAIT_MS)
  assert.equal(w.requested().at(-1), '7/2:')
})

test('divides replica.fetch.response.max.bytes among the partitions unless replica.fetch.max.bytes is set', async () => {
  for (const [isGiven, count, bytesMax] of [
    [false, 1, 10_000],
    [false, 4, 2500],
    [false, 20, 1000],
    [true, 1, 1000],
  ] as const) {
    await using w = await fixture()
    w.state.isBytesMaxGiven = isGiven
    for (let index = 0; index < count; index++) w.fetcher.add(Object.assign(new FollowedLog(), { index }))
    await w.time.settle()
    const rows = w.requests[0]!.topics.flatMap(({ partitions }) => partitions)
    assert.deepEqual([...new Set(rows.map(({ partitionMaxBytes }) => partitionMaxBytes))], [bytesMax])
  }
})

test('does not read the fetch position of unchanged partitions when building a fetch request', async () => {
  await using w = await fixture()
  const logs = Array.from({ length: 100 }, (_, index) => new FollowedLog(index))
  w.respondWith({ partitionIndex: 7, records: BYTES })
  for (const log of logs) w.fetcher.add(log)
  await w.time.run(10 * WAIT_MS)
  assert.equal(w.requested()[1], '7/1: 7@6')
  assert.ok(w.requests.length > 10)
  const quiet = logs.filter(({ index }) => index !== 7)
  assert.deepEqual([...new Set(quiet.map(({ positionReads }) => positionReads))], [1])
  const [log] = logs
  log!.startOffset = 3
  w.fetcher.changed(log!)
  await w.time.run(WAIT_MS)
  const listed = w.requests.at(-1)!.topics.flatMap(({ partitions }) => partitions)
  assert.deepEqual(
    listed.map(({ partition, logStartOffset }) => [partition, logStartOffset]),
    [[0, 3]],
    'its log begins elsewhere',
  )
})

test('fetches throttled partitions in round-robin order if the quota allows only one partition per fetch', async () => {
  await using w = await fixture()
  w.quota.configure({ bytesPerSecond: 100, windows: 11, windowMs: 1000 })
  for (const index of [0, 1, 2]) {
    const log = new FollowedLog(index)
    log.rules = { throttle: { leader: null, follower: '*' } }
    w.fetcher.add(log)
  }
  for (const partitionIndex of [0, 1, 2]) w.respondWith({ partitionIndex, records: BYTES })
  await w.time.settle()
  assert.deepEqual(w.requested(), ['0/0: 0@5', '7/1: 1@5 -0', '7/2: 2@5 -1', '7/3: 0@6 -2'])
})

test('a partition is not fetched before its log is fsynced', async () => {
  await using w = await fixture()
  const [log, gate] = [new FollowedLog(), deferred<void>()]
  Object.assign(log, { isSettled: false, gate: gate.promise })
  w.fetcher.add(log)
  await w.time.settle()
  assert.deepEqual([w.requested(), log.done], [[], ['settled']])
  gate.resolve()
  await w.time.settle()
  assert.deepEqual(w.requested(), ['0/0: 0@5'])
})

test('removes a partition from the fetch session during a slow fsync, and fetches the other partitions with a short maxWaitMs', async () => {
  await using w = await fixture()
  const [slow, quick, gate] = [new FollowedLog(0), new FollowedLog(1), deferred<void>()]
  slow.gate = gate.promise
  w.respondWith({ records: BYTES }, { partitionIndex: 1, records: BYTES })
  w.fetcher.add(slow)
  w.fetcher.add(quick)
  await w.time.run(20)
  assert.deepEqual(w.requested().slice(0, 2), ['0/0: 0@5 1@5', '7/1: 1@6 -0'])
  assert.ok(w.requests[1]!.maxWaitMs < WAIT_MS)
  gate.resolve()
  await w.time.run(20)
  assert.ok(
    w
      .requested()
      .slice(2)
      .some((one) => one.includes('0@6')),
    `${w.requested()}`,
  )
})

/** Two logs follow a leader that reads ahead, and that holds each fetch until `respond` is called. */
async function aheadFixture(t: TestContext) {
  // The fake leader reads no extension while it holds a fetch.
  const sent = t.mock.method(BrokerConnection.prototype, 'request').mock
  const w = await fixture()
  const logs = [new FollowedLog(0), new FollowedLog(1)] as const
  let response = deferred<ResponseInputOf<typeof Fetch> | 'hang-up'>()
  w.leader.on(Fetch, async (request) => {
    w.requests.push(request)
    return request.extendsLast ? { sessionId: 7, responses: [] } : await response.promise
  })
  /**
   * Returns the requests that follow the step. A partition is shown with its fsynced offset, and its read offset if
   * that differs.
   */
  const after = async (step: () => void): Promise<string[]> => {
    sent.resetCalls()
    step()
    await w.time.run(100)
    const fetches = sent.calls.flatMap(({ arguments: [api, request] }) =>
      api === Fetch ? [request as FetchRequest] : [],
    )
    return fetches.map(({ extendsLast, topics, forgottenTopicsData }) => {
      const rows = topics.flatMap(({ partitions }) => partitions)
      const named = rows.map(
        (row) => `${row.partition}@${row.fetchOffset}${row.readOffset < 0 ? '' : `…${row.readOffset}`}`,
      )
      const forgotten = forgottenTopicsData.flatMap(({ partitions }) => partitions.map((index) => `-${index}`))
      return [extendsLast ? 'extension' : 'fetch', ...named, ...forgotten].join(' ')
    })
  }
  const respond = (row: Row | 'hang-up'): Promise<string[]> =>
    after(() => {
      const own = { sessionId: 7, isExtensible: true, readsAhead: true }
      response.resolve(row === 'hang-up' ? row : { ...own, responses: [responseOf([row])] })
      response = deferred()
    })
  const holdSync = () => {
    const gate = deferred<void>()
    logs[0].gate = gate.promise
    return gate
  }
  await after(() => logs.map((log) => w.fetcher.add(log)))
  return { ...w, logs, after, respond, holdSync }
}

test('fetches ahead of its fsyncs, and reports each when it ends', async (t) => {
  await using w = await aheadFixture(t)
  const first = w.holdSync()
  assert.deepEqual(await w.respond({ records: BYTES }), ['fetch 0@5…6'])
  const second = w.holdSync()
  assert.deepEqual(await w.respond({ records: BYTES }), ['fetch 0@5…7'])
  assert.deepEqual(await w.after(first.resolve), ['extension 0@6…7'])
  assert.deepEqual(await w.after(second.resolve), ['extension 0@7'])
  assert.deepEqual(await w.respond({ records: BYTES }), ['fetch 0@8'], 'A fast fsync needs no extension')
})

test('fetches ahead by at most replica.fetch.response.max.bytes, and still fetches the other partitions', async (t) => {
  await using w = await aheadFixture(t)
  const sync = w.holdSync()
  assert.deepEqual(await w.respond({ records: Buffer.alloc(10_000) }), ['fetch 0@5…1005'])
  assert.deepEqual(await w.respond({ records: BYTES }), ['fetch -0'])
  assert.deepEqual(await w.respond({ partitionIndex: 1, records: BYTES }), ['fetch 1@6'])
  assert.deepEqual(await w.after(sync.resolve), ['extension 0@1006'])
  w.holdSync()
  assert.deepEqual(await w.respond({ records: BYTES }), ['fetch 0@1006…1007'])
})

test('does not fetch ahead on a new connection, which may lead to an older version', async (t) => {
  await using w = await aheadFixture(t)
  w.holdSync()
  await w.respond({ records: BYTES })
  assert.deepEqual(await w.respond('hang-up'), ['fetch 1@5'])
})

test('neither truncates nor resets a log before its fsyncs have ended', async (t) => {
  for (const row of [{ divergingEpoch: { epoch: 2, endOffset: 3 } }, errorRow('OFFSET_OUT_OF_RANGE')]) {
    await using w = await aheadFixture(t)
    const sync = w.holdSync()
    await w.respond({ records: BYTES })
    assert.deepEqual(await w.respond(row), ['fetch -0'])
    assert.deepEqual(await w.after(sync.resolve), ['extension 0@6'])
    assert.deepEqual(w.logs[0].done, ['settled'])
  }
})

test('a log that is reopened during its fsync waits for no idle fetch', async (t) => {
  await using w = await aheadFixture(t)
  w.holdSync()
  await w.respond({ records: BYTES })
  const reopened = Object.assign(new FollowedLog(0), { end: 6 })
  assert.deepEqual(await w.after(() => w.fetcher.add(reopened)), ['extension 0@6'])
  assert.deepEqual(await w.respond({ partitionIndex: 1 }), ['fetch -0'])
  assert.ok(w.requests.at(-1)!.maxWaitMs < WAIT_MS)
  assert.deepEqual(await w.respond({ partitionIndex: 1 }), ['fetch 0@6'])
})

test('waits for its fsyncs while the disk is known to be fast', async (t) => {
  await using w = await aheadFixture(t)
  await w.respond({ records: BYTES })
  const sync = w.holdSync()
  assert.deepEqual(await w.respond({ records: BYTES }), ['fetch -0'])
  assert.deepEqual(await w.after(sync.resolve), ['extension 0@7'])
  await w.time.run(10_000)
  w.holdSync()
  assert.deepEqual(await w.respond({ records: BYTES }), ['fetch 0@7…8'])
})

test('does not report a failed fsync', async (t) => {
  await using w = await aheadFixture(t)
  const sync = w.holdSync()
  for (let count = 0; count < 2; count++) await w.respond({ records: BYTES })
  assert.deepEqual(await w.after(() => sync.reject(new Error('EIO'))), [])
  assert.deepEqual(await w.respond({ partitionIndex: 1 }), ['fetch -0'])
})

test('reuses the response buffer across fetches, and releases it when the leader has no new records', async () => {
  await using w = await fixture()
  const [slow, quick, gate] = [new FollowedLog(0), new FollowedLog(1), deferred<void>()]
  const records = Buffer.alloc(10_000, 1)
  slow.gate = gate.promise
  w.respondWith({ records }, { partitionIndex: 1, records })
  w.fetcher.add(slow)
  w.fetcher.add(quick)
  await w.time.run(20)
  assert.ok(w.requests.length > 2, 'A fetch that omitted the slow partition returned no records')
  w.respondWith({ partitionIndex: 1, records })
  await w.time.run(20)
  assert.equal(quick.memories.length, 2)
  assert.ok(quick.memories[1] === quick.memories[0])
  gate.resolve()
  await w.time.run(2 * WAIT_MS)
  w.respondWith({ partitionIndex: 1, records })
  await w.time.run(WAIT_MS)
  assert.equal(quick.memories.length, 3)
  assert.ok(quick.memories[2] !== quick.memories[0])
})

test('ignores a fetch response if the leader epoch, log end offset or leader has changed since the request', async () => {
  for (const change of ['epoch', 'end', 'leader'] as const) {
    await using w = await fixture()
    const log = new FollowedLog()
    w.state.answers.push(() => {
      if (change === 'epoch') log.leaderEpoch = 4
      else if (change === 'end') log.end = 4
      else w.fetcher.remove(log)
      return { sessionId: 7, responses: [responseOf([{ records: BYTES, highWatermark: 6 }])] }
    })
    w.fetcher.add(log)
    await w.time.settle()
    assert.deepEqual([log.done, log.highWatermark], [[], 0], change)
  }
})

test('appends a slow response in several turns, and skips a partition that has changed between them', async () => {
  await using w = await fixture()
  const logs = [0, 1, 2, 3, 4].map((index) => new FollowedLog(index))
  for (const log of logs) {
    const append = log.appendFetched.bind(log)
    log.appendFetched = (...args) => {
      w.time.stall(6)
      return append(...args)
    }
    w.fetcher.add(log)
  }
  w.respondWith(...logs.map(({ index }) => ({ partitionIndex: index, records: BYTES })))
  const appended = () => logs.map(({ done }) => done.length)
  while (appended()[0] === 0) {
    w.time.turn()
    await new Promise(setImmediate)
  }
  assert.deepEqual(appended(), [1, 1, 0, 0, 0])
  logs[2]!.leaderEpoch = 4
  w.fetcher.add(logs[2]!)
  w.fetcher.remove(logs[3]!)
  await w.time.settle()
  assert.deepEqual(appended(), [1, 1, 0, 0, 1])
  assert.deepEqual(w.requested().slice(1), ['7/1: 2@5 0@6 1@6 4@6 -3'])
})

test('truncates a diverging log to the divergence point, and resumes fetching from there', async () => {
  await using w = await fixture()
  const log = new FollowedLog()
  w.respondWith({ divergingEpoch: { epoch: 2, endOffset: 3 } })
  w.fetcher.add(log)
  await w.time.settle()
  assert.deepEqual(log.done, ['cut to 3 of epoch 2'])
  assert.deepEqual(w.requested(), ['0/0: 0@5', '7/1: 0@3'])
})

test('resets the log to the leader’s start offset if the fetch offset is out of range', async () => {
  await using w = await fixture()
  const log = new FollowedLog()
  w.respondWith(errorRow('OFFSET_OUT_OF_RANGE'))
  w.fetcher.add(log)
  await w.time.run(5)
  assert.deepEqual(log.done, ['reset to 40…90'])
  assert.equal(w.requested().at(-1), '7/1: 0@40')
})

test('uses a short maxWaitMs while a ListOffsets request is pending for a partition', async () => {
  await using w = await fixture()
  w.state.listed = w.time.sleep(50)
  const waitsMs: number[] = []
  const responses = [
    {
      topicId: TOPIC_ID,
      partitions: [{ partitionIndex: 0, highWatermark: -1, records: [], ...errorRow('OFFSET_OUT_OF_RANGE') }],
    },
  ]
  w.state.answers.push(
    () =>
      ({ errorCode: 0, sessionId: w.state.session, isExtensible: true, responses }) as ResponseInputOf<typeof Fetch>,
    ({ maxWaitMs }) => {
      waitsMs.push(maxWaitMs)
      return { sessionId: w.state.session, responses: [] }
    },
  )
  for (const index of [0, 1]) w.fetcher.add(new FollowedLog(index))
  await w.time.run(60)
  assert.deepEqual(waitsMs, [5])
})

test('ignores a ListOffsets response if the partition’s leader or leader epoch has changed since the request', async () => {
  for (const change of ['removed', 'new epoch'] as const) {
    await using w = await fixture()
    const log = new FollowedLog()
    const held = deferred<void>()
    w.state.listed = held.promise
    w.respondWith(errorRow('OFFSET_OUT_OF_RANGE'))
    w.fetcher.add(log)
    await w.time.run(5)
    if (change === 'removed') w.fetcher.remove(log)
    else log.leaderEpoch++
    held.resolve()
    await w.time.run(5)
    assert.deepEqual(log.done, [], change)
  }
})

test('backs off a partition whose fetch is rejected, and keeps fetching the other partitions', async () => {
  await using w = await fixture()
  const [rejected, other] = [new FollowedLog(0), new FollowedLog(1)]
  w.respondWith(errorRow('NOT_LEADER_OR_FOLLOWER'), { partitionIndex: 1, records: BYTES })
  w.fetcher.add(rejected)
  w.fetcher.add(other)
  await w.time.run(BACKOFF_MS / 2)
  assert.deepEqual(w.requested().slice(0, 2), ['0/0: 0@5 1@5', '7/1: 1@6 -0'])
  assert.ok(
    !w
      .requested()
      .slice(1)
      .some((one) => one.includes('0@5')),
    'the partition is not fetched before its backoff ends',
  )
  await w.time.run(BACKOFF_MS)
  assert.ok(w.requested().at(-1)!.includes('0@5') || w.requested().some((one, i) => i > 1 && one.includes('0@5')))
  assert.deepEqual(
    w.logger.lines.filter(({ level }) => level === 'warn'),
    [],
    'such errors are normal during a leader change',
  )
})

test('warns of each failed append, except that of a removed replica whose log was closed', async () => {
  const closed = new LogOfflineError('The log is closed')
  const failed = new LogOfflineError('The log is offline', { cause: new Error('EIO') })
  for (const error of [closed, failed, new Error('The batch is corrupt')]) {
    await using w = await fixture()
    const [followed, removed] = [new FollowedLog(0), new FollowedLog(1)]
    const append = deferred<void>()
    followed.gate = removed.gate = append.promise
    w.respondWith({ records: BYTES }, { partitionIndex: 1, records: BYTES })
    w.fetcher.add(followed)
    w.fetcher.add(removed)
    await w.time.run(20)
    w.fetcher.remove(removed)
    append.reject(error)
    await w.time.run(20)
    const warnings = w.logger.lines.filter(({ fields }) => fields['event'] === 'replica.append-failed')
    const partitions = warnings.map(({ fields }) => fields['partition'])
    assert.deepEqual(partitions, error === closed ? [0] : [0, 1], error.message)
  }
})

test('a partition in backoff is fetched immediately when its leader epoch changes', async () => {
  await using w = await fixture()
  const log = new FollowedLog()
  w.respondWith(errorRow('UNKNOWN_LEADER_EPOCH'))
  w.fetcher.add(log)
  await w.time.settle()
  log.leaderEpoch = 4
  w.fetcher.add(log)
  await w.time.run(20)
  assert.equal(w.requests.length, 2)
  assert.equal(w.requests[1]!.topics[0]!.partitions[0]!.currentLeaderEpoch, 4)
})

test('immediately starts a new fetch session with all partitions if the leader has evicted the session', async () => {
  for (const error of ['FETCH_SESSION_ID_NOT_FOUND', 'INVALID_FETCH_SESSION_EPOCH'] as const) {
    await using w = await fixture()
    w.respondWith({ records: BYTES })
    w.state.answers.push(() => ({ errorCode: errorCode(error), sessionId: 0, responses: [] }))
    w.fetcher.add(new FollowedLog())
    await w.time.settle()
    assert.deepEqual(w.requested(), ['0/0: 0@5', '7/1: 0@6', '0/0: 0@6'], error)
  }
})

test('always sends full fetch requests if the leader creates no fetch session', async () => {
  await using w = await fixture()
  w.state.session = 0
  w.respondWith({ records: BYTES })
  w.fetcher.add(new FollowedLog())
  await w.time.settle()
  assert.deepEqual(w.requested(), ['0/0: 0@5', '0/0: 0@6'])
})

test('after a lost connection all partitions are fetched in a new session, with increasing backoff', async () => {
  await using w = await fixture()
  for (let i = 0; i < 3; i++) w.state.answers.push(() => 'hang-up')
  w.fetcher.add(new FollowedLog())
  await w.time.settle()
  assert.equal(w.requests.length, 1)
  await w.time.run(50)
  assert.equal(w.requests.length, 2)
  await w.time.run(5000)
  assert.deepEqual(new Set(w.requested().slice(0, 4)), new Set(['0/0: 0@5']))
  assert.deepEqual(w.state.refused, [], 'a peer that closes the connection is still listening')
})

test('backs off from a leader that keeps closing the connection', async () => {
  await using w = await fixture()
  for (let i = 0; i < 200; i++) w.state.answers.push(() => 'hang-up')
  w.fetcher.add(new FollowedLog())
  await w.time.run(5000)
  assert.ok(w.requests.length >= 5 && w.requests.length <= 20, `${w.requests.length} in five seconds`)
})

test('reconnects and re-authenticates if the leader does not recognize the fetcher as a broker', async () => {
  await using w = await fixture()
  w.respondWith(errorRow('TOPIC_AUTHORIZATION_FAILED'))
  w.respondWith(errorRow('NOT_LEADER_OR_FOLLOWER'))
  w.fetcher.add(new FollowedLog())
  await w.time.run(5 * BACKOFF_MS)
  assert.equal(w.leader.count(ApiVersions), 2, 'each connection begins with an ApiVersions request')
})

test('reports a leader as unreachable once, after two consecutive refused connections', async () => {
  await using w = await fixture()
  w.state.address = { host: 'leader', port: PORT + 1 }
  w.fetcher.add(new FollowedLog())
  await w.time.run(5000)
  assert.deepEqual(w.state.refused, [LEADER])
  w.state.address = { host: 'leader', port: PORT }
  await w.time.run(2000)
  assert.ok(w.requests.length > 0)
})

test('retries connecting to a leader until its address is known', async () => {
  await using w = await fixture()
  w.state.address = undefined
  w.fetcher.add(new FollowedLog())
  await w.time.run(3000)
  assert.deepEqual([w.requests.length, w.state.refused], [0, []])
  w.state.address = { host: 'leader', port: PORT }
  await w.time.run(2000)
  assert.deepEqual(w.requested()[0], '0/0: 0@5')
})

test('a disposed fetcher stops sending requests and cancels its timers', async () => {
  const w = await fixture()
  w.fetcher.add(new FollowedLog())
  await w.time.settle()
  await w[Symbol.asyncDispose]()
  const count = w.requests.length
  await w.time.run(5000)
  assert.equal(w.requests.length, count)
})

test('keeps sending fetches to a leader while all partitions are throttled', async () => {
  await using w = await fixture()
  w.quota.configure({ bytesPerSecond: 0, windows: 11, windowMs: 1000 })
  const log = new FollowedLog()
  log.rules = { throttle: { leader: null, follower: '*' } }
  w.fetcher.add(log)
  await w.time.run(10_000)
  assert.ok(w.fetcher.responseCount >= 5, `${w.fetcher.responseCount} responses in ten seconds`)
  assert.ok(
    w.requests.every(({ topics }) => topics.length === 0),
    'the fetches list no partition',
  )
})

test('keeps sending fetches to a leader while all partitions wait for a slow disk', async () => {
  await using w = await fixture()
  const log = new FollowedLog()
  log.gate = deferred<void>().promise
  w.respondWith({ records: BYTES })
  w.fetcher.add(log)
  await w.time.run(10_000)
  assert.deepEqual(log.done, ['append 1 at 5'])
  assert.ok(w.fetcher.responseCount >= 5, `${w.fetcher.responseCount} responses in ten seconds`)
  assert.ok(
    w.requests.slice(1).every(({ topics }) => topics.length === 0),
    'the fetches list no partition',
  )
})
