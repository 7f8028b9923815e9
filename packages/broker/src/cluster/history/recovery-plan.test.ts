import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  applyToHistory,
  brokerDataKey,
  encodeAcl,
  encodeBrokerData,
  encodeCluster,
  encodeController,
  encodePartitions,
  encodeSession,
  imageOf,
  NO_HISTORY,
  NO_LEADER,
  type PartitionImage,
  partitionsKey,
} from '@ottla/metadata'
import {
  brokerDocument,
  copyAfter,
  DOCUMENT_REVISION,
  HOLD,
  NO_COPY,
  ORDERS_ID,
  partition,
} from '../../testing/metadata-copies.ts'
import type { Copy } from './metadata-copy.ts'
import { isOfAbandonedHistory, mayHaveDiverged, outlookOf, planRecovery, recoveredDocuments } from './recovery-plan.ts'

const EPOCHS = 1_048_576

interface Given {
  readonly store?: Copy
  readonly reports?: { readonly [id: number]: Copy | string | null }
  readonly without?: readonly number[]
}

/** The reports arrive in descending order of their broker ids. */
function inputOf({ store = NO_COPY, reports = {}, without = [] }: Given) {
  const copies = Object.entries(reports).map(
    ([id, copy]) => [Number(id), typeof copy === 'string' ? copyAfter(copy) : copy] as const,
  )
  return { store, reports: new Map(copies.toReversed()), without }
}

const unreplicated = (commits: string) => copyAfter(commits, { partitions: [{ replicas: [3], isr: [3], leader: 3 }] })
const OVERWRITTEN = copyAfter('a a b b', { hold: { ...HOLD, isOverwritten: true } })

type Chosen = {
  sourceId: number | null
  revisionOffset: number
  timeline?: number
  awaited?: number[]
  stale?: number[]
}

const PLANS: [rule: string, given: Given, chosen: Chosen | null][] = [
  ['an empty store without reports has nothing to load', {}, null],
  ['brokers without copies have nothing to load', { reports: { 1: null } }, null],
  ['a store without a history is not loaded', { store: copyAfter('') }, null],
  ['a store that a recovery has partly overwritten is not loaded', { store: OVERWRITTEN }, null],
  [
    'the newest copy replaces a lost store',
    { reports: { 1: 'a a b', 2: 'a a b b b', 3: 'a a b b' } },
    { sourceId: 2, revisionOffset: 1_000_105 },
  ],
  [
    'the newest copy replaces a restored store, whose revisions are skipped too',
    { store: copyAfter('a a', { revision: 900, hold: HOLD }), reports: { 1: 'a', 2: 'a a b', 3: 'a a b c' } },
    { sourceId: 3, revisionOffset: 1_000_900 },
  ],
  [
    'the store is kept if no copy is ahead of it',
    { store: copyAfter('a a b b', { hold: HOLD }), reports: { 1: 'a a b b', 2: 'a a b', 3: null } },
    { sourceId: null, revisionOffset: 1_000_104 },
  ],
  [
    'the newest copy replaces a partly overwritten store, although it is not ahead',
    { store: OVERWRITTEN, reports: { 1: 'a a', 2: 'a a b', 3: 'a' } },
    { sourceId: 2, revisionOffset: 1_000_104 },
  ],
  [
    'a copy that is ahead of a partly overwritten store is preferred to one with a higher counter',
    { store: OVERWRITTEN, reports: { 1: 'a a c', 2: 'a a', 3: unreplicated('a a b b') } },
    { sourceId: 1, revisionOffset: 1_000_104, stale: [3] },
  ],
  [
    'of equal copies, that of the lowest broker id is loaded',
    { reports: { 1: 'a', 2: 'a b', 3: 'a b' } },
    { sourceId: 2, revisionOffset: 1_000_102 },
  ],
  [
    'a later timeline is newer than a higher counter',
    { reports: { 1: 'a b b b b', 2: 'a r1', 3: 'a' } },
    { sourceId: 2, timeline: 2, revisionOffset: 1_000_105 },
  ],
  [
    'a copy of an earlier timeline does not replace the store',
    { store: copyAfter('a r3'), reports: { 1: 'a b b', 2: null, 3: null } },
    { sourceId: null, timeline: 4, revisionOffset: 1_000_103 },
  ],
  [
    'each broker of the newest copy is awaited until it reports, even that it has no copy',
    { store: copyAfter('a'), reports: { 1: copyAfter('a a', { brokers: [10, 1, 3, 2, 9] }), 3: null } },
    { sourceId: 1, revisionOffset: 1_000_102, awaited: [2, 9, 10] },
  ],
  [
    'a reserved broker id is not awaited',
    { store: copyAfter('a', { others: { 'brokers/4': brokerDocument(4, { hasListener: false }) } }) },
    { sourceId: null, revisionOffset: 1_000_101, awaited: [1, 2, 3] },
  ],
  [
    'a broker that was given up is stale, and not awaited',
    { reports: { 1: 'a' }, without: [3, 2, 3] },
    { sourceId: 1, revisionOffset: 1_000_101, stale: [2, 3] },
  ],
  [
    'a copy that was given up is not loaded, but its timeline and revisions are skipped',
    { reports: { 1: 'a', 2: 'a', 3: 'a r1 r1' }, without: [3] },
    { sourceId: 1, timeline: 2, revisionOffset: 1_000_103, stale: [3] },
  ],
  [
    'an unregistered broker of another cluster can be given up',
    { reports: { 1: 'a', 7: copyAfter('x', { clusterId: 'theirs' }) }, without: [7] },
    { sourceId: 1, revisionOffset: 1_000_101, awaited: [2, 3], stale: [7] },
  ],
  [
    'a broker that ran on the restored store without a replicated partition is stale, however far it got',
    { store: copyAfter('a x x x'), reports: { 1: 'a b', 2: 'a', 3: unreplicated('a x x x') } },
    { sourceId: 1, revisionOffset: 1_000_104, stale: [3] },
  ],
  [
    'giving up one of two histories loads the other',
    { store: copyAfter('a x'), reports: { 1: 'a b b', 2: 'a b', 3: 'a x' }, without: [1, 2] },
    { sourceId: null, revisionOffset: 1_000_103, stale: [1, 2] },
  ],
]

