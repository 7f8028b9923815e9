import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Lease, PartitionProgress } from './partition-progress.ts'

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
  assert.deepEqual([progress.uncommitted(), progress.yieldedOffset], [null, null])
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

/**
 * Runs steps such as `begin 5 9, process 7, end` on a started partition. Batches have leader epoch 8, and other offsets
 * have 9.
 */
function run(script: string) {
  const progress = started()
  const results: unknown[] = []
  let lease: Lease | null = null
  const at = (offset: number) => ({ offset, leaderEpoch: 9 })
  const { generation } = progress
  const steps: Record<string, (...offsets: number[]) => unknown> = {
    begin: (from, next) => {
      lease = progress.begin(span(from!, next!))
      results.push(lease?.fromOffset ?? null)
    },
    end: () => results.push(progress.end(lease!, UNFINISHED)),
    exhaust: () => results.push(progress.end(lease!, { isExhausted: true })),
    process: (offset) => progress.processedBelow(lease!, offset!),
    yield: (offset) => progress.markYielded(lease!, offset!),
    confirm: () => progress.confirmYielded(),
    claim: (...offsets) => results.push(...offsets.map((offset) => progress.claim(lease!, offset))),
    finish: (offset) => progress.processed(lease!, offset!),
    drain: (offset) => progress.drained(at(offset!)),
    seek: (offset) => progress.seek(offset ?? null),
    recreate: () => progress.topicRecreated(),
    pause: () => progress.pause(),
    resume: () => progress.resume(),
    stop: () => progress.stop(),
    lose: () => progress.lose(),
    store: (offset) => progress.stored(at(offset!), { generation, isDeclared: false }),
    declare: (offset) => progress.stored(at(offset!), { generation, isDeclared: true }),
    doubt: (offset) => progress.markInDoubt(offset!, { generation }),
    learn: (offset) => progress.learn(offset === undefined ? undefined : at(offset)),
    transact: (offset) => {
      progress.group.sending(offset!)
      progress.group.transactionCount++
    },
  }
  for (const [name, ...offsets] of script.split(', ').map((step) => step.split(' ')))
    steps[name!]!(...offsets.map(Number))
  return { progress, results, lease: lease as Lease | null }
}

/**
 * Describes the offset to commit as OFFSET@EPOCH, the state of the last lease, and the flags that differ from a started
 * partition.
 */
function stateOf({ progress, lease }: ReturnType<typeof run>): string {
  const due = progress.uncommitted()
  const own = due === null ? 'nothing' : `${due.offset}@${due.leaderEpoch}`
  const yielded = progress.isLost ? null : progress.yieldedOffset
  const flags = {
    [`yielded ${yielded}`]: yielded !== null,
    [`${lease?.state}`]: lease !== null && lease.state !== 'void',
    late: lease?.isProcessedLate,
    dirty: progress.hasUncommittedRecords,
    rest: progress.hasRest,
    lookup: progress.needsLookup,
    behind: progress.isBehindTransaction,
    paused: progress.isPaused,
    unreadable: !progress.isReadable,
    lost: progress.isLost,
  }
  return [own, ...Object.keys(flags).filter((name) => flags[name])].join(', ')
}

/**
 * The results are those of `begin` (the first offset to deliver), `claim`, and `end` and `exhaust` (whether to
 * redeliver).
 */
