/** Single decisions of the policy, to the millisecond. policy.test.ts runs it for days. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogDirectory, RunningReassignment } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'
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
        lagging: moving.find((one) => one.partition === partition)?.adding ?? [],
        ...more,
      }
    })
    const state = {
      brokers: idsIn(brokers).map((id) => ({ id, rack: racks[id - 1] ?? null, ...of[id] })),
      racks: new Map(Array.from(racks, (rack, index) => [index + 1, rack])),
      partitions,
    }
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

test('a move is cancelled if it copies to a broker that has failed, is cordoned or is full', () => {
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

test('a plan without a change of leaders does not delay the next change', () => {
  const { at } = planned({ brokers: '12', rows: ['12', '21'] })
  assert.equal(textOf(at(50_000, { rows: ['12', '21', '12', '12'] }).status.next), '0:21')
})

test('changes of leaders and copies take turns, and leaders go first', () => {
  const { at, next } = planned({ brokers: '123', rows: ['12', '12', '12'] })
  at(21_000)
  assert.equal(next, '0:21')
  assert.match(textOf(at(320_000).status.next), /3/)
})

const HOUR_MS = 60 * MINUTE_MS
const SKEWED_TRAFFIC = { brokers: '12', rows: ['1', '1', '2', '2'], bytesIn: [1e6, 1e6] }

test('replicas are copied for traffic only when it has been observed for an hour', () => {
  const nextAt = (nowMs: number) => textOf(planned(SKEWED_TRAFFIC).at(nowMs).status.next)
  assert.deepEqual([nextAt(HOUR_MS - 1), nextAt(HOUR_MS)], ['', '0:2 3:1'])
})

test('a partition that has been copied for bytes or traffic is not chosen again that day', () => {
  for (const [cluster, second] of [
    [UNEVEN, '1:2'],
    [SKEWED_TRAFFIC, '1:2 2:1'],
  ] as const) {
    const at = policyOf(cluster)
    at(0)
    at(HOUR_MS)
    assert.match(textOf(at(HOUR_MS + 1_000).start), /^0:2/)
    assert.equal(textOf(at(2 * HOUR_MS).status.next), second)
  }
})

test('the replicas of a cordoned broker cause no copies for a count', () => {
  const rows = ['1', '2', '3', ...Array<Row>(6).fill(['3', { bytes: 0 }])]
  assert.equal(planned({ brokers: '123', rows, of: { 3: { freeBytes: NO_CAPACITY } } }).next, '')
})

test('an idle status names an uneven count, or a topic that misses a broker', () => {
  const reasonOf = (rows: readonly Row[]) => planned({ brokers: '12', rows }).at(21_000).status.message
  assert.match(
    reasonOf([['1', { bytes: 4 * GB }], '2', '2', '2', '2']),
    /although broker 1 has 40% of the mean of 2.5 replicas/,
  )
  const apart = [...Array<Row>(4).fill('1'), ...Array<Row>(4).fill(['2', { topic: 'u' }])]
  assert.match(reasonOf(apart), /are even, but broker 2 has no replica of topic "t"/)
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

/** Broker 9 fails during the move of partition 0. */
// biome-ignore format: a table
const REDIRECTIONS: readonly (readonly [rule: string, brokers: string, move: string, lagging: string, start: string])[] = [
  ['the replica that was to leave stays', '1234', '129>429', '9', '0:421'],
  ['an unfinished copy continues', '1234', '129>429', '49', '0:421'],
  ['a second failure during healing gets another broker', '1234567', '198>194', '89', '0:124'],
]

for (const [rule, brokers, move, lagging, expected] of REDIRECTIONS) {
  test(`a move that waits for a failed broker is not cancelled: ${rule}`, () => {
    const rows: Row[] = [[move.split('>')[1]!, { lagging: idsIn(lagging) }]]
    const at = policyOf({ brokers, rows, running: [`0:${move}`] })
    at(0)
    const { start, cancel, status } = at(MINUTE_MS)
    assert.deepEqual([textOf(start), cancel, textOf(status.running)], [expected, [], expected])
  })
}

test('a move that can get no other broker keeps its copy, and blocks the balancer', () => {
  const cordoned = { freeBytes: NO_CAPACITY }
  const rows: Row[] = [['194', { lagging: [8, 9] }]]
  const of = { 2: cordoned, 3: cordoned, 5: cordoned, 6: cordoned, 7: cordoned }
  const at = policyOf({ brokers: '1234567', rows, running: ['0:198>194'], of })
  at(0)
  const { start, cancel, status } = at(MINUTE_MS)
  assert.deepEqual([start, cancel, status.state], [[], [], 'blocked'])
})

test('a copy in the ISR stays although another copy of its move is on a failed broker', () => {
  const at = policyOf({ brokers: '1234', rows: [['49', { lagging: [9] }]], running: ['0:12>49'] })
  at(0)
  const { start, cancel } = at(MINUTE_MS)
  assert.deepEqual([textOf(start), cancel], ['0:41', []])
})

