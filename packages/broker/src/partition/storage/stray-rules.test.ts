import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type MetadataImage, NO_HISTORY, type PartitionImage } from '@ottla/metadata'
import { clusterImage, TOPIC_ID } from '../../testing/plan-image.ts'
import { formerReplicaOf, isObsolete, reasonOf, type StrayReason, strayName } from './stray-rules.ts'

const UNIQUE = 'a'.repeat(32)
const OTHER_ID = 'AAAAAAAAAAAAAAAAAAAAAg'
const TOMBSTONES = new Map([TOPIC_ID, OTHER_ID].map((id) => [id, { revision: 3 }]))
const markedSince = (revision: number | null) => ({ history: { ...NO_HISTORY, markedSince: revision } })
const RECOVERED = { history: { ...NO_HISTORY, markedSince: 0, revisionOffset: 70 } }

interface Case {
  readonly name?: string
  readonly topicId?: string | null
  readonly index?: number
  readonly lineage?: number | null
  readonly partition?: Partial<PartitionImage>
  readonly fenced?: number[]
  readonly image?: Partial<MetadataImage>
}

const CASES: readonly [rule: string, Case, StrayReason][] = [
  ['a tombstone proves a deletion', { topicId: OTHER_ID, image: { tombstones: TOMBSTONES } }, 'deleted'],
  ['a tombstone needs no lineage', { topicId: OTHER_ID, lineage: null, image: { tombstones: TOMBSTONES } }, 'deleted'],
  ['an attached topic overrides its tombstone', { lineage: 1, image: { tombstones: TOMBSTONES } }, 'other-lineage'],
  ['the absence of the topic proves nothing', { topicId: OTHER_ID }, 'unknown-partition'],
  ['the absence of the partition proves nothing', { index: 1 }, 'unknown-partition'],
  ['replicas in sync prove a move', {}, 'moved'],
  ['a replica is out of sync', { partition: { isr: [1, 2] } }, 'awaiting-replicas'],
  ['a replica in the ISR is down', { fenced: [3] }, 'awaiting-replicas'],
  ['the partition has no leader', { partition: { leader: -1 } }, 'awaiting-replicas'],
  ['a copy of another lineage may be needed', { lineage: 1, partition: { leader: -1 } }, 'awaiting-replicas'],
  ['an older copy may be needed', { name: `t-0.${UNIQUE}-stray`, partition: { leader: -1 } }, 'awaiting-replicas'],
  ['the metadata was recovered since', { image: RECOVERED }, 'other-lineage'],
  ['the metadata was recovered before', { lineage: 70, image: RECOVERED }, 'moved'],
  [
    'an election was unclean since',
    { lineage: 70, image: { ...RECOVERED, uncleanElectionRevision: 71 } },
    'other-lineage',
  ],
  ['the controller marks no unclean elections', { image: markedSince(null) }, 'other-lineage'],
  ['a controller has marked none since', { image: markedSince(40) }, 'other-lineage'],
  ['a controller had marked none before', { lineage: 40, image: markedSince(40) }, 'moved'],
  ['the lineage was and is unknown', { lineage: null, image: markedSince(null) }, 'other-lineage'],
  ['the lineage was unknown at the time', { lineage: null }, 'other-lineage'],
  ['an earlier release has left it', { name: `t-0.${UNIQUE}-stray` }, 'unknown-origin'],
  ['it has no topic id', { topicId: null }, 'unknown-origin'],
]
for (const [rule, given, reason] of CASES) {
  test(`${rule}: ${reason}`, () => {
    const { index = 0, lineage = 0, topicId = TOPIC_ID, fenced = [] } = given
    const image = { ...clusterImage([given.partition ?? {}], { fenced }), ...markedSince(0) }
    const name = given.name ?? strayName('t', { index, lineage }, UNIQUE)
    assert.equal(reasonOf({ name, topicId }, { ...image, ...given.image }), reason)
    assert.equal(isObsolete(reason), ['deleted', 'moved'].includes(reason))
  })
}

test('the name of a stray keeps the partition and the lineage of the longest topic name', () => {
  const former = { index: 1234, lineage: 2_000_345 }
  const name = strayName('t-1'.repeat(83), former, UNIQUE)
  assert.deepEqual([name.length, formerReplicaOf(name)], [255, former])
})