for (const [rule, script, results, state] of [
  ['a leased batch is not committed', 'begin 5 9, confirm', [5], 'nothing, open'],
  ['processed records are committed', 'begin 5 9, process 7', [5], '7@8, open, dirty'],
  ['an exhausted batch is committed to its end', 'begin 5 9, process 7, exhaust', [5, false], '9@8, dirty'],
  ['an unfinished batch is redelivered', 'begin 5 9, process 7, end', [5, true], '7@8, dirty, rest'],
  [
    'the rest begins after the processed records',
    'begin 5 9, process 7, end, begin 5 9',
    [5, true, 7],
    '7@8, open, dirty',
  ],
  ['a rest without records is not leased', 'begin 5 9, process 9, end, begin 5 9', [5, true, null], '9@8, dirty'],
  [
    'a rest without records is committed to its end',
    'begin 5 9, process 7, end, begin 9 9',
    [5, true, null],
    '9@8, dirty',
  ],
  ['a gap before a batch is not committed before its records', 'begin 7 9', [7], 'nothing, open'],
  ['a batch below the offset moves it back', 'begin 2 4', [2], '2@7, open'],
  ['a batch below a commit in doubt permits a lower commit', 'doubt 9, begin 2 4', [2], '2@7, open'],
  ['a batch at the offset does not', 'doubt 9, begin 5 9', [5], 'nothing, open'],
  ['a yielded record is committed only on request', 'begin 5 9, yield 6', [5], 'nothing, yielded 6, open, dirty'],
  ['a yielded record is processed when the loop continues', 'begin 5 9, yield 6, confirm', [5], '6@8, open, dirty'],
  ['a pause interrupts the lease', 'begin 5 9, pause', [5], 'nothing, interrupted, paused'],
  ['a pause does not revive a void lease', 'begin 5 9, seek 5, pause, resume, process 7', [5], 'nothing, late'],
  ['a stop lets records in progress finish', 'begin 5 9, stop, process 6', [5], '6@8, interrupted, dirty, unreadable'],
  ['a stopped partition is not redelivered', 'begin 5 9, stop, end', [5, false], 'nothing, unreadable'],
  [
    'a lost partition commits nothing',
    'begin 5 9, process 6, yield 7, lose, stop',
    [5],
    'nothing, dirty, unreadable, lost',
  ],
  ['an idle partition can be lost', 'lose', [], 'nothing, unreadable, lost'],
  [
    'a void lease changes no offset',
    'begin 5 9, claim 5, seek 2, yield 6, finish 5, exhaust',
    [5, true, false],
    '2@-1',
  ],
  ['an ended lease changes no offset', 'begin 5 9, end, process 7', [5, true], 'nothing, late, rest'],
  [
    'a seek drops the rest, the yielded records and the doubt',
    'begin 5 9, yield 6, doubt 9, end, seek 2',
    [5, true],
    '2@-1',
  ],
  ['a seek past processed records leaves them to commit', 'begin 5 9, process 7, seek 20', [5], '20@-1, dirty'],
  ['a seek to the committed offset leaves nothing to commit', 'begin 5 9, process 7, seek 5', [5], 'nothing'],
  ['a seek forward passes no processed record', 'seek 20', [], '20@-1'],
  ['an unknown position is not committed', 'begin 5 9, process 7, transact 9, seek', [5], 'nothing'],
  ['an unknown position begins at the next batch', 'seek, begin 0 4', [0], '0@-1, open'],
  ['the old offset of a recreated topic needs a commit', 'recreate, begin 5 9', [5], '5@-1, open'],
  [
    'an unfinished claim holds the offset',
    'begin 5 9, claim 5 6, finish 6, exhaust',
    [5, true, true, true],
    'nothing, rest',
  ],
  [
    'the offset passes the finished claims',
    'begin 5 9, claim 5 7 8, finish 7, finish 5',
    [5, true, true, true],
    '8@8, open, dirty',
  ],
  [
    'a finished record is not claimed again',
    'begin 5 9, claim 5 6, finish 6, end, begin 5 9, claim 5 6, finish 5',
    [5, true, true, true, 5, true, false],
    '7@8, open, dirty',
  ],
  [
    'a finished record is claimed again after a seek',
    'begin 5 9, claim 5 6, finish 6, end, seek 5, begin 5 9, claim 5 6',
    [5, true, true, true, 5, true, true],
    'nothing, open',
  ],
  [
    'the offset does not pass a finished record before it is claimed again',
    'begin 0 4, claim 0 1, finish 1, end, begin 0 4, claim 0, finish 0',
    [0, true, true, true, 0, true],
    '1@8, open, dirty',
  ],
  ['offsets without records are committed', 'drain 12', [], '12@9'],
  ['a stopped partition passes no offsets', 'stop, drain 12', [], 'nothing, unreadable'],
  ['a stored offset needs no commit', 'begin 5 9, process 7, store 7', [5], 'nothing, open'],
  ['a declared offset counts as processed', 'declare 12', [], 'nothing'],
  ['a declared offset does not move the offset back', 'begin 5 9, process 8, declare 6', [5], '8@8, open, dirty'],
  ['a declared offset from before a seek is forgotten', 'seek 5, declare 12', [], '5@-1'],
  ['a doubt from before a seek only forgets the committed offset', 'seek 5, doubt 12', [], '5@-1'],
  ['a doubt alone needs no lookup', 'doubt 9', [], 'nothing'],
  ['a rest after a doubt needs a lookup', 'begin 5 9, doubt 9, end', [5, true], 'nothing, rest, lookup'],
  [
    'a commit that was stored skips its records',
    'begin 5 9, doubt 7, end, learn 7, begin 5 9',
    [5, true, 7],
    'nothing, open',
  ],
  [
    'a commit that was not stored skips nothing',
    'begin 5 9, doubt 7, end, learn, begin 5 9',
    [5, true, 5],
    '5@7, open',
  ],
  [
    'a lookup that skips no record does not acknowledge the processed ones',
    'begin 5 9, process 7, doubt 7, learn 7',
    [5],
    'nothing, open, dirty',
  ],
  ['a foreign offset skips nothing', 'begin 5 9, doubt 7, end, learn 8, begin 5 9', [5, true, 5], '5@7, open'],
  ['a record in an open transaction is not processed yet', 'begin 5 9, transact 6', [5], '5@7, open, behind'],
  ['a processed record is not behind its transaction', 'begin 5 9, transact 6, process 6', [5], '6@8, open, dirty'],
] as const) {
  test(rule, () => {
    const outcome = run(script)
    assert.deepEqual([outcome.results, stateOf(outcome)], [results, state])
  })
}

