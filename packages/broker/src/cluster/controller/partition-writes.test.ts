import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { encodePartitions, type PartitionImage, partitionsKey, UNCLEAN_ELECTION_KEY } from '@ottla/metadata'
import { type Cluster, clusterImage, partitionIn, TOPIC_ID } from '../../testing/plan-image.ts'
import { editPartitions, electionRules, PartitionChanges } from './partition-writes.ts'

const ORPHAN_ID = 'AAAAAAAAAAAAAAAAAAAAAg'
const THREE = clusterImage([{}, {}, {}])
const [P0, P1, P2] = [partitionIn(THREE, 0), partitionIn(THREE, 1), partitionIn(THREE, 2)]
/** The topic has two documents. A third lies beyond its last partition, and a fourth has no topic. */
const IMAGE = {
  ...THREE,
  partitionsDocuments: new Map([
    [
      TOPIC_ID,
      [
        { first: 0, revision: 15, partitions: [P0, P1] },
        { first: 2, revision: 16, partitions: [P2] },
        { first: 3, revision: 17, partitions: [{ ...P0, index: 3 }] },
      ],
    ],
    [ORPHAN_ID, [{ first: 0, revision: 18, partitions: [P0] }]],
  ]),
}
const bumped = (partition: PartitionImage) => ({ ...partition, partitionEpoch: partition.partitionEpoch + 1 })

function writeOf(revision: number, ...partitions: PartitionImage[]) {
  const key = partitionsKey(TOPIC_ID, partitions[0]!.index)
  return { ifRevision: [{ key, revision }], puts: [{ key, value: encodePartitions(partitions) }], deletes: [] }
}

test('each changed document of a topic is written on the condition of its revision', () => {
  assert.deepEqual(editPartitions(IMAGE, bumped), [writeOf(15, bumped(P0), bumped(P1)), writeOf(16, bumped(P2))])
  assert.deepEqual(
    editPartitions(IMAGE, (one) => (one === P1 ? bumped(one) : one)),
    [writeOf(15, P0, bumped(P1))],
  )
  assert.deepEqual(editPartitions(IMAGE, bumped, [ORPHAN_ID]), [])
})

test('the changes of one plan are cumulative', () => {
  const changes = new PartitionChanges(IMAGE)
  for (const index of [0, 1, 0]) changes.set(TOPIC_ID, bumped(changes.get(TOPIC_ID, index)!))
  assert.deepEqual(changes.sets(), [writeOf(15, bumped(bumped(P0)), bumped(P1))])
})

const EDITS: readonly [rule: string, Partial<PartitionImage>, violation: RegExp | null][] = [
  ['a change may keep the leader epoch', { isr: [1] }, null],
  ['a new leader has a new epoch', { leader: 2, leaderEpoch: 5 }, null],
  ['a replica may stay on a broker that is not registered', { replicas: [1, 2, 3, 4] }, null],
  ['a change must not keep the partition epoch', { partitionEpoch: 7 }, /must bump the partition epoch/],
  ['a new leader must not keep the leader epoch', { leader: 2 }, /higher leader epoch/],
  ['the leader epoch must not decrease', { leaderEpoch: 3 }, /higher leader epoch/],
  ['a replica is removed in a new leader epoch', { replicas: [1, 2], isr: [1, 2], leaderEpoch: 5 }, null],
  ['a replica must not be removed within a leader epoch', { replicas: [1, 2], isr: [1, 2] }, /Removing a replica/],
  ['the index must not change', { index: 1 }, /index/],
  ['a new replica must be on a registered broker', { replicas: [1, 2, 3, 9] }, /registered brokers/],
]
for (const [rule, fields, violation] of EDITS) {
  test(rule, () => {
    const edit = () =>
      editPartitions(clusterImage([{}], { brokers: [1, 2, 4] }), (one) => ({ ...bumped(one), ...fields }))
    if (violation === null) assert.equal(edit().length, 1)
    else assert.throws(edit, violation)
  })
}

const ELECTIONS: readonly [rule: string, Partial<PartitionImage>, fenced: number[], isMarked: boolean][] = [
  ['a member of the ISR', { isr: [2, 3] }, [3], false],
  ['a member of the ELR', { elr: [2, 3] }, [3], false],
  ['the longest of all logs', { lastKnownElr: [2, 3] }, [], false],
  ['a log in doubt while a replica is down', { lastKnownElr: [2, 3] }, [3], true],
  ['no candidate while the candidate is down', { elr: [3] }, [3], true],
  ['no candidate while the candidate runs without its disk', { elr: [3] }, [], true],
]
for (const [rule, fields, fenced, isMarked] of ELECTIONS) {
  test(`the election of ${rule} is ${isMarked ? '' : 'not '}marked as unclean`, () => {
    const image = clusterImage([{ leader: -1, isr: [], ...fields }], { fenced })
    const [set] = editPartitions(image, (one) => ({ ...bumped(one), leader: 2, isr: [2], leaderEpoch: 5 }))
    assert.equal(
      set!.puts.some(({ key }) => key === UNCLEAN_ELECTION_KEY),
      isMarked,
    )
  })
}

test('the election rules follow the topic’s settings, the sessions and the feature level', () => {
  const rulesIn = (cluster: Cluster) => {
    const image = clusterImage([{}], cluster)
    const { isEligible, hasSession, cannotWrite, isOnStoppingHost, ...rest } = electionRules(
      image,
      loadConfig({ overrides: {} }).config,
    )(image.topicsById.get(TOPIC_ID)!)
    assert.deepEqual([1, 2, 3].filter(cannotWrite), cluster.cannotWrite ?? [])
    assert.deepEqual([1, 2, 3].filter(isOnStoppingHost), cluster.stopping ?? [])
    return { eligible: [1, 2, 3].filter(isEligible), sessions: [1, 2, 3].filter(hasSession), ...rest }
  }
  const strict = { 'min.insync.replicas': '3', 'unclean.leader.election.enable': 'false', 'write.caching': 'true' }
  assert.deepEqual(rulesIn({ configs: strict, fenced: [1], stopping: [2], sessions: [1, 2], cannotWrite: [2] }), {
    eligible: [3],
    sessions: [1, 2],
    minInSyncReplicas: 3,
    allowsUnclean: false,
    cachesWrites: true,
    usesElr: true,
  })
  const lax = { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true', 'write.caching': 'false' }
  assert.deepEqual(rulesIn({ configs: lax, levels: { 'eligible.leader.replicas.version': 0 } }), {
    eligible: [1, 2, 3],
    sessions: [1, 2, 3],
    minInSyncReplicas: 1,
    allowsUnclean: true,
    cachesWrites: false,
    usesElr: false,
  })
})
