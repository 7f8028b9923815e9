import assert from 'node:assert/strict'
import { linkSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import { NodeDisk } from '@ottla/base/disk'
import { TempDirectory } from '../../../tests/support/temp-directory.ts'
import { BackupDirectory } from './directory.ts'
import { type Backup, bytesOf, segmentPath } from './manifest.ts'
import { SimulatedDisk } from './testing/simulated-backups.ts'
import { writeBackup } from './testing/written-backups.ts'
import { checkFiles, Verifier } from './verification.ts'

const { signal } = new AbortController()
const fileOf = (directory: BackupDirectory, { id }: Backup, topic: string) =>
  `${directory.pathOf(id)}/${segmentPath(`${topic}-0`, 0)}`

async function start(records: Record<string, number>) {
  const disk = new SimulatedDisk()
  const directory = new BackupDirectory(disk, '/backups')
  const backup = await writeBackup(directory, { records })
  const problems = async (options = {}) =>
    (await new Verifier(directory, { signal, ...options }).problemsOf(backup)).map((text) =>
      text.replace(/.*(\w)-0.*log"?/, '$1'),
    )
  return { disk, directory, backup, problems, pathOf: (topic: string) => fileOf(directory, backup, topic) }
}

test('each missing, shortened, changed or unreadable file is named, and a quick check reads none', async () => {
  const { disk, pathOf, problems } = await start({ a: 1, b: 1, c: 1, d: 1, e: 1 })
  disk.remove(pathOf('a'))
  disk.replaceFile(pathOf('b'), Buffer.alloc(3))
  disk.replaceFile(pathOf('c'), disk.readFile(pathOf('c')).fill(1, 7, 8))
  const quick = ['a is missing', 'b is damaged: it has 3 bytes instead of 70']
  assert.deepEqual(await problems({ isQuick: true }), quick)
  disk.failNext({ operation: 'read', path: pathOf('d'), code: 'EIO' })
  const found = await problems()
  assert.deepEqual(found.slice(0, -1), [...quick, 'c is damaged: its checksum is wrong'])
  assert.match(found.at(-1)!, /^d/)
  await assert.rejects(problems({ signal: AbortSignal.abort(new Error('Stopped')) }), /Stopped/)
  assert.equal(disk.openFiles, 0)
})

test('the check before a restore passes an intact backup, and names at most 20 files of a damaged one', async () => {
  const topics = Array.from({ length: 21 }, (_, index) => `t${index}`)
  const { disk, directory, backup, pathOf } = await start(Object.fromEntries(topics.map((name) => [name, 1])))
  await checkFiles(directory, backup, { signal })
  for (const name of topics) disk.remove(pathOf(name))
  await assert.rejects(checkFiles(directory, backup, { signal }), /is damaged:\n(.* is missing\n){20}[^\n]*--backup/)
})

test('a file that several backups share is read once', async () => {
  using temporary = new TempDirectory('verified')
  const directory = new BackupDirectory(new NodeDisk(), temporary.path)
  const backups = [await writeBackup(directory), await writeBackup(directory)] as const
  rmSync(fileOf(directory, backups[1], 'a'))
  linkSync(fileOf(directory, backups[0], 'a'), fileOf(directory, backups[1], 'a'))
  let bytes = 0
  const onProgress = (read: number): void => {
    bytes = read
  }
  const verifier = new Verifier(directory, { signal, onProgress })
  for (const backup of backups) assert.deepEqual(await verifier.problemsOf(backup), [])
  const { topics } = backups[0]
  assert.equal(bytes, bytesOf(topics) + bytesOf(topics.slice(1)))
})

test('an abort ends the check of a file, and is no problem of that file', async () => {
  const { directory, backup, pathOf } = await start({ a: 1 })
  const verifier = new Verifier(directory, { signal: AbortSignal.abort(new Error('Stopped')) })
  await assert.rejects(verifier.problemOf(pathOf('a'), backup.topics[0]!.partitions[0]!.segments[0]!), /Stopped/)
})
