import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { test } from 'node:test'
import { DiskError, NodeDisk } from '@ottla/base/disk'
import { TempDirectory } from '../../../tests/support/temp-directory.ts'
import { chooseBackup } from './destination.ts'
import { BackupDirectory } from './directory.ts'
import type { Backup } from './manifest.ts'
import { SimulatedDisk } from './testing/simulated-backups.ts'
import { writeBackup } from './testing/written-backups.ts'

const [FIRST, SECOND, THIRD] = ['2027-01-01T00-00-00Z', '2037-01-01T00-00-59Z', '2037-01-01T00-01-00Z'] as const

function directoryWith(...names: string[]): BackupDirectory & { readonly disk: SimulatedDisk } {
  const disk = new SimulatedDisk()
  for (const name of ['', ...names]) disk.makeDirectory(`/backups/${name}`)
  return Object.assign(new BackupDirectory(disk, '/backups'), { disk })
}

const namesIn = ({ disk, path }: BackupDirectory) => disk.list(path).map(({ name }) => name)

test('an id is the time of its run, or the next second after the newest id', () => {
  const nowMs = Date.parse('2027-01-02T03:04:05.678Z')
  assert.deepEqual(
    [[], [FIRST], [FIRST, SECOND]].map((ids) => directoryWith(...ids).nextId(nowMs)),
    ['2027-01-02T03-04-05Z', '2027-01-02T03-04-05Z', THIRD],
  )
})

test('a warning names the first backup that is more than ten minutes ahead of the clock', () => {
  const warningAt = (time: string) => directoryWith(FIRST, SECOND, THIRD).clockWarning(Date.parse(time))
  assert.match(warningAt('2027-01-02T00:00Z')!, new RegExp(`time is 2027-01-02T00-00-00Z, .* move ${SECOND} and`))
  assert.match(warningAt('2036-12-31T23:50:59Z')!, new RegExp(`move ${THIRD} and`))
  assert.equal(warningAt('2036-12-31T23:51:00Z'), null)
})

test('without locks, a backup can be read, and a run names the cause', async () => {
  const directory = directoryWith(FIRST)
  directory.disk.lockDirectory = () => {
    throw new DiskError('No locks', 'ENOLCK')
  }
  await directory.beginReading(FIRST, 'reader')[Symbol.asyncDispose]()
  assert.deepEqual(namesIn(directory), [FIRST])
  await assert.rejects(directory.beginWriting(0), /No locks/)
})

test('only directories with the name of a backup are listed', () => {
  const directory = directoryWith(FIRST, `${SECOND}.old`, `old-${SECOND}`, 'lost+found', '.incomplete')
  directory.disk.replaceFile(`/backups/${THIRD}`, Buffer.alloc(0))
  assert.deepEqual(directory.ids(), [FIRST])
})

test('a backup takes the name of its directory, and an unreadable manifest is not called missing', async () => {
  const directory = directoryWith(FIRST)
  const { id } = await writeBackup(directory)
  directory.disk.rename(directory.pathOf(id), directory.pathOf(SECOND))
  assert.equal((directory.read(SECOND) as Backup).id, SECOND)
  assert.match(`${directory.read(FIRST)}`, /manifest.json is missing$/)
  directory.disk.failNext({ operation: 'read', code: 'EIO' })
  assert.equal((directory.read(SECOND) as DiskError).code, 'EIO')
  directory.disk.replaceFile(`/backups/${FIRST}/manifest.json`, Buffer.from('x'))
  assert.match(`${directory.read(FIRST)}`, /manifest.json is damaged: it is not JSON$/)
})

test('a run removes what a killed one has left, and releases the lock however it ends', async () => {
  const directory = directoryWith('.incomplete/a-0', '.removed/a-0')
  const { disk, incompletePath } = directory
  disk.failNext({ operation: 'remove', code: 'EIO' })
  await assert.rejects(directory.beginWriting(0), { code: 'EIO' })
  const writing = await directory.beginWriting(0)
  assert.deepEqual([namesIn(directory), disk.list(incompletePath)], [['.incomplete', '.lock'], []])
  await assert.rejects(directory.beginWriting(0), /Another "ottla backup create" is writing/)
  disk.failNext({ operation: 'remove', code: 'EIO' })
  await writing[Symbol.asyncDispose]()
  await (await directory.beginWriting(0))[Symbol.asyncDispose]()
  assert.deepEqual(namesIn(directory), ['.lock'])
})

const PARTIAL = { groupDamage: ['Some groups'] }
const EMPTY = { records: { a: 0, _schemas: 1 } }