test('of the replicas that were to leave, the one in the rack of the failed broker stays', () => {
  const at = policyOf({ brokers: '12345', racks: 'abaaab', rows: [['654', { lagging: [6] }]], running: ['0:123>654'] })
  at(0)
  assert.equal(textOf(at(MINUTE_MS).start), '0:254')
})

test('a planned move that would weaken its partition by the time it starts is dropped, and reported', () => {
  const { at, next } = planned({ brokers: '123', rows: ['12', '21', '12', '21'], racks: 'abc' })
  const { start, status } = at(21_000, { racks: 'aba' })
  assert.deepEqual([next.split(' ').length, start.length, status.state], [2, 1, 'blocked'])
  assert.match(status.message, /would weaken it$/)
})

test('a rejected move stops no other, and blocks the balancer until it has been accepted', () => {
  const at = policyOf({ brokers: '1234', rows: ['19', '29'] })
  at(0)
  at(MINUTE_MS)
  assert.equal(textOf(at(61_000).start), '0:13 1:24')
  at.policy.noteOutcome('t-0', 'Invalid')
  at.policy.noteOutcome('t-1', null)
  const rows = ['19', '24']
  const retries: number[] = []
  for (let nowMs = 62_000; nowMs < 20 * MINUTE_MS; nowMs += 1_000) {
    const { start, status } = at(nowMs, { rows })
    assert.match(`${status.state} ${status.message}`, /^blocked .*rejected: 1\. t-0 .*: Invalid/)
    if (start.some(({ partition }) => partition === 0)) retries.push(nowMs)
    if (retries.at(-1) === nowMs) at.policy.noteOutcome('t-0', 'Invalid')
  }
  assert.ok(retries.length > 20 && retries.length < 120, `${retries.length}`)
  let nowMs = 20 * MINUTE_MS
  while (at(nowMs, { rows }).start.length === 0) nowMs += 1_000
  at.policy.noteOutcome('t-0', null)
  assert.equal(at(nowMs + 1_000, { rows: ['13', '24'], running: ['0:19>13'] }).status.state, 'moving')
})

test('a rejection is forgotten when its move is no longer needed', () => {
  const { at } = planned(UNEVEN)
  at(21_000)
  at.policy.noteOutcome('t-0', 'Invalid')
  const even = { rows: ['1'], brokers: '12' }
  assert.deepEqual([at(22_000, even).status.state, at(52_000, even).status.state], ['blocked', 'idle'])
})

test('a rejection ends with its topic, and hides no other that is still repeated', () => {
  const at = policyOf({ brokers: '1234', rows: ['19', '29', '39'] })
  at(0)
  at(MINUTE_MS)
  for (const key of ['t-2', 't-1', 't-0', 't-1']) at.policy.noteOutcome(key, 'Invalid')
  assert.match(at(61_000, { rows: ['19', '29'] }).status.message, /^Moves that were rejected: 2\. t-1 /)
})

test('a move that has come no closer to its end for two minutes blocks the balancer, and gives up its place', () => {
  const sized = (...sizes: number[]): LogDirectory[] =>
    sizes.map((sizeBytes, index) => {
      const replicas = [{ topic: 't', partition: 0, sizeBytes, offsetLag: 0, isFuture: false }]
      return { nodeId: index + 1, path: '/', error: null, isCordoned: false, totalBytes: -1, usableBytes: -1, replicas }
    })
  const at = policyOf({ brokers: '12', rows: ['2', '1'], running: ['0:1>2'] })
  const stateAt = (nowMs: number, ...sizes: number[]) => at(nowMs, { directories: sized(...sizes) }).status.state
  stateAt(0, 100, 0)
  assert.deepEqual(
    [stateAt(60_000, 100, 10), stateAt(179_999, 150, 50), stateAt(180_000, 200, 90), stateAt(181_000, 200, 111)],
    ['moving', 'moving', 'blocked', 'moving'],
  )
  // Retention deletes 100 bytes of the old replica, and then of the new one.
  assert.deepEqual(
    [stateAt(200_000, 300, 250), stateAt(210_000, 200, 250), stateAt(220_000, 200, 150), stateAt(330_000, 200, 160)],
    ['moving', 'moving', 'moving', 'moving'],
  )
  const running = Array.from({ length: 20 }, (_, i) => `${i}:1>2`)
  const busy = planned({ brokers: '12', rows: [...Array(20).fill('2'), ...Array(100).fill('1')], running }).at
  assert.deepEqual([busy(119_999).start.length, busy(120_000).start.length], [0, 20])
})