for (const [rule, given, chosen] of PLANS) {
  test(rule, () => {
    const input = inputOf(given)
    if (chosen === null) return assert.equal(planRecovery(input), null)
    const source = chosen.sourceId === null ? input.store : input.reports.get(chosen.sourceId)!
    const defaults = { timeline: 1, awaited: [], stale: [], restored: [], isRollingBackup: false }
    assert.deepEqual(planRecovery(input), { ...defaults, ...chosen, source, image: imageOf(source.snapshot) })
  })
}

const REJECTED: [rule: string, given: Given, message: RegExp][] = [
  [
    'a copy of another cluster than the store’s is rejected',
    { store: copyAfter('a'), reports: { 1: copyAfter('x x', { clusterId: 'theirs' }) } },
    /different clusters .*\(ours, theirs\)/,
  ],
  [
    'copies of two clusters are rejected',
    { reports: { 1: 'a', 2: copyAfter('a', { clusterId: 'theirs' }) } },
    /different clusters .*\(ours, theirs\)/,
  ],
  ['an unknown broker cannot be given up', { reports: { 1: 'a' }, without: [2, 7] }, /without broker 7: it is not/],
  [
    'the operator chooses a side if a candidate of a replicated partition ran on the restored store',
    { store: copyAfter('a x'), reports: { 1: 'a b b', 2: 'a b', 3: 'a x', 4: unreplicated('a x'), 5: 'a' } },
    /broker 1, 2 and broker 3, 4 have served .* --without 1,2 or --without 3,4$/,
  ],
  [
    'the operator chooses a side if two histories are both ahead of the store',
    { store: copyAfter('a'), reports: { 1: 'a b b', 3: unreplicated('a x') } },
    /--without 1 or --without 3$/,
  ],
]

for (const [rule, given, message] of REJECTED)
  test(rule, () => assert.throws(() => planRecovery(inputOf(given)), { name: 'RecoveryError', message }))

const DIVERGED: [rule: string, partitions: Partial<PartitionImage>[], expected: boolean][] = [
  ['in the ISR of one of its partitions', [{ isr: [1] }, { replicas: [1, 3], isr: [1, 3] }], true],
  ['in the ELR', [{ isr: [1], elr: [3] }], true],
  ['in the last known ELR', [{ isr: [1], lastKnownElr: [3] }], true],
  ['as a replica that is no candidate', [{ isr: [1, 2] }], false],
  ['as the only replica', [{ replicas: [3], isr: [3], leader: 3 }], false],
]

