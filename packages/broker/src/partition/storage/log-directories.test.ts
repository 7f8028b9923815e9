import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { DiskError, MemoryDisk, SyncQueue } from '@ottla/base/disk'
import { LogDirectory, LogDirectoryError, type Run, stoppedEpochOf } from './log-directories.ts'

const PATH = '/srv/ottla/data'
const MARKER = `${PATH}/.kafka_cleanshutdown`
const META = `${PATH}/meta.properties`
const OWNER = { clusterId: 'cluster-of-the-first-22', nodeId: 7 }

function crashableDisk(seed: number | string = 1): MemoryDisk {
  return new MemoryDisk({ random: seededRandom(seed) })
}

function open(disk: MemoryDisk, path = PATH): LogDirectory {
  return LogDirectory.open(disk, path, { random: seededRandom(path), syncs: new SyncQueue(disk) })
}

function owner(changes: Partial<typeof OWNER> = {}) {
  return { ...OWNER, ...changes }
}

test('rejects a log directory that another broker has locked, until that broker stops', () => {
  const disk = crashableDisk()
  const first = open(disk)
  assert.throws(() => open(disk), {
    name: 'LogDirectoryError',
    message: /"\/srv\/ottla\/data": it is in use by another broker.*--data/,
  })
  first[Symbol.dispose]()
  open(disk)[Symbol.dispose]()
})

test('detects whether the file system is case-insensitive', () => {
  class CaselessDisk extends MemoryDisk {
    override exists(path: string): boolean {
      return super.exists(path.toLowerCase())
    }
  }
  const disks = [crashableDisk(), new CaselessDisk({ random: seededRandom(1) })]
  assert.deepEqual(
    disks.map((disk) => open(disk).ignoresCase),
    [false, true],
  )
})

test('releases the lock if the log directory cannot be read', () => {
  const disk = crashableDisk()
  open(disk)[Symbol.dispose]()
  disk.replaceFile(`${PATH}/recovery-point-offset-checkpoint`, Buffer.from('garbage'))
  disk.failNext({ operation: 'read', path: `${PATH}/recovery-point-offset-checkpoint`, code: 'EIO' })
  assert.throws(() => open(disk), { name: 'DiskError' })
  open(disk)[Symbol.dispose]()
})

test('meta.properties is written once, in Kafka’s format, and checked at each start', () => {
  const disk = crashableDisk()
  const directory = open(disk)
  directory.identify(owner())
  const text = disk.readFile(META).toString()
  assert.match(text, /^version=1\ncluster\.id=cluster-of-the-first-22\nnode\.id=7\ndirectory\.id=[\w-]{22}\n$/)
  directory.identify(OWNER)
  assert.equal(disk.readFile(META).toString(), text, 'the directory keeps its id')
  assert.throws(() => directory.identify(owner({ clusterId: 'another' })), {
    name: 'LogDirectoryError',
    message: /it belongs to cluster cluster-of-the-first-22, but this broker belongs to another/,
  })
  assert.throws(() => directory.identify(owner({ nodeId: 8 })), {
    name: 'LogDirectoryError',
    message: /it belongs to node 7; set node\.id=7/,
  })
})

test('can validate a log directory’s owner before meta.properties or the cluster exists', () => {
  const disk = crashableDisk()
  const directory = open(disk)
  directory.checkOwner(owner({ clusterId: '' }))
  assert.equal(disk.exists(META), false)
  directory.identify(OWNER)
  directory.checkOwner(OWNER)
  assert.throws(() => directory.checkOwner(owner({ clusterId: '' })), /the metadata store has no cluster yet/)
})

test('reads the node id from broker.id in a directory written by an older Kafka version', () => {
  const disk = crashableDisk()
  const directory = open(disk)
  const lines = (id: number) => Buffer.from(`#Tue\nversion=0\ncluster.id=${OWNER.clusterId}\nbroker.id=${id}\n`)
  disk.replaceFile(META, lines(7))
  directory.identify(owner())
  disk.replaceFile(META, lines(8))
  assert.throws(() => directory.identify(owner()), LogDirectoryError)
})

test('a new data directory and its parent directories survive a power failure', () => {
  for (let seed = 0; seed < 50; seed++) {
    const disk = crashableDisk(seed)
    open(disk).identify(owner())
    disk.crash()
    assert.ok(disk.exists(META), `seed ${seed}`)
  }
})

test('a clean shutdown writes a marker with the broker epoch, and the next start removes it', () => {
  const disk = crashableDisk()
  const first = open(disk)
  assert.equal(first.wasCleanlyStopped, false)
  first.beginUse()
  first.endUse(42)
  first[Symbol.dispose]()
  assert.equal(disk.readFile(MARKER).toString(), '{"version":0,"brokerEpoch":42}')
  const second = open(disk)
  assert.equal(second.wasCleanlyStopped, true)
  second.beginUse()
  assert.equal(disk.exists(MARKER), false)
  assert.equal(second.wasCleanlyStopped, true, 'the flag describes the shutdown before this start')
})

/**
 * Runs a broker once after a clean shutdown, and returns how far it progressed before the machine crashed at the given
 * disk operation.
 */
function liveUntil(disk: MemoryDisk, operation: number): { working: boolean; ending: boolean } {
  const reached = { working: false, ending: false }
  disk.crashAtOperation(disk.operations + operation)
  try {
    const directory = open(disk)
    directory.identify(owner())
    directory.beginUse()
    reached.working = true
    disk.open(`${PATH}/log`, { create: true }).write(Buffer.alloc(100), 0)
    reached.ending = true
    directory.endUse(2)
    disk.open(`${PATH}/last`, { create: true })
  } catch (error) {
    assert.equal((error as Error).name, 'CrashError')
  }
  return reached
}

