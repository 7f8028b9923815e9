import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeMarker, type MetadataImage, nameKey, partitionsKey, tombstoneKey, topicKey } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { clusterImage, TOPIC_ID } from '../../testing/plan-image.ts'
import { QuotaExceededError } from '../commands/mutation-quota.ts'
import { protectionError } from './deletion-protection.ts'
import { SET_OPERATIONS_MAX } from './plan.ts'
import { planDeleteTopic, planDeleteTopics, planRemoveGarbage, TOMBSTONES_MAX } from './topic-deletion-plans.ts'

const OTHER_ID = 'AAAAAAAAAAAAAAAAAAAAAg'
const HEAD = {
  ifRevision: [{ key: topicKey(TOPIC_ID), revision: 1 }],
  puts: [{ key: tombstoneKey(TOPIC_ID), value: encodeMarker() }],
  deletes: [topicKey(TOPIC_ID), nameKey('t')],
}

/** The topic `t` has two partitions. The documents are given by their first index, and their revision is 100 higher. */
function withDocuments(firsts: { readonly [topicId: string]: readonly number[] }): MetadataImage {
  const documentOf = (first: number) => ({ first, revision: 100 + first, partitions: [] })
  const partitionsDocuments = new Map(Object.entries(firsts).map(([id, own]) => [id, own.map(documentOf)]))
  return { ...clusterImage([{}, {}]), partitionsDocuments }
}

const DOCUMENTS_MAX = SET_OPERATIONS_MAX - HEAD.puts.length - HEAD.deletes.length
const DELETIONS: readonly [rule: string, documents: number, commits: 1 | 2][] = [
  ['a topic without documents is deleted', 0, 1],
  ['a topic is deleted in one commit with as many documents as fit', DOCUMENTS_MAX, 1],
  ['a larger topic is deleted before its documents', DOCUMENTS_MAX + 1, 2],
]
for (const [rule, count, commits] of DELETIONS) {
  test(rule, () => {
    const firsts = Array.from({ length: count }, (_, i) => i)
    const deletes = firsts.map((first) => partitionsKey(TOPIC_ID, first))
    const sets =
      commits === 1
        ? [{ ...HEAD, deletes: [...HEAD.deletes, ...deletes] }]
        : [HEAD, { ifRevision: [], puts: [], deletes }]
    const image = withDocuments({ [OTHER_ID]: [0], ...(count > 0 && { [TOPIC_ID]: firsts }) })
    assert.deepEqual(planDeleteTopic(image, TOPIC_ID), { sets, success: null })
  })
}

test('an unknown or protected topic is neither deleted nor charged, and a client over its quota deletes nothing', () => {
  const charged: number[] = []
  const bill = { pauseMs: 700, take: (partitions: number) => charged.push(partitions) < 0 }
  const guarded = clusterImage([{}], { configs: { 'deletion.protection': 'true' } })
  assert.deepEqual(
    planDeleteTopic(guarded, OTHER_ID, bill),
    new ProtocolError('UNKNOWN_TOPIC_ID', 'This server does not host this topic ID.'),
  )
  assert.deepEqual(planDeleteTopic(guarded, TOPIC_ID, bill), protectionError('delete "t"'))
  assert.deepEqual(planDeleteTopic(withDocuments({}), TOPIC_ID, bill), new QuotaExceededError(700))
  assert.deepEqual(charged, [2])
})

for (const [excess, removed] of [
  [99, 0],
  [100, 100],
] as const) {
  test(`with ${excess} tombstones above the limit, a deletion removes the oldest ${removed}`, () => {
    const revisions = Array.from({ length: TOMBSTONES_MAX + excess }, (_, i) => i).reverse()
    const tombstones = new Map(revisions.map((revision) => [`${revision}`, { revision }]))
    const [unknown, plan] = planDeleteTopics({ ...withDocuments({}), tombstones }, [OTHER_ID, TOPIC_ID])
    assert.ok(unknown instanceof ProtocolError && !(plan instanceof ProtocolError))
    assert.deepEqual(
      plan!.sets.flatMap(({ deletes }) => deletes),
      [...Array.from({ length: removed }, (_, i) => tombstoneKey(`${i}`)), ...HEAD.deletes],
    )
  })
}

const GARBAGE: readonly [
  rule: string,
  documents: { [topicId: string]: number[] },
  removed: [topicId: string, first: number][],
][] = [
  ['the documents of a topic’s partitions are no garbage', { [TOPIC_ID]: [0, 1] }, []],
  [
    'documents beyond the last partition are garbage',
    { [TOPIC_ID]: [0, 2, 3] },
    [
      [TOPIC_ID, 2],
      [TOPIC_ID, 3],
    ],
  ],
  [
    'all documents without a topic are garbage',
    { [TOPIC_ID]: [0], [OTHER_ID]: [0, 1] },
    [
      [OTHER_ID, 0],
      [OTHER_ID, 1],
    ],
  ],
]
for (const [rule, documents, removed] of GARBAGE) {
  test(rule, () => {
    const ifRevision = removed.map(([id, first]) => ({ key: partitionsKey(id, first), revision: 100 + first }))
    const expected = removed.length === 0 ? [] : [{ ifRevision, puts: [], deletes: ifRevision.map(({ key }) => key) }]
    assert.deepEqual(planRemoveGarbage(withDocuments(documents)), expected)
  })
}