test('a partition without a committed offset begins at its first batch, whatever was declared before', () => {
  const progress = new PartitionProgress()
  progress.stored({ offset: 12, leaderEpoch: 9 }, { generation: progress.generation, isDeclared: true })
  assert.deepEqual([progress.doneOffset, progress.hasRest], [null, false])
  progress.begin(span(5, 9))
  assert.deepEqual(progress.uncommitted(), { offset: 5, leaderEpoch: -1 })
})

test('the offset passes a record that was finished under an earlier lease when it is claimed again', () => {
  const { progress } = run('begin 5 9, claim 5 6, finish 6, end, begin 5 9, claim 5, finish 5, claim 6')
  assert.equal(progress.doneOffset, 7)
})

test('a commit in doubt that was stored before the first batch is not repeated', () => {
  const progress = new PartitionProgress()
  progress.group.sending(0)
  progress.markInDoubt(0, progress)
  progress.learn({ offset: 0, leaderEpoch: 9 })
  progress.begin(span(0, 4))
  assert.equal(progress.uncommitted(), null)
})

test('a rewind takes back the uncommitted records once, and skips those that are committed before they come again', () => {
  const progress = new PartitionProgress()
  const span = (fromOffset: number) => ({ fromOffset, nextOffset: fromOffset + 2, leaderEpoch: 1 })
  progress.startAt({ offset: 4, leaderEpoch: 1 })
  for (const offset of [4, 6, 8]) {
    const lease = progress.begin(span(offset))!
    progress.processedBelow(lease, offset + 2)
    progress.end(lease, { isExhausted: true })
  }
  assert.equal(progress.rewind(), null, 'no transaction has aborted')
  progress.transactionAborted()
  assert.deepEqual(
    [progress.rewind(), progress.needsRewind, progress.isRewound, progress.hasRest],
    [4, false, true, false],
  )
  progress.transactionAborted()
  assert.equal(progress.rewind(), null, 'nothing was processed since')
  progress.stored({ offset: 9, leaderEpoch: 1 }, { generation: progress.generation, isDeclared: true })
  progress.drained({ offset: 4, leaderEpoch: 1 })
  assert.deepEqual([progress.begin(span(4)), progress.begin(span(6)), progress.doneOffset], [null, null, 9])
  assert.deepEqual([progress.begin(span(8))?.fromOffset, progress.isRewound], [9, false])
})

test('a dead letter is skipped after a rewind, but not after a seek, even one during its send', () => {
  const progress = new PartitionProgress()
  progress.startAt({ offset: 4, leaderEpoch: 1 })
  progress.transactionAborted()
  const lease = progress.begin({ fromOffset: 4, nextOffset: 8, leaderEpoch: 1 })!
  for (const offset of [4, 5]) progress.markDead(lease, offset)
  progress.stored({ offset: 5, leaderEpoch: 1 }, { generation: progress.generation, isDeclared: true })
  assert.deepEqual([...progress.deadOffsets], [5])
  progress.seek(0)
  progress.markDead(lease, 6)
  assert.deepEqual([...progress.deadOffsets], [])
})
