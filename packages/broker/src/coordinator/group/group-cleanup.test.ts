import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { CHECK_INTERVAL_MS, GroupMachineFixture, WEEK_MS } from './testing/group-machine-fixture.ts'
import { imageWith } from './testing/transcript.ts'

/** One check interval before the one-week offset retention period ends. */
const BEFORE_A_WEEK_MS = WEEK_MS - CHECK_INTERVAL_MS
/** The upper bound for the size of a tombstone batch, well below the maximum batch size. */
const PIECE_BYTES_MAX = 300_000

test('offsets of a group without members expire based on commit time, and the group is removed when its last offset expires', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.transcript.advance(BEFORE_A_WEEK_MS)
  fixture.commit({ partition: 1 })
  assert.deepEqual(fixture.fetch(), ['t-0=5', 't-1=5'])
  const first = fixture.written(() => fixture.transcript.advance(CHECK_INTERVAL_MS))
  assert.deepEqual(
    first.map(({ type, key, value }) => [type, key, value]),
    [['offsetCommit', { group: 'g', topic: 't', partition: 0 }, null]],
  )
  const rest = fixture.written(() => fixture.transcript.advance(WEEK_MS))
  assert.deepEqual(
    rest.map(({ type, value }) => [type, value]),
    [
      ['offsetCommit', null],
      ['groupMetadata', null],
    ],
  )
  assert.deepEqual([fixture.list(), fixture.machine.groups.size], [[], 0])
})

test('the retention time in an OffsetCommit request overrides the broker’s setting, even after a failover', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ retentionTimeMs: CHECK_INTERVAL_MS * 2, apiVersion: 4 })
  fixture.restart()
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), [])
})

test('an offset with unlimited retention never expires', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ retentionTimeMs: Number.MAX_SAFE_INTEGER, apiVersion: 4 })
  fixture.transcript.advance(WEEK_MS * 10)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
})

test('no offset expires while the subscription of a member cannot be parsed', () => {
  const fixture = new GroupMachineFixture()
  fixture.environment.changedSettings = { offsetsRetentionMs: 60_000 }
  const { memberId, generationId } = fixture.joined()
  fixture.sync(memberId, generationId!)
  const commit = { memberId, generation: generationId! }
  fixture.commit(commit)
  // Keep committing, so that the member's session does not expire before the next expiry check.
  for (let passedMs = 0; passedMs <= CHECK_INTERVAL_MS; passedMs += 5000) {
    assert.equal(fixture.commit({ ...commit, partition: 1 }), 'NONE')
    fixture.transcript.advance(5000)
  }
  assert.deepEqual(fixture.fetch(), ['t-0=5', 't-1=5'])
})

test('the retention period of a group’s offsets starts when the group becomes empty', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.joined()
  fixture.transcript.advance(WEEK_MS - CHECK_INTERVAL_MS)
  // The member's session expired after ten seconds.
  assert.deepEqual(fixture.list(), ['g classic Empty "consumer"'])
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS * 2)
  assert.deepEqual([fixture.fetch(), fixture.list()], [[], []])
})

test('an open transaction prevents its pending offsets and their group from expiring', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commitInTransaction(70)
  fixture.transcript.advance(WEEK_MS * 2)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.machine.markerAppended({ producerId: 70, outcome: 'abort', endOffset: 0 })
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual([fixture.fetch(), fixture.list()], [[], []])
})

test('offsets of subscribed topics are retained, and offsets of other topics expire', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.commit({ topic: 'u' })
  fixture.consumerHeartbeat()
  for (let passedMs = 0; passedMs < WEEK_MS + CHECK_INTERVAL_MS; passedMs += 40_000) {
    fixture.transcript.advance(40_000)
    fixture.consumerHeartbeat({ memberEpoch: 0 })
  }
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  assert.deepEqual(fixture.list(), ['g consumer Stable "consumer"'])
})

test('retries offset expiration in the next cleanup pass if appending the tombstones fails', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.transcript.advance(WEEK_MS - 1)
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  fixture.transcript.advance(1)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), [])
})

test('thousands of expired groups are removed in batches within the size limit', () => {
  const fixture = new GroupMachineFixture(imageWith({ t: 4 }))
  const groups = Array.from({ length: 1200 }, (_, i) => `${i}${'x'.repeat(300)}`)
  for (const group of groups) for (const partition of [0, 1]) fixture.commit({ group, partition })
  const pieces: number[] = []
  const run = fixture.transcript.run.bind(fixture.transcript)
  fixture.transcript.run = (step) => {
    pieces.push(step.records.reduce((bytes, { key }) => bytes + key.length, 0))
    return run(step)
  }
  fixture.transcript.advance(WEEK_MS)
  assert.deepEqual([fixture.machine.offsetCount, fixture.list()], [0, []])
  assert.ok(pieces.filter((bytes) => bytes > 0).length >= 3, 'In pieces')
  assert.ok(
    pieces.every((bytes) => bytes < PIECE_BYTES_MAX),
    'No batch is too large',
  )
})

test('an offset committed to a group that has been empty for a long time is retained for the full retention period', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ partition: 1 })
  fixture.joined()
  fixture.transcript.advance(BEFORE_A_WEEK_MS)
  // An operator resets the offsets, and the application restarts later.
  assert.equal(fixture.commit(), 'NONE')
  fixture.restart()
  fixture.transcript.advance(BEFORE_A_WEEK_MS)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS * 2)
  assert.deepEqual(fixture.fetch(), [])
})

test('an old committed offset does not expire while the only consumer of the group is restarting', () => {
  const fixture = new GroupMachineFixture()
  fixture.consumerHeartbeat()
  fixture.commit({ memberId: 'member', generation: 2 })
  for (let passedMs = 0; passedMs < WEEK_MS; passedMs += 40_000) {
    fixture.transcript.advance(40_000)
    fixture.consumerHeartbeat({ memberEpoch: 2 })
  }
  fixture.consumerHeartbeat({ memberEpoch: -1 })
  fixture.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.restart()
  fixture.transcript.advance(BEFORE_A_WEEK_MS - CHECK_INTERVAL_MS)
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
  fixture.transcript.advance(CHECK_INTERVAL_MS * 3)
  assert.deepEqual([fixture.fetch(), fixture.list()], [[], []])
})

test('no offset expires or is deleted while a new regular expression is unresolved', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit()
  fixture.transcript.advance(BEFORE_A_WEEK_MS)
  fixture.consumerHeartbeat({ subscribedTopicNames: null, subscribedTopicRegex: 't.*' })
  assert.equal(errorName(fixture.deleteOffsets([0]).topics[0]!.partitions[0]!.errorCode), 'GROUP_SUBSCRIBED_TO_TOPIC')
  for (let passedMs = 0; passedMs < CHECK_INTERVAL_MS; passedMs += 40_000) {
    fixture.transcript.advance(40_000)
    fixture.consumerHeartbeat({ memberEpoch: 1 })
  }
  assert.deepEqual(fixture.fetch(), ['t-0=5'])
})