test('after a crash at any point, the clean shutdown marker exists only if no log was in use', () => {
  const seen = new Set<string>()
  for (let operation = 1; operation <= 12; operation++) {
    for (let seed = 0; seed < 20; seed++) {
      const disk = crashableDisk(`${operation} ${seed}`)
      const first = open(disk)
      first.identify(owner())
      first.beginUse()
      first.endUse(1)
      first[Symbol.dispose]()
      const { working, ending } = liveUntil(disk, operation)
      disk.crash()
      const next = open(disk)
      seen.add(`${working} ${ending} ${next.wasCleanlyStopped}`)
      if (working && !ending) assert.equal(next.wasCleanlyStopped, false, `operation ${operation}, seed ${seed}`)
    }
  }
  for (const needed of ['false false true', 'false false false', 'true false false', 'true true true']) {
    assert.ok(seen.has(needed), `a crash that leaves "${needed}"`)
  }
})

test('two concurrent probes of a directory do not interfere with each other', async () => {
  const disk = new MemoryDisk()
  const directory = open(disk)
  disk.holdSyncs()
  const probes = [directory.probe(), directory.probe()]
  disk.releaseSyncs()
  await Promise.all(probes)
  await directory.probe()
  assert.deepEqual(
    disk.list(PATH).filter(({ name }) => name.includes('probe')),
    [],
  )
})

test('a probe fails if its file cannot be removed', async () => {
  const disk = new MemoryDisk()
  const directory = open(disk)
  disk.removeTree = () => Promise.reject(new DiskError('Cannot remove the file', 'EROFS'))
  await assert.rejects(directory.probe(), { code: 'EROFS' })
})

test('reports a directory’s disk space as unknown if it cannot be measured', () => {
  const disk = new MemoryDisk({ capacityBytes: 1000 })
  const directory = open(disk)
  assert.deepEqual(directory.space(), { totalBytes: 1000, usableBytes: 1000 })
  disk.failNext({ operation: 'stat', path: PATH, code: 'EIO' })
  assert.deepEqual(directory.space(), { totalBytes: -1, usableBytes: -1 })
})

test('returns the broker epoch of a clean shutdown only if all used directories record the same epoch', () => {
  const disk = crashableDisk()
  const stopped = (epochs: { readonly [path: string]: number | 'none' | 'empty' | 'new' }): number | null => {
    const directories = Object.entries(epochs).map(([path, epoch]) => {
      const before = open(disk, path)
      if (epoch !== 'new') before.identify(OWNER)
      before.beginUse()
      if (typeof epoch === 'number') before.endUse(epoch)
      if (epoch === 'empty') disk.replaceFile(`${path}/.kafka_cleanshutdown`, Buffer.alloc(0))
      before[Symbol.dispose]()
      return open(disk, path)
    })
    const epoch = stoppedEpochOf(directories)
    for (const directory of directories) directory[Symbol.dispose]()
    return epoch
  }
  assert.equal(stopped({ '/a': 7 }), 7)
  assert.equal(stopped({ '/a': 7, '/b': 7, '/new': 'new' }), 7)
  assert.equal(stopped({ '/a': 7, '/b': 8 }), null)
  assert.equal(stopped({ '/a': 7, '/b': 'none' }), null)
  assert.equal(stopped({ '/a': 'empty' }), null)
  assert.equal(stopped({ '/c': 'new' }), null)
})

test('assumes no data loss after the process was killed, unless the machine has rebooted', () => {
  const disk = crashableDisk()
  const startRun = (run: Run): LogDirectory => {
    const directory = open(disk)
    directory.identify(owner())
    directory.beginUse(run)
    return directory
  }
  const epochAfterBoot = (bootId: string | null): number | null => {
    const directory = open(disk)
    const epoch = stoppedEpochOf([directory], bootId)
    directory[Symbol.dispose]()
    return epoch
  }
  startRun({ bootId: 'first', brokerEpoch: 7 })[Symbol.dispose]()
  assert.deepEqual([epochAfterBoot('first'), epochAfterBoot('second'), epochAfterBoot(null)], [7, null, null])
  disk.crash()
  assert.equal(epochAfterBoot('second'), null)
  const stopping = startRun({ bootId: 'second', brokerEpoch: 9 })
  stopping.endUse(9)
  stopping[Symbol.dispose]()
  assert.deepEqual([epochAfterBoot('second'), epochAfterBoot('third')], [9, 9], 'a clean shutdown survives a reboot')
})

test('the data generation survives a power failure, and an interrupted write preserves the previous generation', async () => {
  for (let operation = 1; operation <= 8; operation++) {
    const disk = crashableDisk(operation)
    const first = open(disk)
    assert.equal(first.generation, 0)
    await first.noteGeneration(7)
    disk.crashAtOperation(disk.operations + operation)
    const isNoted = await first.noteGeneration(12).then(
      () => true,
      () => false,
    )
    disk.crash()
    const { generation } = open(disk)
    assert.ok(isNoted ? generation === 12 : [7, 12].includes(generation), `operation ${operation}: ${generation}`)
  }
})

test('a broker can start on a full disk, but assumes possible data loss at the following restart', () => {
  const disk = crashableDisk()
  const before = open(disk)
  before.identify(owner())
  before[Symbol.dispose]()
  disk.capacityBytes = 0
  const directory = open(disk)
  directory.beginUse({ bootId: 'first', brokerEpoch: 7 })
  assert.equal(directory.intactBrokerEpoch('first'), null)
  directory[Symbol.dispose]()
})
