/** Single decisions of the policy, to the millisecond. policy.test.ts runs it for days. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogDirectory, RunningReassignment } from '@ottla/client/admin'
import type { BalancedBroker, BalancedPartition } from '../cluster-state.ts'
import { NO_CAPACITY } from '../snapshot.ts'
import { type Decision, Policy } from './policy.ts'
import type { BalancerSettings, ReasonedMove } from './status.ts'

const GB = 1e9
const MINUTE_MS = 60_000
const SETTINGS = {
  isEnabled: true,
  brokerFailureMs: MINUTE_MS,
  bytesPerSecond: 1,
  excludedTopics: [],
  excludedBrokers: [],
}

/** A partition is its replicas, one digit each, with 1 GB unless it says otherwise. */
type Row = string | readonly [replicas: string, Partial<BalancedPartition>]

interface Cluster {
  /** A digit for each running broker. */
  readonly brokers: string
  readonly rows: readonly Row[]
  readonly of?: Readonly<Record<number, Partial<BalancedBroker>>>
  /** Each is `PARTITION:FROM>TO`. */
  readonly running?: readonly string[]
  readonly isOwn?: boolean
  /** A letter for the rack of each broker from 1 on, running or not. */
  readonly racks?: string
  readonly bytesIn?: readonly number[]
  readonly directories?: readonly LogDirectory[]
  readonly settings?: Partial<BalancerSettings>
}

const idsIn = (digits: string): number[] => Array.from(digits, Number)

function reassignmentOf(text: string): RunningReassignment {
  const [partition, from, to] = text.split(/[:>]/) as [string, string, string]
  const without = (some: string, others: string) => idsIn(some).filter((id) => !others.includes(`${id}`))
  const removing = without(from, to)
  return {
    topic: 't',
    partition: Number(partition),
    replicas: [...idsIn(to), ...removing],
    adding: without(to, from),
    removing,
  }
}

/** Returns a function that decides at a time, on the first cluster with some differences. */
function policyOf(first: Cluster) {
  const policy = new Policy()
  const at = (nowMs: number, changes: Partial<Cluster> = {}): Decision => {
    const {
      brokers,
      rows,
      of = {},
      running = [],
      isOwn = true,
      racks = '',
      bytesIn = [],
      directories = [],
      settings,
    } = { ...first, ...changes }
    const moving = running.map(reassignmentOf)
    const partitions = rows.map((row, partition) => {
      const [digits, more] = typeof row === 'string' ? [row, {}] : row
      const replicas = idsIn(digits)
      const leader = replicas.find((id) => brokers.includes(`${id}`)) ?? -1
      return {
        topic: 't',
        partition,
        replicas,
        leader,
        bytes: GB,
        isMoving: moving.some((one) => one.partition === partition),
        ...more,
      }
    })
    const state = { brokers: idsIn(brokers).map((id) => ({ id, rack: null, ...of[id] })), partitions }
    const traffic = new Map(
      bytesIn.map((bytes, partition) => [`t-${partition}`, { bytesIn: bytes, bytesOut: 0, requests: 0 }]),
    )
    return policy.decide(
      {
        nowMs,
        snapshot: {
          state,
          running: moving,
          directories,
          racks: new Map(Array.from(racks, (rack, index) => [index + 1, rack])),
        },
        traffic,
        isOwn: () => isOwn,
      },
      { ...SETTINGS, ...settings },
    )
  }
  return Object.assign(at, { policy })
}

/** A policy that has made its first plan, at 20 s. */
function planned(cluster: Cluster) {
  const at = policyOf(cluster)
  at(0)
  return { at, next: textOf(at(20_000).status.next) }
}

const textOf = (moves: readonly Pick<ReasonedMove, 'partition' | 'to'>[]) =>
  moves.map(({ partition, to }) => `${partition}:${to.join('')}`).join(' ')
const UNEVEN = { brokers: '12', rows: ['1', '1'] }

