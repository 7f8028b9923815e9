import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode } from '@ottla/protocol'
import {
  type FetchedPartition,
  type FetchOutcome,
  fetchOutcome,
  isNewTieredReplica,
  leaderRange,
} from './fetch-outcome.ts'

const POSITION = { fetchOffset: 40, syncedOffset: 40, lastFetchedEpoch: 3, logStartOffset: 10, cleanOffset: -1 }
const SENT = { currentLeaderEpoch: 5, fetchOffset: 40 }
const EMPTY = { errorCode: 0, logStartOffset: 10, divergingEpoch: { epoch: -1, endOffset: -1 }, records: null }
const RECORDS = { records: Buffer.alloc(1) }
const failed = (error: ErrorName) => ({ errorCode: errorCode(error) })
const diverging = (epoch: number, endOffset: number) => ({ divergingEpoch: { epoch, endOffset } })

interface Case extends Partial<FetchedPartition> {
  readonly sent?: Partial<typeof SENT>
  readonly isTiered?: boolean
}

const CASES: [rule: string, Case, FetchOutcome][] = [
  ['records are appended', RECORDS, 'records'],
  ['a response without records changes no record', {}, 'unchanged'],
  ['an empty buffer has no records', { records: Buffer.alloc(0) }, 'unchanged'],
  ["the leader's higher start offset applies without records", { logStartOffset: 11 }, 'start moved'],
  ["the leader's lower start offset does not apply", { logStartOffset: 9 }, 'unchanged'],
  ['records are appended even if the start offset has moved', { ...RECORDS, logStartOffset: 11 }, 'records'],

  ['a diverged log is truncated', diverging(2, 30), 'diverged'],
  ['a divergence may name only epoch 0', diverging(0, -1), 'diverged'],
  ['a divergence may name only offset 0', diverging(-1, 0), 'diverged'],
  ['nothing is appended to a diverged log', { ...diverging(2, 30), ...RECORDS, logStartOffset: 11 }, 'diverged'],

  ['an offset that is out of range resets the log', failed('OFFSET_OUT_OF_RANGE'), 'out of range'],
  [
    'an offset in the object store resets a tiered log',
    { ...failed('OFFSET_MOVED_TO_TIERED_STORAGE'), isTiered: true },
    'moved to tiered storage',
  ],
  [
    'a follower that does not know of the tiering yet keeps its log',
    failed('OFFSET_MOVED_TO_TIERED_STORAGE'),
    'rejected',
  ],
  ['another error resets no log', { ...failed('NOT_LEADER_OR_FOLLOWER'), isTiered: true }, 'rejected'],
  ['an error with a negative code is an error', failed('UNKNOWN_SERVER_ERROR'), 'rejected'],
  [
    'an error voids the other fields',
    { ...failed('FENCED_LEADER_EPOCH'), ...diverging(2, 30), ...RECORDS },
    'rejected',
  ],

  ['records of an earlier leader epoch are ignored', { ...RECORDS, sent: { currentLeaderEpoch: 4 } }, 'stale'],
  ['an earlier leader truncates nothing', { ...diverging(2, 30), sent: { currentLeaderEpoch: 4 } }, 'stale'],
  ['records for a log that was truncated since are ignored', { ...RECORDS, sent: { fetchOffset: 41 } }, 'stale'],
  ['a log that has grown since is not reset', { ...failed('OFFSET_OUT_OF_RANGE'), sent: { fetchOffset: 39 } }, 'stale'],
]

const followerOf = (isTiered: boolean) => ({
  leaderEpoch: 5,
  storage: { extendsBelowLog: isTiered },
  followerRole: { fetchPosition: POSITION },
})

for (const [rule, { sent, isTiered = false, ...response }, outcome] of CASES) {
  test(rule, () => {
    assert.equal(fetchOutcome(followerOf(isTiered), { ...SENT, ...sent }, { ...EMPTY, ...response }), outcome)
  })
}

test('the response for a partition that has left the fetch session is ignored', () => {
  assert.equal(fetchOutcome(followerOf(false), undefined, { ...EMPTY, ...RECORDS }), 'stale')
})

/** The leader's offsets by ListOffsets timestamp: the earliest, the earliest local, and the latest. */
const OFFSETS: Record<number, number> = { [-2]: 10, [-4]: 60, [-1]: 90 }

for (const [isTiered, range] of [
  [false, { startOffset: 10, partitionStartOffset: null, endOffset: 90 }],
  [true, { startOffset: 60, partitionStartOffset: 10, endOffset: 90 }],
] as const) {
  test(`a log that is ${isTiered ? '' : 'not '}tiered restarts at offset ${range.startOffset}`, async () => {
    assert.deepEqual(await leaderRange(followerOf(isTiered), async (timestamp) => OFFSETS[timestamp]!), range)
  })
}

for (const [rule, uploadedEnd, startOffset] of [
  ['a new replica starts after the uploaded records', 80, 80],
  ["a new replica does not start before the leader's log", 50, 60],
  ['a new replica copies the whole log of a leader that uploads nothing', -1, 60],
] as const) {
  test(rule, async () => {
    const listOffset = async (timestamp: number) => (timestamp === -6 ? uploadedEnd : OFFSETS[timestamp]!)
    const range = await leaderRange(followerOf(true), listOffset, { skipsUploaded: true })
    assert.deepEqual(range, { startOffset, partitionStartOffset: 10, endOffset: 90 })
  })
}

const NEW_REPLICA = { isTiered: true, isDiskless: false, fetchOffset: 0, isr: [1] }

for (const [rule, change, maySkip] of [
  ['an empty replica outside the ISR may skip the uploaded records', {}, true],
  ['a replica with records skips none', { fetchOffset: 1 }, false],
  ['a replica in the ISR skips no records', { isr: [1, 2] }, false],
  ['a replica of a local partition skips no records', { isTiered: false }, false],
  ['a replica of a diskless partition skips no records', { isDiskless: true }, false],
] as const) {
  test(rule, () => {
    const { isTiered, isDiskless, fetchOffset, isr } = { ...NEW_REPLICA, ...change }
    const followerRole = { fetchPosition: { ...POSITION, fetchOffset } }
    const partition = { ...followerOf(isTiered), followerRole, rules: { isDiskless }, image: { isr } }
    assert.equal(isNewTieredReplica(partition as unknown as Parameters<typeof isNewTieredReplica>[0], 2), maySkip)
  })
}
