import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { ZERO_UUID } from '@ottla/protocol'
import { decodeGroupRecord, type GroupRecordOf, groupRecord, groupTombstone } from './group-records.ts'
import { GroupOffsets } from './offsets-of-groups.ts'
import { topicIdOf } from './testing/transcript.ts'

const GROUPS = ['g', 'h']
const TOPIC_PARTITIONS = ['t', 'u'].flatMap((topic) => [0, 1].map((partition) => ({ topic, partition })))

type Offsets = GroupOffsets

/** A batch in the log. `at` selects the group, topic and partition. */
type Batch =
  | { readonly kind: 'commit' | 'delete' | 'transactional'; readonly at: number }
  | { readonly kind: 'end'; readonly outcome: 'commit' | 'abort' }

const batch: fc.Arbitrary<Batch> = fc.oneof(
  fc.record({ kind: fc.constantFrom('commit' as const, 'delete' as const, 'transactional' as const), at: fc.nat(7) }),
  fc.record({ kind: fc.constant('end' as const), outcome: fc.constantFrom('commit' as const, 'abort' as const) }),
)

function apply(offsets: Offsets, one: Batch, endOffset: number): void {
  if (one.kind === 'end') return offsets.endTransaction({ producerId: 7, outcome: one.outcome, endOffset })
  const key = { group: GROUPS[one.at % 2]!, ...TOPIC_PARTITIONS[one.at >> 1]! }
  const value = { offset: endOffset, leaderEpoch: -1, metadata: '', commitTimestamp: 1 }
  const record = one.kind === 'delete' ? groupTombstone('offsetCommit', key) : groupRecord('offsetCommit', key, value)
  const producerId = one.kind === 'transactional' ? 7 : -1
  const decoded = decodeGroupRecord(record) as GroupRecordOf<'offsetCommit'>
  offsets.apply(decoded, { timestampMs: 1, producerId, producerEpoch: 0, baseOffset: endOffset - 1, endOffset })
}

function fetchedOffsets(offsets: Offsets, groupId: string): unknown {
  const topics = ['t', 'u'].map((name) => ({ name, topicId: ZERO_UUID, partitionIndexes: [0, 1] }))
  const mode = { requireStable: false, reading: offsets.reading(groupId, false) }
  const all = offsets
    .fetchAll(groupId, topicIdOf, mode)
    .flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex, committedOffset }) => `${name}-${partitionIndex}=${committedOffset}`),
    )
  return [offsets.fetch(groupId, topics, mode), all.sort()]
}

test('OffsetFetch returns exactly the offsets that are in the log below the high watermark', async () => {
  await fc.assert(
    fc.property(fc.array(batch, { maxLength: 30 }), fc.array(fc.nat(3), { maxLength: 30 }), (batches, steps) => {
      const live = new GroupOffsets()
      const committed = new GroupOffsets()
      committed.uncommitted.committed(Number.MAX_SAFE_INTEGER)
      let highWatermark = 0
      for (const [index, each] of batches.entries()) {
        apply(live, each, index + 1)
        const next = Math.min(highWatermark + (steps[index] ?? 0), index + 1)
        while (highWatermark < next) apply(committed, batches[highWatermark]!, ++highWatermark)
        live.uncommitted.committed(highWatermark)
        for (const groupId of GROUPS) {
          const { requiredHighWatermark } = live.reading(groupId, false)
          if (requiredHighWatermark <= highWatermark)
            assert.deepEqual(fetchedOffsets(live, groupId), fetchedOffsets(committed, groupId))
        }
      }
    }),
    { numRuns: 300 },
  )
})
