import assert from 'node:assert/strict'
import { test } from 'node:test'
import { segmentName } from '@ottla/storage/remote'
import { awaitsRecords, missingObjects, orphanedObjects, type PartitionView, unfinishedWork } from './final-checks.ts'

const LEADER = { id: 1, logStartOffset: 0, logEndOffset: 25, highWatermark: 25, baseOffsets: [20] }
const FIRST = { name: 'first', startOffset: 0, endOffset: 10 }
const SECOND = { name: 'second', startOffset: 10, endOffset: 20 }
const AT_REST: PartitionView = {
  isDiskless: false,
  leader: LEADER,
  followers: [{ ...LEADER, id: 2 }],
  deletableTo: 0,
  segments: [FIRST, SECOND],
  pages: [],
  objects: ['first', 'manifest.ndjson', 'second'],
}

function kindOf(changes: Partial<PartitionView>): string | undefined {
  return unfinishedWork({ ...AT_REST, ...changes })?.split(':')[0]
}

test('reports each kind of unfinished background work', () => {
  assert.equal(kindOf({}), undefined)
  assert.equal(kindOf({ leader: { ...LEADER, highWatermark: 24 } }), 'stuck')
  assert.equal(kindOf({ segments: [FIRST] }), 'lost')
  assert.equal(kindOf({ segments: [FIRST], leader: { ...LEADER, baseOffsets: [10, 20] } }), 'not uploaded')
  assert.equal(kindOf({ isDiskless: true }), 'not merged')
  assert.equal(kindOf({ leader: { ...LEADER, logStartOffset: 10 } }), 'not deleted')
  assert.equal(kindOf({ followers: [{ ...LEADER, baseOffsets: [0, 10, 20] }] }), 'not deleted')
})

test('allows a follower’s log start offset to exceed the leader’s only if a record deletion was requested', () => {
  const followers = [{ ...LEADER, logStartOffset: 5 }]
  assert.equal(kindOf({ followers }), 'diverged')
  assert.equal(kindOf({ followers, deletableTo: 5 }), undefined)
})

test('reports objects that the manifest does not list', () => {
  assert.equal(orphanedObjects(AT_REST), null)
  assert.match(orphanedObjects({ ...AT_REST, segments: [FIRST] })!, /^orphaned: .* second$/)
})

test('more records are sent only for an unlisted segment that begins at or after the end of the manifest', () => {
  const awaits = (start: number, changes: Partial<PartitionView> = {}): boolean => {
    const sizes = { log: 1, offsetIndex: 0, timeIndex: 0, aborted: 0, producers: 0 }
    const range = { baseOffset: start, startOffset: start, endOffset: start + 2 }
    const entry = { ...range, sizes, epochs: [{ epoch: 0, startOffset: start }], maxTimestamp: 0, retentionTimeMs: 0 }
    const name = segmentName(entry, { leaderEpoch: 0, random: 'A'.repeat(22) })
    return awaitsRecords({ ...AT_REST, objects: [...AT_REST.objects, name], ...changes })
  }
  assert.deepEqual([awaitsRecords(AT_REST), awaits(19), awaits(20)], [false, false, true])
  assert.equal(awaits(20, { leader: { ...LEADER, highWatermark: 24 } }), false)
})

test('reports listed objects that do not exist, and gaps between the tiers', () => {
  const missing = (changes: Partial<PartitionView>, allowsGaps = false) => {
    return missingObjects({ ...AT_REST, ...changes }, { allowsGaps })
  }
  assert.deepEqual(missing({}), [])
  assert.deepEqual(missing({ objects: ['first'] }), ['lost: the manifest lists second, which does not exist'])
  assert.deepEqual(missing({ segments: [SECOND] }), ['lost: no tier has the offsets from 0 to 10'])
  assert.deepEqual(missing({ segments: [FIRST] }), ['lost: no tier has the offsets from 10 to 20'])
  assert.deepEqual(missing({ segments: [FIRST] }, true), [])
})
