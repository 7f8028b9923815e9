import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { BackupDirectory } from './directory.ts'
import { SimulatedDisk } from './testing/simulated-backups.ts'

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
  await assert.rejects(directory.beginWriting(), /No locks/)
})
