import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { CHECK_INTERVAL_MS, GroupMachineHarness, WEEK_MS } from './testing/group-machine-fixture.ts'
import { imageWith } from './testing/transcript.ts'

/** The next look at what is old happens right after this. */
const BEFORE_A_WEEK_MS = WEEK_MS - CHECK_INTERVAL_MS
/** Well below what a batch may have. */
const PIECE_BYTES_MAX = 300_000

test('the offsets of a group without members expire by their commit time, and the last one removes the group', () => {
  const harness = new GroupMachineHarness()
  harness.commit()
  harness.transcript.advance(BEFORE_A_WEEK_MS)
  harness.commit({ partition: 1 })
  assert.deepEqual(harness.fetch(), ['t-0=5', 't-1=5'])
  const first = harness.written(() => harness.transcript.advance(CHECK_INTERVAL_MS))
  assert.deepEqual(
    first.map(({ type, key, value }) => [type, key, value]),
    [['offsetCommit', { group: 'g', topic: 't', partition: 0 }, null]],
  )
  const rest = harness.written(() => harness.transcript.advance(WEEK_MS))
  assert.deepEqual(
    rest.map(({ type, value }) => [type, value]),
    [
      ['offsetCommit', null],
      ['groupMetadata', null],
    ],
  )
  assert.deepEqual([harness.list(), harness.machine.groups.size], [[], 0])
})

test('the retention time of a commit overrides the broker’s, also after a fail-over', () => {
  const harness = new GroupMachineHarness()
  harness.commit({ retentionTimeMs: CHECK_INTERVAL_MS * 2, apiVersion: 4 })
  harness.restart()
  harness.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(harness.fetch(), ['t-0=5'])
  harness.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(harness.fetch(), [])
})

test('an endless retention time never expires', () => {
  const harness = new GroupMachineHarness()
  harness.commit({ retentionTimeMs: Number.MAX_SAFE_INTEGER, apiVersion: 4 })
  harness.transcript.advance(WEEK_MS * 10)
  assert.deepEqual(harness.fetch(), ['t-0=5'])
})

test('no offset expires while the subscriptions of a member cannot be read', () => {
  const harness = new GroupMachineHarness()
  harness.environment.changedSettings = { offsetsRetentionMs: 60_000 }
  const { memberId, generationId } = harness.joined()
  harness.sync(memberId, generationId!)
  const commit = { memberId, generation: generationId! }
  harness.commit(commit)
  // Commits keep the member alive, past the next look at what is old.
  for (let passedMs = 0; passedMs <= CHECK_INTERVAL_MS; passedMs += 5000) {
    assert.equal(harness.commit({ ...commit, partition: 1 }), 'NONE')
    harness.transcript.advance(5000)
  }
  assert.deepEqual(harness.fetch(), ['t-0=5', 't-1=5'])
})

test('the offsets of a group expire by the time at which it became empty', () => {
  const harness = new GroupMachineHarness()
  harness.commit()
  harness.joined()
  harness.transcript.advance(WEEK_MS - CHECK_INTERVAL_MS)
  // Its silent member was dropped after ten seconds.
  assert.deepEqual(harness.list(), ['g classic Empty "consumer"'])
  assert.deepEqual(harness.fetch(), ['t-0=5'])
  harness.transcript.advance(CHECK_INTERVAL_MS * 2)
  assert.deepEqual([harness.fetch(), harness.list()], [[], []])
})

test('an open transaction keeps its offsets and their group', () => {
  const harness = new GroupMachineHarness()
  harness.commit()
  harness.commitInTransaction(70)
  harness.transcript.advance(WEEK_MS * 2)
  assert.deepEqual(harness.fetch(), ['t-0=5'])
  harness.machine.markerAppended({ producerId: 70, outcome: 'abort', endOffset: 0 })
  harness.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual([harness.fetch(), harness.list()], [[], []])
})