for (const [rule, partitions, expected] of DIVERGED) {
  test(`a broker ${expected ? 'may' : 'cannot'} have diverged ${rule}`, () => {
    const others = {
      'topics/other': JSON.stringify({ v: 1, name: 'other', partitions: 1, configs: {} }),
      [partitionsKey('other', 0)]: JSON.stringify({ v: 1, partitions: [[[1, 2], [1, 2], 1, 0, 0]] }),
    }
    assert.equal(mayHaveDiverged(3, copyAfter('a', { partitions, others })), expected)
  })
}

const ABANDONED: [rule: string, copy: string, store: string, expected: boolean][] = [
  ['a copy of the current timeline', 'a r1', 'a r1 s1', false],
  ['a copy that the recovery has passed', 'a', 'a a b r1', false],
  ['a copy that continues the recovered one in its term', 'a b b b', 'a b b r1 r1 r1 s1', false],
  ['a copy that continues the recovered one in a later term', 'a b c', 'a b r1', false],
  ['a copy that continues the recovered one, two recoveries ago', 'a r1 r1', 'a r1 s2 t3', false],
  ['a copy that left the recovered history one commit before its end', 'a a x', 'a a a r1', true],
  ['a copy that lacks the last recovered term', 'a x x', 'a b r1', true],
  ['a copy that no recovery has ended', 'a x', 'a b', true],
  ['a copy from before the store’s oldest term', 'x', 'r1', true],
]

for (const [rule, copy, store, expected] of ABANDONED) {
  test(`${rule} is ${expected ? '' : 'not '}abandoned`, () =>
    assert.equal(isOfAbandonedHistory(copyAfter(copy).history, copyAfter(store).history), expected))
}

function recovered(copy: Copy, without: readonly number[] = []) {
  return recoveredDocuments(planRecovery(inputOf({ reports: { 1: copy }, without }))!, 'new')
}

type Fields = Partial<PartitionImage>

const RESTARTS: [rule: string, before: Fields, stale: number[], changed: Fields, commits?: string][] = [
  ['keeps its candidates', { isr: [2, 1], elr: [3] }, [], { isr: [2, 1], elr: [3] }],
  ['loses a stale member of its ISR', {}, [2], { isr: [1, 3] }],
  ['loses a stale member of its ELR', { isr: [1], elr: [2, 3] }, [2], { isr: [1], elr: [3] }],
  [
    'loses a stale member of its last known ELR',
    { isr: [1], lastKnownElr: [2, 3] },
    [3],
    { isr: [1], lastKnownElr: [2] },
  ],
  ['loses all stale members', { isr: [1], elr: [2], lastKnownElr: [3] }, [2, 3], { isr: [1] }],
  [
    'loses its whole ISR if the ELR has another candidate',
    { isr: [2], leader: 2, elr: [3] },
    [2],
    { isr: [], elr: [3] },
  ],
  ['keeps stale candidates if it has no others', { isr: [2], leader: 2, elr: [3] }, [2, 3], { isr: [2], elr: [3] }],
  ['keeps its reassignment', { isr: [1], addingReplicas: [3] }, [], { isr: [1], addingReplicas: [3] }],
  ['skips the epochs of all earlier timelines', {}, [], { leaderEpoch: 3 * EPOCHS }, 'a r2'],
  ['follows the last epoch of its timeline', { leaderEpoch: EPOCHS - 1 }, [], { leaderEpoch: EPOCHS }],
  ['exceeds an imported epoch', { leaderEpoch: 5 * EPOCHS }, [], { leaderEpoch: 6 * EPOCHS }],
  ['can use the last range of epochs', { leaderEpoch: 2047 * EPOCHS - 1 }, [], { leaderEpoch: 2047 * EPOCHS }],
]

for (const [rule, before, stale, changed, commits = 'a'] of RESTARTS) {
  test(`a recovered partition has no leader, and ${rule}`, () => {
    const key = partitionsKey(ORDERS_ID, 0)
    const { documents } = recovered(copyAfter(commits, { partitions: [before] }), stale)
    const expected = partition({ leader: NO_LEADER, leaderEpoch: EPOCHS, partitionEpoch: 8, ...changed })
    assert.equal(documents.get(key), encodePartitions([expected]))
  })
}

test('a recovery is rejected if a leader epoch would overflow', () => {
  const copy = copyAfter('a', { partitions: [{ leaderEpoch: 2047 * EPOCHS }] })
  assert.throws(() => recovered(copy), { name: 'RecoveryError', message: /epoch 2146435072 cannot be raised/ })
})

