import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReplicationQuota } from '../throttle/replication-quota.ts'
import type { FollowedPartition } from './followed-partition.ts'
import { FollowedSet } from './followed-set.ts'

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAABQ'
const POSITION = { fetchOffset: 40, syncedOffset: 40, lastFetchedEpoch: 3, logStartOffset: 10, cleanOffset: 20 }

function partitionOf(index: number, { isSettled = true, isThrottled = false, leaderEpoch = 5, position = {} } = {}) {
  return {
    topicId: TOPIC_ID,
    index,
    leaderEpoch,
    highWatermark: 30,
    image: { isr: [2], leader: 2 },
    rules: { throttle: { leader: null, follower: isThrottled ? '*' : null } },
    isNearlyInSync: () => false,
    followerRole: { isSettled, fetchPosition: { ...POSITION, ...position } },
  } as unknown as FollowedPartition
}

/**
 * Follows the partitions in an open fetch session, with limits of 1000 bytes for a partition and 10,000 for a response.
 */
function following(partitions: FollowedPartition[], { bytesPerSecond = 2000, isPartitionBytesMaxGiven = false } = {}) {
  const quota = new ReplicationQuota()
  quota.configure({ bytesPerSecond, windows: 11, windowMs: 1000 })
  const set = new FollowedSet({
    localBrokerId: 1,
    settings: () => ({ partitionBytesMax: 1000, responseBytesMax: 10_000, isPartitionBytesMaxGiven }),
    quota,
    clock: { monotonicMs: () => 70_000, wallMs: () => 0 },
  })
  for (const partition of partitions) set.add(partition)
  const request = () => {
    const unsettled = set.prepareFetch().map(({ partition }) => partition.index)
    const { topics = [], forgottenTopicsData = [] } = set.session.next()
    set.session.handleResponse(7)
    const forgotten = forgottenTopicsData.flatMap(({ partitions }) => partitions)
    return { unsettled, listed: topics.flatMap(({ partitions }) => partitions), forgotten }
  }
  /** Describes the next request, and the state of the set. */
  const next = () => {
    const { unsettled, listed, forgotten } = request()
    return [
      ...listed.map(({ partition, fetchOffset }) => `${partition}@${fetchOffset}`),
      ...forgotten.map((index) => `-${index}`),
      ...unsettled.map((index) => `fsync ${index}`),
      ...(set.isAnyWorking ? ['working'] : []),
      ...(set.isHeldBack ? ['held back'] : []),
      ...(set.isAnyReady ? [] : ['none ready']),
    ].join(', ')
  }
  return { set, quota, request, next }
}

for (const [position, firstOpenOffset] of [
  [{}, -1],
  [{ firstOpenOffset: 25 }, 25],
] as const) {
  test(`a fetch reports the position of the log, with the first open offset ${firstOpenOffset}`, () => {
    const { listed } = following([partitionOf(6, { position })]).request()
    const rest = { partition: 6, partitionMaxBytes: 10_000, highWatermark: 30n, currentLeaderEpoch: 5 }
    const { syncedOffset: _, ...sent } = POSITION
    assert.deepEqual(listed, [{ ...sent, ...rest, firstOpenOffset, readOffset: -1 }])
  })
}

type Step = (set: FollowedSet, first: NonNullable<ReturnType<FollowedSet['get']>>) => unknown

const becomes =
  (state: Parameters<FollowedSet['setState']>[1]): Step =>
  (set, first) =>
    set.setState(first, state)
const appended =
  (isSettled: boolean): Step =>
  (_, { partition }) =>
    Object.assign(partition.followerRole, {
      isSettled,
      fetchPosition: { ...POSITION, fetchOffset: 44, syncedOffset: 44 },
    })
const changed: Step = (set, first) => set.changed(first)
const removed: Step = (set, { partition }) => set.remove(partition)
const replaced =
  (leaderEpoch: number): Step =>
  (set) =>
    set.add(partitionOf(0, { leaderEpoch }))
const GONE = '-0, none ready'