test('offsets of subscribed topics stay; the others expire', () => {
  const harness = new GroupMachineHarness()
  harness.commit()
  harness.commit({ topic: 'u' })
  harness.consumerHeartbeat()
  for (let passedMs = 0; passedMs < WEEK_MS + CHECK_INTERVAL_MS; passedMs += 40_000) {
    harness.transcript.advance(40_000)
    harness.consumerHeartbeat({ memberEpoch: 0 })
  }
  assert.deepEqual(harness.fetch(), ['t-0=5'])
  assert.deepEqual(harness.list(), ['g consumer Stable "consumer"'])
})

test('refused tombstones are written again in the next pass', () => {
  const harness = new GroupMachineHarness()
  harness.commit()
  harness.transcript.advance(WEEK_MS - 1)
  harness.transcript.refuseNext('COORDINATOR_NOT_AVAILABLE')
  harness.transcript.advance(1)
  assert.deepEqual(harness.fetch(), ['t-0=5'])
  harness.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(harness.fetch(), [])
})

test('thousands of expired groups are removed in batches of allowed size', () => {
  const harness = new GroupMachineHarness(imageWith({ t: 4 }))
  const groups = Array.from({ length: 1200 }, (_, i) => `${i}${'x'.repeat(300)}`)
  for (const group of groups) for (const partition of [0, 1]) harness.commit({ group, partition })
  const pieces: number[] = []
  const run = harness.transcript.run.bind(harness.transcript)
  harness.transcript.run = (step) => {
    pieces.push(step.records.reduce((bytes, { key }) => bytes + key.length, 0))
    return run(step)
  }
  harness.transcript.advance(WEEK_MS)
  assert.deepEqual([harness.machine.offsetCount, harness.list()], [0, []])
  assert.ok(pieces.filter((bytes) => bytes > 0).length >= 3, 'In pieces')
  assert.ok(
    pieces.every((bytes) => bytes < PIECE_BYTES_MAX),
    'None is too large',
  )
})

test('what is committed for a group that has long been empty is kept as long as any commit', () => {
  const harness = new GroupMachineHarness()
  harness.commit({ partition: 1 })
  harness.joined()
  harness.transcript.advance(BEFORE_A_WEEK_MS)
  // An operator resets the offsets, and the application starts again later.
  assert.equal(harness.commit(), 'NONE')
  harness.restart()
  harness.transcript.advance(BEFORE_A_WEEK_MS)
  assert.deepEqual(harness.fetch(), ['t-0=5'])
  harness.transcript.advance(CHECK_INTERVAL_MS * 2)
  assert.deepEqual(harness.fetch(), [])
})

test('the old offset of a quiet partition outlives a restart of the only consumer', () => {
  const harness = new GroupMachineHarness()
  harness.consumerHeartbeat()
  harness.commit({ memberId: 'member', generation: 2 })
  for (let passedMs = 0; passedMs < WEEK_MS; passedMs += 40_000) {
    harness.transcript.advance(40_000)
    harness.consumerHeartbeat({ memberEpoch: 2 })
  }
  harness.consumerHeartbeat({ memberEpoch: -1 })
  harness.transcript.advance(CHECK_INTERVAL_MS)
  assert.deepEqual(harness.fetch(), ['t-0=5'])
  harness.restart()
  harness.transcript.advance(BEFORE_A_WEEK_MS - CHECK_INTERVAL_MS)
  assert.deepEqual(harness.fetch(), ['t-0=5'])
  harness.transcript.advance(CHECK_INTERVAL_MS * 3)
  assert.deepEqual([harness.fetch(), harness.list()], [[], []])
})

test('no offset expires or is deleted while the topics of a new pattern are not known yet', () => {
  const harness = new GroupMachineHarness()
  harness.commit()
  harness.transcript.advance(BEFORE_A_WEEK_MS)
  harness.consumerHeartbeat({ subscribedTopicNames: null, subscribedTopicRegex: 't.*' })
  assert.equal(errorName(harness.deleteOffsets([0]).topics[0]!.partitions[0]!.errorCode), 'GROUP_SUBSCRIBED_TO_TOPIC')
  for (let passedMs = 0; passedMs < CHECK_INTERVAL_MS; passedMs += 40_000) {
    harness.transcript.advance(40_000)
    harness.consumerHeartbeat({ memberEpoch: 1 })
  }
  assert.deepEqual(harness.fetch(), ['t-0=5'])
})