/** The backups from the oldest to the newest, the count to keep, the indexes of those that stay, and the number of warnings. */
for (const [name, backups, keep, kept, warnings] of [
  ['keeps the newest backups', [{}, {}, {}, {}], 2, '2 3', 0],
  ['keeps all of as many backups', [{}, {}], 2, '0 1', 0],
  ['removes a backup with a topic that was deleted', [{}, { records: { a: 1 } }], 1, '1', 0],
  ['counts no backup without records', [{}, EMPTY], 1, '0 1', 1],
  ['counts a backup with an empty topic', [{}, { records: { a: 0, b: 1 } }], 1, '1', 0],
  ['replaces an empty backup by another', [EMPTY, EMPTY], 1, '1', 0],
  ['counts no backup that leaves out a topic', [{}, { selection: { exclude: ['b'] } }], 1, '0 1', 1],
  ['counts no backup of another cluster', [{ clusterId: 'other' }, {}], 1, '0 1', 1],
  ['counts no partial backup', [{}, {}, PARTIAL, PARTIAL], 1, '1 2 3', 0],
  ['removes a partial backup', [PARTIAL, {}], 1, '1', 0],
] as const) {
  test(`--keep ${name}`, async () => {
    const directory = directoryWith()
    const ids = await Array.fromAsync(backups, async (fields) => (await writeBackup(directory, fields)).id)
    const { removed, spared } = await directory.prune(keep)
    const left = kept.split(' ').map((index) => ids[Number(index)])
    assert.deepEqual([namesIn(directory), spared.length], [['.lock', ...left], warnings])
    assert.deepEqual(
      removed,
      ids.filter((id) => !left.includes(id)),
    )
  })
}

test('--keep warns of a directory without a manifest only if there is something to remove', async () => {
  const directory = directoryWith(FIRST)
  await writeBackup(directory)
  assert.deepEqual((await directory.prune(2)).spared, [])
  assert.match((await directory.prune(1)).spared.join('\n'), /^--keep does not remove .* is missing.*$/)
})

test('a reader protects only its backup, until it ends or dies', async () => {
  const directory = directoryWith()
  const [first, second, third, newest] = await Array.fromAsync('1234', async () => (await writeBackup(directory)).id)
  const reading = directory.beginReading(first!, 'a')
  directory.beginReading(second!, 'a')
  directory.beginReading(second!, 'b')
  assert.throws(() => directory.beginReading(first!, 'a'), /already running/)
  const { removed, spared } = await directory.prune(1)
  assert.deepEqual([removed, spared.length], [[third], 2])
  await reading[Symbol.asyncDispose]()
  assert.ok(!namesIn(directory).join().includes(`.reading-${first}`))
  await directory.beginReading(first!, 'a')[Symbol.asyncDispose]()
  assert.deepEqual((await directory.prune(1)).removed, [first])
  directory.disk.killProcess()
  await directory.prune(1)
  assert.deepEqual(namesIn(directory), ['.lock', newest])
})

test('a backup on a read-only file system can be read, even beside the lock of a dead reader', async () => {
  const directory = directoryWith(FIRST, `.reading-${FIRST}-a`)
  directory.disk.readOnly = true
  for (const reader of 'ab')
    await assert.doesNotReject(async () => directory.beginReading(FIRST, reader)[Symbol.asyncDispose]())
})

test('the chosen backup is the named one, or the newest that has the topics', async () => {
  const directory = directoryWith()
  assert.throws(() => chooseBackup(directory, {}), { code: 'ENOENT', message: '/backups has no backups' })
  const old = (await writeBackup(directory, { records: { _schemas: 1, a: 1, b: 1 } })).id
  const newest = (await writeBackup(directory, { records: { a: 1, c: 1 } })).id
  const choose = (options: Parameters<typeof chooseBackup>[1]) => {
    const { id, topics } = chooseBackup(directory, options)
    return [id, ...topics.map(({ name }) => name)]
  }
  assert.deepEqual(choose({}), [newest, 'a', 'c'])
  assert.deepEqual(choose({ topic: ['b'] }), [old, 'b'])
  assert.deepEqual(choose({ topic: ['a'], backup: old, withSchemas: true }), [old, '_schemas', 'a'])
  assert.throws(() => choose({ backup: FIRST }), new RegExp(`has no backup ${FIRST}: see`))
  assert.throws(() => choose({ topic: ['b', 'c'] }), /No backup in \/backups has the topic b: see/)
  assert.throws(() => choose({ topic: ['c'], backup: old }), new RegExp(`The backup ${old} lacks the topic c: see`))
  directory.disk.remove(`${directory.pathOf(newest)}/manifest.json`)
  assert.throws(() => choose({ topic: ['b'] }), {
    message: /is missing. Choose another backup/,
    cause: directory.read(newest),
  })
})

test('only the owner can open the lock, so that no other user can block the backups', {
  skip: process.platform === 'win32',
}, async () => {
  using temporary = new TempDirectory('locked')
  await using _writing = await new BackupDirectory(new NodeDisk(), temporary.path).beginWriting(0)
  assert.equal(statSync(temporary.of('.lock')).mode & 0o777, 0o600)
})

test("--keep fails if it cannot remove a dead reader's lock", async () => {
  const directory = directoryWith()
  const [first] = await Array.fromAsync('12', async () => (await writeBackup(directory)).id)
  directory.disk.makeDirectory(`/backups/.reading-${first}-a`)
  directory.disk.failNext({ operation: 'remove', code: 'EIO' })
  await assert.rejects(directory.prune(1), { code: 'EIO' })
  assert.equal(directory.ids().length, 2)
})