test('a plan is made when the brokers have been the same for 20 s, starts in the next step, and is followed to its end', () => {
  const at = policyOf(UNEVEN)
  at(1_000)
  assert.deepEqual(at(20_999).status, {
    state: 'waiting',
    message: 'Watching the brokers and their traffic. The next plan is made in 1 s',
    running: [],
    next: [],
    pendingMoves: 0,
    pendingBytes: 0,
  })
  const { start, status } = at(21_000)
  assert.deepEqual(
    [start, status.state, textOf(status.next), status.pendingMoves, status.pendingBytes],
    [[], 'moving', '0:2', 1, GB],
  )
  assert.deepEqual(at(22_000).start, status.next)
  assert.deepEqual(at(23_000, { rows: ['2', '1'], running: ['0:1>2'] }).status, {
    ...status,
    running: status.next,
    next: [],
  })
  assert.equal(at(24_000, { rows: ['2', '1'] }).status.message, 'The replicas, bytes and traffic are even')
})

for (const [rule, nowMs, changes, isStarted] of [
  ['nothing has changed', 21_000, {}, true],
  ['the plan is ten minutes old', 620_000, {}, true],
  ['the plan is older', 620_001, {}, false],
  ['the partition is gone', 21_000, { rows: [] }, false],
  ['it is being moved', 21_000, { rows: [['1', { isMoving: true }], '1'] }, false],
  ['it has no leader', 21_000, { rows: [['1', { leader: -1 }], '1'] }, false],
  ['the target has room for it', 21_000, { of: { 2: { freeBytes: GB + 1 } } }, true],
  ['it would fill the target', 21_000, { of: { 2: { freeBytes: GB } } }, false],
  ['a setting has changed', 21_000, { settings: { bytesPerSecond: 2 } }, false],
  ['a broker has joined', 21_000, { brokers: '123' }, false],
  ['another client moves a partition', 21_000, { running: ['1:1>2'], isOwn: false }, false],
] as const) {
  test(`a planned move ${isStarted ? 'starts' : 'does not start'} if ${rule}`, () =>
    assert.equal(textOf(planned(UNEVEN).at(nowMs, changes).start), isStarted ? '0:2' : ''))
}

test('moves share the free space of their target, also with those in progress to its disk', () => {
  const cluster = { brokers: '12', rows: ['1', '1', '1', '1'] }
  assert.equal(planned(cluster).at(21_000, { of: { 2: { freeBytes: 1.5 * GB } } }).start.length, 1)
  for (const [own, other, count] of [
    ['a', 'a', 0],
    ['a', 'b', 1],
    [undefined, undefined, 1],
  ] as const) {
    const { at, next } = planned({ brokers: '123', rows: ['1', '1', '3'] })
    const of = { 2: { freeBytes: 1.5 * GB, ...(own && { disk: own }) }, 3: { ...(other && { disk: other }) } }
    assert.equal(next, '0:2')
    assert.equal(at(21_000, { of, rows: ['1', '3', '3'], running: ['1:1>3'] }).start.length, count)
    assert.equal(
      planned({ brokers: '123', rows: ['1', '1', '3'] }).at(21_000, { of, rows: ['1', '2', '3'], running: ['1:1>2'] })
        .start.length,
      0,
    )
  }
})

test('twenty moves are in progress at most, and the status lists twenty more', () => {
  const { at } = planned({ brokers: '12', rows: Array(100).fill('1') })
  const { start, status } = at(21_000, { running: ['99:1>2'] })
  assert.deepEqual([start.length, status.running.length, status.next.length], [19, 20, 20])
  assert.deepEqual(status.running[0], {
    topic: 't',
    partition: 99,
    from: [1],
    to: [2],
    bytes: GB,
    reason: 'was started by an earlier run',
  })
})

