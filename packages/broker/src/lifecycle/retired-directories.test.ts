import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError, MemoryDisk } from '@ottla/base/disk'
import { removeRetiredDirectories } from './retired-directories.ts'

const PATH = '/data/broker.1001'
const OWN = [
  ...['.lock', '.kafka_cleanshutdown', '.ottla_boot', '.ottla_clock', '.ottla_generation', '.ottla_logs'],
  '.ottla_uptime',
  ...['.ottla_metadata_0', '.ottla_metadata_1', 'meta.properties', 'recovery-point-offset-checkpoint'],
]

/** A name that ends in a slash is a directory. */
function diskWith(names: readonly string[]): MemoryDisk {
  const disk = new MemoryDisk()
  disk.makeDirectory(PATH)
  for (const name of names) {
    if (name.endsWith('/')) disk.makeDirectory(`${PATH}/${name.slice(0, -1)}`)
    else disk.replaceFile(`${PATH}/${name}`, Buffer.from('x'))
  }
  return disk
}

test('the directory of a retired broker is removed if it has only the files of that broker', async () => {
  const disk = diskWith(OWN)
  await removeRetiredDirectories([PATH], disk)
  assert.deepEqual(disk.list('/data'), [])
})

test('a directory that cannot be removed, such as a mount point, is reported', async () => {
  const disk = Object.assign(diskWith(OWN), { removeTree: () => Promise.reject(new DiskError('Busy', 'EBUSY')) })
  await assert.rejects(removeRetiredDirectories([PATH], disk), { code: 'EBUSY' })
})

for (const [what, name] of [
  ['a stray partition', 't-0.0123-stray/'],
  ['saved records', '.ottla_truncated/'],
  ['a damaged journal', '.ottla_journal_1.damaged'],
  ['a segment that an operator has saved', '00000000000000000000.log'],
  ['a renamed checkpoint', 'recovery-point-offset-checkpoint.old'],
  ['a copy that an operator has made', 'old.ottla_metadata_0'],
] as const) {
  test(`a retired broker keeps ${what}`, async () => {
    const disk = diskWith([...OWN, name])
    await removeRetiredDirectories([PATH], disk)
    assert.deepEqual(
      disk.list(PATH).map((entry) => entry.name),
      [name.replace('/', '')],
    )
  })
}
