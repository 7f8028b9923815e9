import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PartitionProgress } from './partition-progress.ts'

const span = (fromOffset: number, nextOffset: number) => ({ fromOffset, nextOffset, leaderEpoch: 8 })
const UNFINISHED = { isExhausted: false }

/** Creates a partition for which the group has committed offset 5 with leader epoch 7. */
function started(): PartitionProgress {
  const progress = new PartitionProgress()
  progress.startAt({ offset: 5, leaderEpoch: 7 })
  assert.equal(progress.uncommitted(), null)
  return progress
}

/** Simulates a batch that fails after a commit of its end offset got no response. */
function markCommitInDoubt(progress: PartitionProgress, batch = span(2, 4)): void {
  const lease = progress.begin(batch)!
  progress.markInDoubt(batch.nextOffset, progress)
  assert.equal(progress.end(lease, UNFINISHED), true)
  assert.equal(progress.needsLookup, true)
}

test('a batch interrupted by a pause stays interrupted after resume, and its remaining records are redelivered', () => {
  const progress = started()
  const lease = progress.begin(span(5, 9))!
  progress.pause()
  progress.resume()
  assert.equal(lease.state, 'interrupted')
  progress.processedBelow(lease, 6)
  assert.equal(progress.end(lease, UNFINISHED), true)
  assert.equal(progress.begin(span(5, 9))?.fromOffset, 6)
})

test('processing that started before a seek does not advance the offset', () => {
  const progress = started()
  const lease = progress.begin(span(5, 9))!
  const { generation } = progress
  progress.seek(1)
  progress.processedBelow(lease, 9)
  progress.stored({ offset: 9, leaderEpoch: 8 }, { generation, isDeclared: true })
  assert.equal(progress.end(lease, { isExhausted: true }), false)
  assert.deepEqual(progress.uncommitted(), { offset: 1, leaderEpoch: -1 })
})

test('seeking back to the committed offset requires a new commit if a higher offset commit is in flight', () => {
  const progress = started()
  progress.group.sending(9)
  progress.seek(5)
  assert.equal(progress.uncommitted()?.offset, 5)
})

test('records processed out of order are committed without gaps and are not redelivered', () => {
  const progress = started()
  const first = progress.begin(span(5, 9))!
  for (const offset of [5, 6, 8]) progress.claim(first, offset)
  for (const offset of [8, 5]) progress.processed(first, offset)
  assert.equal(progress.doneOffset, 6)
  assert.equal(progress.end(first, { isExhausted: true }), true)
  const second = progress.begin(span(5, 9))!
  assert.deepEqual([progress.claim(second, 6), progress.claim(second, 8)], [true, false])
  progress.processed(second, 6)
  assert.equal(progress.doneOffset, 9)
})

test('the offset to commit advances past a transaction marker and adopts its leader epoch, but never passes a batch in progress', () => {
  const progress = started()
  progress.drained({ offset: 6, leaderEpoch: 8 })
  assert.deepEqual(progress.uncommitted(), { offset: 6, leaderEpoch: 8 })
  assert.equal(progress.hasUncommittedRecords, false)
  progress.begin(span(6, 9))
  progress.drained({ offset: 9, leaderEpoch: 8 })
  assert.equal(progress.doneOffset, 6)
})

test('offsets and leader epochs of a deleted topic are not committed after the topic was recreated', () => {
  const progress = started()
  const lease = progress.begin(span(5, 9))!
  progress.markYielded(lease, 9)
  progress.topicRecreated()
  assert.equal(progress.uncommittedWithYielded(), null)
  progress.end(lease, UNFINISHED)
  progress.drained({ offset: 0, leaderEpoch: -1 })
  assert.deepEqual(progress.uncommitted(), { offset: 0, leaderEpoch: -1 })
})

for (const [outcome, stored, done] of [
  ['was not stored', 5, 2],
  ['was stored', 4, 4],
] as const) {
  test(`after a log truncation below the committed offset, tracks the correct position if an in-doubt commit ${outcome}`, () => {
    const progress = started()
    markCommitInDoubt(progress)
    progress.learn({ offset: stored, leaderEpoch: 7 })
    assert.equal(progress.doneOffset, done)
  })
}

test('an offset committed before a seek is not mistaken for the result of an in-doubt commit', () => {
  const progress = new PartitionProgress()
  progress.seek(2)
  markCommitInDoubt(progress)
  progress.learn({ offset: 20, leaderEpoch: 7 })
  assert.equal(progress.doneOffset, 2)
})

test('an auto-commit sent before a log truncation does not mark later records as processed', () => {
  const progress = started()
  progress.begin(span(2, 4))
  progress.stored({ offset: 5, leaderEpoch: 7 }, { generation: progress.generation, isDeclared: false })
  assert.equal(progress.doneOffset, 2)
})

test('an in-doubt commit is considered successful if the committed offset matches and its leader epoch is one higher', () => {
  const progress = new PartitionProgress()
  progress.startAt({ offset: 4, leaderEpoch: 7 })
  markCommitInDoubt(progress)
  progress.learn({ offset: 4, leaderEpoch: 8 })
  assert.equal(progress.doneOffset, 4)
})

test('an in-doubt commit of the first records of a recreated topic is recognized as successful', () => {
  const progress = started()
  progress.topicRecreated()
  markCommitInDoubt(progress)
  progress.learn({ offset: 4, leaderEpoch: 8 })
  assert.equal(progress.doneOffset, 4)
})

test('does not rewind the position while a transactional commit of a higher offset is in doubt', () => {
  const progress = started()
  markCommitInDoubt(progress)
  assert.equal(progress.doneOffset, 2)
  assert.equal(progress.uncommitted(), null, 'another transaction commits the offsets of all partitions')
  progress.learn({ offset: 5, leaderEpoch: 7 })
  assert.equal(progress.uncommitted()?.offset, 2, 'the commit was not stored')
})