test('excluded topics stay, and excluded brokers get nothing', () => {
  const rows = [
    ['1', { topic: 'orders' }],
    ['1', { topic: 'orders' }],
  ] as const
  for (const [settings, next] of [
    [{ excludedTopics: ['other', 'orders'] }, ''],
    [{ excludedTopics: ['ord*'] }, ''],
    [{ excludedTopics: ['orders*'] }, ''],
    [{ excludedTopics: ['ord', 'ordex', 'ders*', 'ox*'] }, '0:2'],
    [{ excludedBrokers: [2] }, ''],
  ] as const)
    assert.equal(planned({ brokers: '12', rows, settings }).next, next)
})

test('a move is cancelled if it waits for a failed broker, or copies to one that is cordoned or full', () => {
  for (const [move, freeBytes, nowMs, isCancelled] of [
    ['0:1>2', undefined, 1, false],
    ['0:1>2', 1, 1, false],
    ['0:1>2', 0, 1, true],
    ['0:1>23', NO_CAPACITY, 1, true],
    ['0:12>23', 0, 1, false],
    ['0:1>29', 1, MINUTE_MS - 1, false],
    ['0:1>29', 1, MINUTE_MS, true],
  ] as const) {
    const at = policyOf({
      brokers: '1234',
      rows: ['1'],
      running: [move],
      of: { 2: freeBytes === undefined ? {} : { freeBytes } },
    })
    at(0)
    assert.equal(at(nowMs).cancel.length, isCancelled ? 1 : 0, `${move} ${freeBytes}`)
  }
})

test('a cancelled move does not count as the day’s copy of its partition', () => {
  const { at } = planned(UNEVEN)
  assert.equal(textOf(at(21_000).start), '0:2')
  assert.equal(at(22_000, { rows: ['2', '1'], running: ['0:1>2'], of: { 2: { freeBytes: 0 } } }).cancel.length, 1)
  assert.equal(textOf(at(23_000).status.next), '0:2')
})

test('a full disk is relieved only five minutes after a replica has left it, also by a move of an earlier run', () => {
  const directoryOf = (nodeId: number, usableBytes: number): LogDirectory => {
    const replica = { topic: 't', partition: 0, sizeBytes: GB, offsetLag: 0, isFuture: false }
    return {
      nodeId,
      path: '/data',
      error: null,
      isCordoned: false,
      totalBytes: 10 * GB,
      usableBytes,
      replicas: [replica],
    }
  }
  for (const [nowMs, next] of [
    [5 * MINUTE_MS - 1, ''],
    [5 * MINUTE_MS, '0:2'],
  ] as const) {
    const at = policyOf({ brokers: '12', rows: ['1', '2'], directories: [directoryOf(1, GB), directoryOf(2, 9 * GB)] })
    at(0, { running: ['1:1>2'] })
    assert.equal(textOf(at(nowMs).status.next), next)
  }
})

test('a preferred leader is elected only if it is running, open and in sync, in a settled cluster', () => {
  const led = (replicas: string, more = {}): Row => [replicas, { leader: 2, ...more }]
  const rows = [
    led('12'),
    '12',
    led('12', { leader: -1 }),
    led('12', { isMoving: true }),
    led('12', { lagging: [1] }),
    led('32'),
  ]
  const at = policyOf({ brokers: '123', rows, of: { 3: { freeBytes: NO_CAPACITY } } })
  assert.deepEqual([at(0).elect, at(20_000).elect], [[], [{ topic: 't', partition: 0 }]])
})

test('a balancer that is off decides nothing, and one waits a minute after another client’s last move', () => {
  const { start, cancel, elect, status } = planned(UNEVEN).at(21_000, { settings: { isEnabled: false } })
  assert.deepEqual([start, cancel, elect, status.state, status.pendingMoves], [[], [], [], 'off', 0])
  const at = policyOf({ brokers: '12', rows: ['1', '2'] })
  at(1_000, { running: ['0:2>1'], isOwn: false })
  at(1_000)
  assert.deepEqual([at(60_999).status.state, at(61_000).status.state], ['waiting', 'idle'])
})

