import assert from 'node:assert/strict'
import { test } from 'node:test'
import { thinned } from './commit-history.ts'
import { groupVerdict, type PartitionProgress, verdictOf, worstOf } from './verdict.ts'

const SECOND = 1_000
const NOW = 10_000_000

/**
 * Builds a history from pairs of offset and lag, with a commit every 40 seconds. The last commit is `agoMs` before now.
 */
function progress(pairs: readonly (readonly [number, number])[], more: Partial<PartitionProgress> = {}, agoMs = 0) {
  const commits = pairs.map(([offset, lag], i) => {
    return { atMs: NOW - agoMs - (pairs.length - 1 - i) * 40 * SECOND, offset, lag }
  })
  return { nowMs: NOW, lag: pairs.at(-1)?.[1] ?? 1, waitingMs: 300 * SECOND, commits, ...more }
}

test('a group without lag is healthy, regardless of the age of its last commit', () => {
  assert.equal(verdictOf(progress([[10, 0]], { lag: 0 }, 3_000 * SECOND)), 'fine')
  assert.equal(verdictOf(progress([], { lag: 0 })), 'fine')
})

test('a group stays healthy for one minute after a record arrives in a long-idle partition', () => {
  const night = 8 * 3_600 * SECOND
  assert.equal(verdictOf(progress([[10, 0]], { lag: 1, waitingMs: 5 * SECOND }, night)), 'fine')
  assert.equal(verdictOf(progress([[10, 0]], { lag: 1, waitingMs: 61 * SECOND }, night)), 'stopped')
})

test('a dead consumer with lag is reported as stopped, even if its commit history was healthy', () => {
  assert.equal(
    verdictOf(
      progress(
        [
          [1, 0],
          [2, 0],
          [3, 0],
        ],
        { lag: 500 },
        120 * SECOND,
      ),
    ),
    'stopped',
  )
  assert.equal(verdictOf(progress([])), 'stopped')
})

test('a group is not reported as stopped on one partition while it commits offsets for other partitions', () => {
  const waiting = progress([[5, 10]], { lag: 500 }, 200 * SECOND)
  assert.equal(verdictOf({ ...waiting, groupCommitMs: NOW - 200 * SECOND }), 'stopped')
  assert.equal(verdictOf({ ...waiting, groupCommitMs: NOW - 5 * SECOND }), 'not-reached')
  assert.equal(verdictOf({ ...progress([]), groupCommitMs: NOW - 5 * SECOND }), 'not-reached')
  assert.equal(groupVerdict(['catching-up', 'not-reached'], 3), 'catching-up')
  assert.equal(groupVerdict(['catching-up', 'not-reached'], -3), 'behind')
  assert.equal(groupVerdict(['behind', 'not-reached'], 3), 'behind')
})

test('a group that keeps committing the same offset is reported as stuck', () => {
  const commits = [10, 10, 12].map((lag) => [5, lag] as const)
  assert.equal(verdictOf(progress(commits)), 'stuck')
})

test('a lagging group is reported as catching up if its lag is decreasing or its history is short', () => {
  const shrinking = [60_000, 50_000, 40_000].map((lag, i) => [i, lag] as const)
  const hours = { waitingMs: 36_000 * SECOND }
  assert.equal(verdictOf(progress(shrinking, hours)), 'catching-up')
  assert.equal(verdictOf(progress(shrinking.slice(0, 2), hours)), 'catching-up')
})

test('a group is falling behind if its lag grows while it commits, unless the lag reached zero in between', () => {
  const growing = [10, 9, 20].map((lag, i) => [5 + i, lag] as const)
  assert.equal(verdictOf(progress(growing)), 'behind')
  const wasZero = [10, 0, 20].map((lag, i) => [5 + i, lag] as const)
  assert.equal(verdictOf(progress(wasZero)), 'fine')
})

test('ignores commits that precede an offset reset', () => {
  const moved = [
    [100, 0],
    [110, 0],
    [3, 1_000],
  ] as const
  assert.equal(verdictOf(progress(moved)), 'catching-up')
  assert.equal(verdictOf(progress(moved, { hasMembers: false })), 'stopped')
})

test('an empty group is reported as stopped, unless commits continue at the usual interval', () => {
  const reading = [900, 800, 700].map((lag, i) => [i, lag] as const)
  assert.equal(verdictOf(progress(reading, { hasMembers: false }, 70 * SECOND)), 'catching-up')
  assert.equal(verdictOf(progress(reading, { hasMembers: false }, 90 * SECOND)), 'stopped')
  assert.equal(verdictOf(progress(reading, { hasMembers: true }, 70 * SECOND)), 'catching-up')
})

test('a committed offset beyond the log end indicates lost records, unless the commit is very recent', () => {
  assert.equal(verdictOf(progress([[50, 0]], { lag: -40 }, 61 * SECOND)), 'ahead')
  assert.equal(verdictOf(progress([], { lag: -40 })), 'ahead')
  assert.equal(verdictOf(progress([[50, 0]], { lag: -1 }, SECOND)), 'fine')
})

test('a group’s status is the most severe status among its partitions', () => {
  assert.equal(worstOf(['fine', 'behind', 'stuck']), 'stuck')
  assert.equal(worstOf([]), null)
})

test('a partition without a verdict rules out a reassuring verdict for its group, but not a bad one', () => {
  const verdicts = (['fine', 'catching-up', 'not-reached', 'behind', 'stuck', 'stopped', 'ahead'] as const).map(
    (verdict) => groupVerdict([verdict, null], 3),
  )
  assert.deepEqual(verdicts, [null, null, null, 'behind', 'stuck', 'stopped', 'ahead'])
})

test('a growing lag is not reported as catching up, even if the history is short', () => {
  assert.equal(
    verdictOf(
      progress([
        [1, 100],
        [2, 200],
      ]),
    ),
    'behind',
  )
  assert.equal(
    verdictOf(
      progress([
        [1, 100],
        [1, 200],
      ]),
    ),
    'behind',
  )
})

test('downsamples an hour of frequent commits, but retains the last ten commits', () => {
  let commits: { atMs: number; offset: number }[] = []
  for (let i = 0; i < 2 * 3_600; i++) commits = thinned([...commits, { atMs: i * SECOND, offset: i }])
  assert.ok(commits.length < 80, `${commits.length}`)
  assert.deepEqual(
    commits.slice(-10).map(({ offset }) => offset),
    Array.from({ length: 10 }, (_, i) => 7_190 + i),
  )
  assert.ok(commits[0]!.atMs <= 3_700 * SECOND)
})