/** Each case starts after a fetch of partition 0 at offset 40. A string is the expected next request. */
const CASES: [rule: string, ...(Step | string)[]][] = [
  ['a new offset is reported once it is fsynced', appended(true), changed, '0@44', ''],
  [
    'an offset is not reported before its fsync',
    appended(false),
    changed,
    '-0, fsync 0, working, none ready',
    'working, none ready',
    appended(true),
    becomes('ready'),
    '0@44',
  ],
  [
    'an offset is not reported during an append',
    becomes('working'),
    appended(true),
    '-0, working, none ready',
    becomes('ready'),
    '0@44',
  ],
  ['a partition is neither fetched nor fsynced during its backoff', appended(false), becomes('resting'), GONE],
  ['a failed append ends the work', becomes('working'), becomes('resting'), GONE],
  ['a removed partition is not fetched', changed, removed, GONE, removed, 'none ready'],
  ['a removed partition does not count as working', becomes('working'), removed, GONE],
  ['late work does not bring a removed partition back', removed, becomes('ready'), changed, GONE],
  ['a new leader epoch is fetched at once', becomes('working'), replaced(6), '0@40'],
  [
    'late work of an earlier epoch reports no offset',
    replaced(6),
    '0@40',
    appended(true),
    becomes('ready'),
    changed,
    '',
  ],
  ['a reopened log leaves the session for one fetch', replaced(5), '-0', '0@40'],
]

for (const [rule, ...steps] of CASES) {
  for (const isThrottled of [false, true]) {
    test(`${rule}${isThrottled ? ', also if it is throttled' : ''}`, () => {
      const partition = partitionOf(0, { isThrottled })
      const { set, next } = following([partition])
      const first = set.get(partition)!
      assert.deepEqual([set.count, set.isHeldBack, next()], [1, false, '0@40'])
      for (const step of steps) {
        if (typeof step === 'string') assert.equal(next(), step)
        else step(set, first)
      }
    })
  }
}

test('an idle partition is not examined again, and only a throttled one consults the quota', () => {
  const partition = partitionOf(0)
  const { set, quota, next } = following([partition])
  quota.availableBytes = () => assert.fail('The quota was consulted')
  next()
  appended(true)(set, set.get(partition)!)
  assert.equal(next(), '')
})

for (const [count, isPartitionBytesMaxGiven, isThrottled, bytes] of [
  [3, false, false, 3333],
  [11, false, false, 1000],
  [3, true, false, 1000],
  [2, false, true, 1000],
] as const) {
  test(`each of ${count} ${isThrottled ? 'throttled ' : ''}partitions may fetch ${bytes} bytes if their limit is ${isPartitionBytesMaxGiven ? '' : 'not '}set`, () => {
    const [first, ...others] = Array.from({ length: count }, (_, index) => partitionOf(index, { isThrottled }))
    const { set, request } = following([first!], { isPartitionBytesMaxGiven })
    request()
    for (const partition of others) set.add(partition)
    request()
    const limits = [first!, ...others].map((partition) => set.session.lastSent(partition)?.bytesMax)
    assert.deepEqual(limits, Array(count).fill(bytes))
  })
}

for (const [bytesPerSecond, expected] of [
  [0, '3@40, held back'],
  [1000, '3@40, 0@40, held back'],
  [1001, '3@40, 0@40, 1@40, held back'],
  [2001, '3@40, 0@40, 1@40, 2@40'],
] as const) {
  test(`a quota of ${bytesPerSecond} bytes admits ${expected}`, () => {
    const partitions = [0, 1, 2, 3].map((index) => partitionOf(index, { isThrottled: index < 3 }))
    assert.equal(following(partitions, { bytesPerSecond }).next(), expected)
  })
}

test('throttled partitions take turns, and only their bytes are charged', () => {
  const partitions = [0, 1, 2].map((index) => partitionOf(index, { isThrottled: index < 2 }))
  const { set, quota, next } = following(partitions, { bytesPerSecond: 1000 })
  const requests = [0, 1, 2].map((index) => {
    const request = next()
    set.countThrottled(set.get(partitions[index]!)!, 100)
    return request
  })
  assert.deepEqual(requests, ['2@40, 0@40, held back', '1@40, -0, held back', '0@40, -1, held back'])
  assert.equal(quota.throttledBytes.value, 200)
  set.remove(partitions[1]!)
  assert.equal(next(), '2@40')
  assert.equal(quota.availableBytes(75_000), 5800, 'the credit grows from the monotonic time of the charge')
})