test('a recovery keeps all documents but the leased ones, and separates the cluster id and the history', () => {
  const others = {
    'unknown/document': encodeAcl(),
    controller: encodeController(1),
    'alive/1': encodeSession({ incarnation: 'of-1', stopping: false }),
    'reports/1': '{}',
  }
  const { documents, identity } = recovered(copyAfter('a a b', { brokers: [1], hold: HOLD, others }))
  const keys = ['brokers/1', partitionsKey(ORDERS_ID, 0), `topics/${ORDERS_ID}`, 'unknown/document']
  assert.deepEqual([[...documents.keys()], documents.get('unknown/document')], [keys, encodeAcl()])
  assert.deepEqual(identity[0], { key: 'cluster', value: encodeCluster('ours') })
  const changes = identity.map((put) => ({ ...put, revision: 9 }))
  const terms = [
    { id: 'a', timeline: 0, first: 1 },
    { id: 'b', timeline: 0, first: 3 },
    { id: 'new', timeline: 1, first: 4 },
  ]
  const history = { terms, counter: 4, revisionOffset: 1_000_103, markedSince: null, revision: 9, hold: null }
  assert.deepEqual(applyToHistory(NO_HISTORY, changes), history)
})

test('recovered brokers are fenced, and brokers and topics keep the revisions that identify them', () => {
  const { documents } = recovered(copyAfter('a', { brokers: [1], partitions: [{}, {}] }))
  const entries = Array.from(documents, ([key, value]) => ({ key, value, revision: 2_000_000 }))
  const { brokers, topicsById } = imageOf({ revision: 2_000_000, entries })
  const [{ fenced, epoch }, { createdRevision, partitions }] = [brokers.get(1)!, topicsById.get(ORDERS_ID)!]
  assert.deepEqual([fenced, epoch, createdRevision, partitions.length], [true, DOCUMENT_REVISION, DOCUMENT_REVISION, 2])
})

/** Broker 3 has the newest copy, in which every broker has this generation, and the epoch DOCUMENT_REVISION. */
const GENERATION = DOCUMENT_REVISION + 5
const [BACKUP, SNAPSHOT, CURRENT] = [DOCUMENT_REVISION - 1, DOCUMENT_REVISION, GENERATION]
const WITHOUT_3 = { isr: [1, 2] }

const OUTLOOKS: [rule: string, revisions: number[], partition: Partial<PartitionImage>, outlook: string][] = [
  ['all other disks are earlier backups', [BACKUP, BACKUP], WITHOUT_3, 'last-backup'],
  ['the last backup is in the ISR', [BACKUP, BACKUP], {}, 'resumes'],
  ['an in-sync replica has its current disk', [BACKUP, CURRENT], WITHOUT_3, 'resumes'],
  ['the last backup has no replica', [BACKUP, BACKUP], { replicas: [1, 2], isr: [1, 2] }, 'needs-decision'],
  ['only its in-sync replica was restored', [BACKUP, CURRENT], { isr: [1] }, 'needs-decision'],
  ['a disk has the last registration of its broker', [BACKUP, SNAPSHOT], WITHOUT_3, 'needs-decision'],
  ['it had no candidate before', [BACKUP, BACKUP], { isr: [], leader: NO_LEADER }, 'needs-decision'],
  ['its in-sync replica is given up', [BACKUP], { isr: [2], leader: 2 }, 'needs-decision'],
]

for (const [rule, revisions, fields, outlook] of OUTLOOKS) {
  test(`the outlook of a partition is "${outlook}" if ${rule}`, () => {
    const data = encodeBrokerData({ generation: GENERATION, directories: new Map(), missing: new Map() })
    const others = Object.fromEntries([1, 2, 3].map((id) => [brokerDataKey(id), data]))
    const older = Object.fromEntries(revisions.map((revision, i) => [i + 1, copyAfter('a', { revision })]))
    const reports = { ...older, 3: copyAfter('a a', { others, partitions: [fields] }) }
    const plan = planRecovery(inputOf({ reports, without: revisions.length === 1 ? [2] : [] }))!
    assert.equal(outlookOf(partition(fields), plan), outlook)
    const entries = Array.from(recoveredDocuments(plan, 'new').documents, ([key, value]) => ({
      key,
      value,
      revision: 1,
    }))
    const { damagedReplica } = imageOf({ revision: 1, entries }).topicsById.get(ORDERS_ID)!.partitions[0]!
    assert.equal(damagedReplica, outlook === 'last-backup' ? 3 : undefined)
  })
}
