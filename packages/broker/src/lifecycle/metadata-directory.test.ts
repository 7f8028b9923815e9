import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { CLUSTER_KEY, encodeCluster } from '@ottla/metadata'
import { type MemoryContent, MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { Broker } from '../broker.ts'
import { findMetadataDirectory } from './metadata-directory.ts'

/** A machine whose stores leave a file in their directory, as SQLite does. */
function machine() {
  const [time, disk, random] = [new FakeTime(), new MemoryDisk(), seededRandom('directories')]
  const contents = new Map<string, MemoryContent>()
  const openStore = async (path: string) => {
    disk.makeDirectory(path)
    disk.replaceFile(`${path}/metadata.sqlite`, Buffer.alloc(0))
    if (!contents.has(path)) contents.set(path, memoryContent())
    return new MemoryStore({ content: contents.get(path)! })
  }
  const network = new MemoryNetwork({ timers: time }).join('broker')
  const stores = { openStore, openEmbeddedStore: openStore }
  const ports = { clock: time, timers: time, random, disk, network, logger: new MemoryLogger(), ...stores }
  /** Starts and stops a broker, and returns its cluster id. */
  const run = async (dataDirectory: string, settings: { [name: string]: string } = {}) => {
    const broker = await time.until(Broker.start({ storage: 'memory', dataDirectory, settings, ports }))
    await time.until(broker[Symbol.asyncDispose]())
    return /cluster\.id=(.*)/.exec(disk.readFile(`${dataDirectory.split(',')[0]}/meta.properties`).toString())![1]
  }
  return { ports, contents, run }
}

type Stores = { readonly [path: string]: [clusterId: string | null, revision: number] }

const CHOICES: [rule: string, Stores, outcome: string | RegExp][] = [
  ['a new store goes into the first directory', {}, '/a'],
  ['the only store is used, wherever it is', { '/c': ['x', 5] }, '/c'],
  ['a store without a cluster is skipped', { '/a': [null, 9], '/b': ['x', 5] }, '/b'],
  ['among stores without a cluster, the first is used', { '/b': [null, 1], '/c': [null, 2] }, '/b'],
  ['an outdated copy in a later directory is ignored', { '/a': ['x', 6], '/b': ['x', 5] }, '/a'],
  ['of two equal copies, the first is used', { '/b': ['x', 5], '/c': ['x', 5] }, '/b'],
  ['a newer copy in a later directory stops the start', { '/a': ['x', 5], '/c': ['x', 6] }, /"\/c" has more .* "\/a"/],
  ['the revisions of different clusters are not compared', { '/a': ['x', 5], '/b': ['y', 6] }, '/a'],
]

for (const [rule, stores, outcome] of CHOICES) {
  test(rule, async () => {
    const { ports, contents } = machine()
    for (const [path, [clusterId, revision]] of Object.entries(stores)) {
      await using store = await ports.openStore(path)
      const puts = clusterId === null ? [] : [{ key: CLUSTER_KEY, value: encodeCluster(clusterId) }]
      await store.commit({ ifRevision: [], puts, deletes: [] })
      contents.get(path)!.revision = revision
    }
    const finding = findMetadataDirectory(['/a', '/b', '/c'], ports)
    if (typeof outcome === 'string') assert.equal(await finding, outcome)
    else await assert.rejects(finding, { name: 'LogDirectoryError', message: outcome })
  })
}

test('a standalone broker keeps its cluster in any order of log.dirs, even after a start without its store', async () => {
  const { run } = machine()
  const clusterId = await run('/slow')
  assert.equal(await run('/fast,/slow'), clusterId)
  await assert.rejects(run('/fast'), /no directory in log\.dirs has that cluster's metadata\.sqlite\. Mount/)
  assert.deepEqual([await run('/fast,/slow'), await run('/slow,/fast')], [clusterId, clusterId])
})

test('the directories of two clusters are rejected with both names', async () => {
  const { run } = machine()
  const ids = [await run('/a'), await run('/b')]
  await assert.rejects(run('/a,/b'), new RegExp(`a" belongs to cluster ${ids[0]}, .*b" .* ${ids[1]}\\. .* log\\.dirs`))
})

test('a directory that Kafka has formatted is rejected with that reason, and not as a loss of the metadata', async () => {
  const { run, ports } = machine()
  const lines = ['#', '#Tue Oct 06 17:22:00 UTC 2026', 'cluster.id=MkU3OEVBNTcwNTJENDM2Qg', 'node.id=1', 'version=1']
  ports.disk.makeDirectory('/a')
  ports.disk.replaceFile('/a/meta.properties', Buffer.from(lines.join('\n')))
  await assert.rejects(run('/a'), /Apache Kafka has formatted it\. .* start it on an empty directory/)
  await assert.rejects(run('/new,/a'), /"\/a": Apache Kafka has formatted it/)
  assert.deepEqual(ports.disk.list('/a'), [{ name: 'meta.properties', isDirectory: false }])
  assert.equal(ports.disk.exists('/new'), false)
})

test('a broker without a copy of the metadata suspects a typo if its etcd prefix is empty', async () => {
  const { run, contents } = machine()
  await run('/a')
  contents.clear()
  await assert.rejects(
    run('/a', { 'metadata.store': 'etcd://etcd/otla' }),
    /the etcd prefix "\/otla" has no cluster\. Check metadata\.store for a typo/,
  )
})
