/** Tests the fsyncs that the model reaches only by chance, or not at all. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { NodeDisk } from '@ottla/base/disk'
import { TempDirectory } from '../../../tests/support/temp-directory.ts'
import { BackupDirectory } from './directory.ts'
import type { Backup } from './manifest.ts'
import { SimulatedDisk } from './testing/simulated-backups.ts'
import { writeBackup } from './testing/written-backups.ts'
import { Verifier } from './verification.ts'

const { signal } = new AbortController()

test('after a power failure at any step of a run, a backup is listed, and each listed one is intact', async () => {
  for (let step = 1, hasEnded = false; !hasEnded; step++) {
    for (let seed = 0; seed < 6; seed++) {
      const disk = new SimulatedDisk(seededRandom(100 * step + seed))
      const directory = new BackupDirectory(disk, '/new/backups')
      await writeBackup(directory)
      assert.equal(new BackupDirectory(disk.afterWorstCrash(), directory.path).ids().length, 1)
      hasEnded = true
      disk.crashAtOperation(disk.operations + step, () => {
        hasEnded = false
      })
      const run = writeBackup(directory).then(() => directory.prune(1))
      await run.catch((error) => assert.ok(!hasEnded, error))
      disk.crash()
      const backups = directory.ids().map((id) => directory.read(id) as Backup)
      assert.ok(backups.length > 0 && !backups.some((backup) => backup instanceof Error), `Step ${step}`)
      for (const backup of backups) assert.deepEqual(await new Verifier(directory, { signal }).problemsOf(backup), [])
    }
  }
})

test('on a real disk, each file and directory of a backup is fsynced', {
  skip: process.platform === 'win32',
}, async (t) => {
  using temporary = new TempDirectory('fsyncs')
  const synced = new Set<number>()
  for (const name of ['fsync', 'fdatasync', 'fsyncSync', 'fdatasyncSync'] as const) {
    const original = fs[name] as (...values: unknown[]) => void
    t.mock.method(fs, name, (descriptor: number, ...rest: unknown[]) => {
      synced.add(fs.fstatSync(descriptor).ino)
      original(descriptor, ...rest)
    })
  }
  await writeBackup(new BackupDirectory(new NodeDisk(), temporary.of('new/backups')))
  const names = ['.', ...fs.globSync('**', { cwd: temporary.path })]
  assert.ok(names.some((name) => name.endsWith('.log')))
  assert.deepEqual(
    names.filter((name) => !synced.has(fs.statSync(join(temporary.path, name)).ino)),
    [],
  )
})