test('an idle balancer plans every 30 s', () => {
  const { at } = planned({ brokers: '12', rows: ['1', '1', ['2', { bytes: 2 * GB }]] })
  const rows = ['1', '1', ['2', { bytes: 0 }]] as const
  assert.deepEqual([at(49_999, { rows }).status.state, at(50_000, { rows }).status.state], ['idle', 'moving'])
})

test('leaders change at most every five minutes', () => {
  const cluster = { brokers: '12', rows: ['12', '12', '12', '12'] }
  for (const [nowMs, isPlanned] of [
    [319_999, false],
    [320_000, true],
  ] as const) {
    const { at, next } = planned(cluster)
    assert.notEqual(next, '')
    at(21_000)
    assert.equal(at(nowMs).status.next.length > 0, isPlanned)
  }
})

test('an absent broker is awaited, and then its replicas are recreated although moves of other aims take all places', () => {
  const running = Array.from({ length: 20 }, (_, i) => `${i + 1}:1>2`)
  const at = policyOf({ brokers: '1234', rows: ['19', ...Array(20).fill('2')], running })
  assert.match(at(1_000).status.message, /^Broker 9 is not running.* in 60 s$/)
  assert.deepEqual(at(60_999).status.next, [])
  assert.equal(textOf(at(61_000).status.next), '0:13')
  const { start, status } = at(62_000)
  assert.deepEqual([textOf(start), status.state], ['0:13', 'moving'])
})

test('the recent traffic of a partition is known for its throttle', () => {
  const at = policyOf({ ...UNEVEN, bytesIn: [7] })
  for (const nowMs of [0, 1_000]) at(nowMs)
  assert.deepEqual(
    ['t-0', 't-1'].map((key) => at.policy.bytesInOf(key)),
    [7, 0],
  )
})

test('an excluded broker gets nothing although it shares its disk, and the other broker on that disk gets its share', () => {
  const shared = { disk: 'a', freeBytes: 100 * GB }
  for (const [excluded, next] of [
    [2, '0:3'],
    [3, '0:2'],
  ] as const) {
    const cluster = {
      brokers: '123',
      rows: ['1', '1', '1', '1', '2', '3'],
      of: { 2: shared, 3: shared },
      settings: { excludedBrokers: [excluded] },
    }
    assert.equal(planned(cluster).next, next)
  }
})

test('nothing is copied while a whole rack is gone', () => {
  const cluster = { brokers: '1234567', rows: ['18', '29'] }
  for (const [racks, state] of [
    ['aaaaaaabb', 'blocked'],
    ['aaaaaaaab', 'moving'],
  ] as const) {
    const at = policyOf({ ...cluster, racks })
    at(0)
    assert.equal(at(MINUTE_MS).status.state, state)
  }
})

test('a few bytes count as uneven only in the first hour after a broker has joined', () => {
  const rowsOf = (...sizes: number[]): Row[] => sizes.map((bytes, index) => [index < 2 ? '1' : '2', { bytes }])
  for (const [nowMs, message] of [
    [60 * MINUTE_MS - 1, /of the mean of/],
    [60 * MINUTE_MS, /are even$/],
  ] as const) {
    const at = policyOf({ brokers: '12', rows: rowsOf(1_000, 1_000, 1_000, 1_000) })
    at(1_000)
    assert.match(at(1_000 + nowMs, { rows: rowsOf(2_000, 2_000, 1_000, 1_000) }).status.message, message)
  }
})

test('the bytes of an excluded topic count, although it stays', () => {
  const rows: Row[] = [['1', { topic: 'pinned', bytes: 2 * GB }], '1', '1']
  assert.equal(planned({ brokers: '12', rows, settings: { excludedTopics: ['pinned'] } }).next, '1:2 2:2')
})
