import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk, SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { StoreBroken, StoreRolledBack } from '@ottla/metadata'
import { readHistory } from '../cluster/history/hold.ts'
import { type Copy, findCopy, HistoryBroken, MetadataCopy } from '../cluster/history/metadata-copy.ts'
import { LogDirectory } from '../partition/storage/log-directories.ts'
import { copyAfter, documentsAfter, HOLD } from '../testing/metadata-copies.ts'
import { type Documents, ScriptedStore } from '../testing/scripted-store.ts'
import { checkHistory } from './check-history.ts'

const PATHS = ['/new', '/used']

interface Given {
  readonly store?: Documents
  readonly isExternal?: boolean
  /** The copy in the second directory. */
  readonly own?: Copy
  /** Whether the second directory belongs to broker 2 of the cluster `ours`. Default: true. */
  readonly isUsed?: boolean
  /** The store that a standalone broker has left. */
  readonly embedded?: Documents
  /** The directory of `embedded`. Default: the first. */
  readonly embeddedIn?: string
  readonly nodeId?: number
}

async function storeWith(documents: Documents): Promise<ScriptedStore> {
  const store = new ScriptedStore()
  await store.write(documents)
  return store
}

async function broker(given: Given) {
  const { store: documents = {}, isExternal = true, own, isUsed = true, embedded, embeddedIn = '/new', nodeId } = given
  const [disk, timers, random] = [new MemoryDisk(), new FakeTime({ isAlone: true }), seededRandom('history')]
  const openEmbeddedStore = async (path: string) => (embedded && path === embeddedIn ? await storeWith(embedded) : null)
  const ports = { disk, timers, random, logger: new MemoryLogger(), openEmbeddedStore }
  for (const path of PATHS) disk.makeDirectory(path)
  if (embedded) disk.replaceFile(`${embeddedIn}/metadata.sqlite`, Buffer.alloc(0))
  if (isUsed) disk.replaceFile('/used/meta.properties', Buffer.from('version=1\ncluster.id=ours\nnode.id=2\n'))
  if (own) {
    await using copy = new MetadataCopy({ ...ports, directories: ['/used'], found: null, history: own.history })
    await copy.replace(own.snapshot)
  }
  const directories = PATHS.map((path) => LogDirectory.open(disk, path, { random, syncs: new SyncQueue(disk) }))
  const store = Object.assign(await storeWith(documents), { isExternal })
  const lifetime = { parts: new AsyncDisposableStack(), restartsAfter: (_: unknown) => false }
  const options = { directories, nodeId: nodeId ?? null, external: ETCD, ports, lifetime }
  const check = () => timers.until(checkHistory(store, options), { withinMs: 1_000 })
  return { store, disk, timers, lifetime, check, logger: ports.logger }
}

const FAILURES = {
  broken: new HistoryBroken(),
  rolledBack: new StoreRolledBack(),
  unusable: new StoreBroken(),
  bug: new TypeError(),
}
const OF_STORE = ['broken', 'rolledBack', 'unusable']

/** The reason of the hold, the counter of the copy that the broker reports, and its id. */
type Holding = [reason: string, counter: number | null, brokerId: number | null]
type Outcome = { held: Holding | null; keepsCopy: boolean; restartsAfter: string[] }

const STARTS: Outcome = { held: null, keepsCopy: true, restartsAfter: OF_STORE }
const STANDALONE: Outcome = { held: null, keepsCopy: false, restartsAfter: [] }
const NO_POSITION: Outcome = { ...STARTS, restartsAfter: ['broken'] }
const holds = (...held: Holding): Outcome => ({ held, keepsCopy: false, restartsAfter: OF_STORE })
const ETCD = { product: 'etcd', unit: 'prefix', place: 'the etcd prefix "/otla"' } as const
const OLDER = 'the metadata in etcd is older than the disk of broker 2'
const MISSING = 'the metadata in etcd is missing or older than the disk of broker 2'
const between = (own: string, store: string): Given => ({ own: copyAfter(own), store: documentsAfter(store) })
const NO_CANDIDATE = copyAfter('a x', { partitions: [{ isr: [1, 3] }] })