test('replicas that arrive at a broker together must fit into one of its log directories', () => {
  const of = { 2: { freeBytes: 3 * GB, replicaBytesMax: 1.5 * GB } }
  const { at, next } = planned({ brokers: '12', rows: ['1', '1', '1', '1'], of })
  assert.deepEqual([next, textOf(at(21_000).start)], ['0:2 1:2', '0:2'])
})

test('a move that has filled a disk is reported, and repeated only with twice the room', () => {
  const withRoom = (freeBytes: number) => ({ of: { 2: { freeBytes } } })
  const { at } = planned({ ...UNEVEN, ...withRoom(1.5 * GB) })
  at(21_000)
  assert.equal(at(22_000, { rows: ['2', '1'], running: ['0:1>2'], ...withRoom(0) }).cancel.length, 1)
  const { state, message, next } = at(60_000).status
  assert.deepEqual([state, next], ['blocked', []])
  assert.match(message, /t-0 .* was cancelled, because a disk of broker 2/)
  assert.equal(textOf(at(90_000, withRoom(2.1 * GB)).status.next), '0:2')
})

for (const [remedy, changes] of [
  ['its topic is deleted', { rows: [] }],
  ['the broker is cordoned', { of: { 2: { freeBytes: NO_CAPACITY } } }],
] as const) {
  test(`a move that has filled a disk no longer blocks the balancer when ${remedy}`, () => {
    const { at } = planned({ ...UNEVEN, of: { 2: { freeBytes: 1.5 * GB } } })
    at(21_000)
    at(22_000, { rows: ['2', '1'], running: ['0:1>2'], of: { 2: { freeBytes: 0 } } })
    assert.equal(at(23_000).status.state, 'blocked')
    assert.notEqual(at(24_000, changes).status.state, 'blocked')
  })
}

test('if one small log directory prevents healing, the status says so, and cordoning it helps', () => {
  const of = { 2: { freeBytes: GB, replicaBytesMax: GB / 2 } }
  const at = policyOf({ brokers: '123', rows: ['139'], of })
  at(0)
  assert.match(at(MINUTE_MS).status.message, /each log directory of broker 2, so cordon one that is small or full$/)
  const { state, next } = at(90_000, { of: { 2: { freeBytes: 9 * GB } } }).status
  assert.deepEqual([state, textOf(next)], ['moving', '0:132'])
})

test('an idle status names the brokers that get nothing', () => {
  const at = policyOf({
    brokers: '123',
    rows: ['1'],
    of: { 2: { freeBytes: NO_CAPACITY } },
    settings: { excludedBrokers: [3] },
  })
  at(0)
  assert.match(at(20_000).status.message, /are even\. Cordoned .*: brokers 2, 3$/)
})

test('a partition that an operator has put into one rack is spread only after a day', () => {
  const at = policyOf({ brokers: '123', racks: 'aab', rows: ['13', '23', '12'] })
  at(0, { rows: ['13', '23', '13'] })
  at(1_000)
  const spreads = (nowMs: number) => at(nowMs).status.next.some(({ reason }) => reason.startsWith('spreads'))
  assert.deepEqual([spreads(2 * MINUTE_MS), spreads(25 * 60 * MINUTE_MS)], [false, true])
})

test('an offline replica is replaced after the failure time of disks, which starts again if it recovers', () => {
  const rows: Row[] = [['12', { lagging: [2], offline: [2] }]]
  const at = policyOf({ brokers: '123', rows, settings: { diskFailureMs: MINUTE_MS } })
  at(0)
  at(30_000, { rows: ['12'] })
  at(40_000)
  assert.deepEqual([textOf(at(99_999).status.next), textOf(at(100_000).status.next)], ['', '0:13'])
})

test('nothing is copied while the disks of a third of the brokers have failed', () => {
  const error = new ProtocolError('KAFKA_STORAGE_ERROR')
  const directories = [2, 3].map((nodeId) => {
    return { nodeId, path: '/', error, isCordoned: false, totalBytes: -1, usableBytes: -1, replicas: [] }
  })
  const rows: Row[] = [['12', { lagging: [2], offline: [2] }]]
  const { state, message } = policyOf({ brokers: '1234', rows, directories, settings: { diskFailureMs: 0 } })(0).status
  assert.deepEqual([state, /large outage.*brokers 2, 3/.test(message)], ['blocked', true])
})

test('an offline replica is never replaced by default, nor for a time in which it was not observed', () => {
  const cluster = { brokers: '123', rows: [['12', { lagging: [2], offline: [2] }]] } as const
  const byDefault = policyOf(cluster)
  for (let minute = 0; minute < 60; minute++) assert.deepEqual(byDefault(minute * MINUTE_MS).status.next, [])
  const at = policyOf({ ...cluster, settings: { diskFailureMs: MINUTE_MS } })
  const plans = [0, 3, 4].map((minute) => textOf(at(minute * MINUTE_MS).status.next))
  assert.deepEqual(plans, ['', '', '0:13'])
})