const OUTCOMES: [rule: string, Given, Outcome][] = [
  ['a new broker starts on an empty store', { isUsed: false }, NO_POSITION],
  ['a new broker without an id joins a cluster', { isUsed: false, store: documentsAfter('a') }, STARTS],
  ['a broker without a copy starts below level 5', { store: documentsAfter('') }, NO_POSITION],
  ['a broker starts at its own position', between('a b', 'a b'), STARTS],
  ['a broker starts on a store that has advanced', between('a', 'a a b'), STARTS],
  ['a broker starts on a recovery that has only cut its history short', between('a b b', 'a b r1'), STARTS],
  [
    'a broker of an abandoned history starts if it was no candidate',
    { ...between('a', 'a b r1'), own: NO_CANDIDATE },
    STARTS,
  ],
  ['a store that lacks the last commit is put on hold', between('a b b', 'a b'), holds(OLDER, 3, 2)],
  ['a store with another history is put on hold', between('a b', 'a x x'), holds(OLDER, 2, 2)],
  ['a lost store is put on hold', { own: copyAfter('a b') }, holds(MISSING, 2, 2)],
  [
    'a hold stops a broker that is not ahead',
    { own: copyAfter('a'), store: documentsAfter('a a', { hold: HOLD }) },
    holds(HOLD.reason, 1, 2),
  ],
  [
    'a hold stops a new broker',
    { isUsed: false, store: documentsAfter('a', { hold: HOLD }) },
    holds(HOLD.reason, null, null),
  ],
  [
    'a new broker is held under its configured id',
    { isUsed: false, nodeId: 7, store: documentsAfter('a', { hold: HOLD }) },
    holds(HOLD.reason, null, 7),
  ],
  [
    'a standalone broker offers its metadata to an empty store',
    { embedded: documentsAfter('a a a') },
    holds(MISSING, 3, 2),
  ],
  [
    'a standalone broker offers its metadata from any directory',
    { embedded: documentsAfter('a a a'), embeddedIn: '/used' },
    holds(MISSING, 3, 2),
  ],
  [
    'a copy takes precedence over an embedded store',
    { own: copyAfter('a'), embedded: documentsAfter('a a a') },
    holds(MISSING, 1, 2),
  ],
  [
    'an embedded store is ignored if the store has a cluster',
    { store: documentsAfter('a'), embedded: documentsAfter('a a a') },
    STARTS,
  ],
  [
    'an embedded store is ignored in a directory without an owner',
    { isUsed: false, embedded: documentsAfter('a') },
    NO_POSITION,
  ],
  [
    'an embedded store in a directory without an owner does not keep a broker from joining',
    { isUsed: false, embedded: documentsAfter('a'), store: documentsAfter('x', { clusterId: 'theirs' }) },
    STARTS,
  ],
  ['without a cluster or a copy, the owner is left to a later step of the startup', { nodeId: 7 }, NO_POSITION],
  ['an empty embedded store is ignored', { embedded: {} }, NO_POSITION],
  ['a broker with neither a copy nor an embedded store places no hold', {}, NO_POSITION],
  ['a standalone broker without a copy starts', { isExternal: false, store: documentsAfter('a') }, STANDALONE],
  [
    'a standalone broker starts if its store contains its copy',
    { ...between('a', 'a a'), isExternal: false },
    STANDALONE,
  ],
]

for (const [rule, given, outcome] of OUTCOMES) {
  test(rule, async () => {
    const { store, timers, lifetime, check } = await broker(given)
    const { store: used, copy, held } = await check()
    const actual = {
      held: held && [held.hold.reason, held.own?.history.counter ?? null, held.brokerId],
      keepsCopy: copy !== null,
      restartsAfter: Object.entries(FAILURES).flatMap(([name, error]) => (lifetime.restartsAfter(error) ? [name] : [])),
    }
    assert.deepEqual(actual, outcome)
    assert.deepEqual(
      [(await readHistory(store)).hold, used === store, timers.monotonicMs()],
      [held?.hold ?? null, true, 0],
    )
  })
}

const THEIRS = documentsAfter('x', { clusterId: 'theirs' })

const REJECTED: [rule: string, Given, message: RegExp][] = [
  ['a broker of another cluster', { own: copyAfter('a'), store: THEIRS }, /belongs to cluster ours, but .* theirs/],
  ['a broker of another cluster without a copy', { store: THEIRS }, /belongs to cluster ours, but .* theirs/],
  [
    'a standalone broker whose prefix a new broker has taken',
    { embedded: documentsAfter('a'), store: THEIRS },
    /prefix "\/otla" already has cluster theirs\. A new broker .* start this broker first/,
  ],
  [
    'a broker that was once standalone, on the prefix of another cluster',
    { own: copyAfter('a a'), embedded: documentsAfter('a'), store: THEIRS },
    /prefix "\/otla" has cluster theirs\. Check metadata\.store/,
  ],
  ['a broker with the wrong id on a lost store', { own: copyAfter('a'), nodeId: 7 }, /belongs to node 2/],
  ['a candidate of an abandoned history', between('a x', 'a b r1'), /"\/new".* has given up/],
  ['a standalone broker below level 5', { embedded: documentsAfter('') }, /once without metadata.store/],
  ['a broker that has left etcd', { ...between('a a', 'a'), isExternal: false }, /"\/new" without etcd/],
]

for (const [rule, given, message] of REJECTED) {
  test(`${rule} is rejected, and places no hold`, async () => {
    const { store, check } = await broker(given)
    await assert.rejects(check(), { name: 'LogDirectoryError', message })
    assert.deepEqual(store.commits, [])
  })
}

test('a hold says whether the store is empty, because the URL may then have a typo', async () => {
  const isEmpty = async (given: Given) => (await (await broker(given)).check()).held!.isStoreEmpty
  assert.deepEqual([await isEmpty({ own: copyAfter('a') }), await isEmpty(between('a a', 'a'))], [true, false])
})

test('a hold is retried with a backoff until the store has it', async () => {
  const { store, timers, check } = await broker(between('a a', 'a'))
  store.beforeCommit = async (index) => (index < 2 ? { type: 'unknown' } : undefined)
  assert.deepEqual([(await check()).held!.hold.reason, store.commits.length, timers.monotonicMs()], [OLDER, 3, 500])
})

test('after a recovery, a broker sees shifted revisions, and continues the files of its copy', async () => {
  const { disk, check } = await broker({
    own: copyAfter('a'),
    store: documentsAfter('a r1', { revisionOffset: 5_000 }),
  })
  const { store, copy } = await check()
  await copy!.replace(await store.read(''))
  const { sequence, snapshot } = findCopy(disk, { directories: PATHS, clusterId: 'ours' })!
  assert.deepEqual([sequence, snapshot.revision], [2, 5_001])
})

test('a new broker warns if its prefix contains another cluster', async () => {
  const warnings = async (store: Documents) => {
    const { check, logger } = await broker({ store, isUsed: false })
    await check()
    return logger.lines.map(({ message }) => message.split('.')[0])
  }
  assert.deepEqual(await warnings(documentsAfter('a')), [])
  assert.deepEqual(await warnings({ 'prod/cluster': '', 'prod/brokers/1': '' }), [
    'Clusters are nested: the etcd prefix "/otla" contains the prefix "prod/" of another cluster',
  ])
})
