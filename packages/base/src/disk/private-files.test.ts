import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { test } from 'node:test'
import { seededRandom } from '../random.ts'
import { eachSeed } from '../testing/seeds.ts'
import { NodeDisk } from './node-disk.ts'
import { SyncQueue } from './sync-queue.ts'

const disk = new NodeDisk()
const WAYS_TO_CREATE: readonly ((path: string) => unknown)[] = [
  (path) => disk.open(path, { create: true }).close(),
  (path) => disk.replaceFile(path, Buffer.from('x')),
  (path) => new SyncQueue(disk).replaceFile(path, Buffer.from('x')),
  (path) => disk.makeDirectory(path),
]

test('creates files with owner-only permissions, regardless of the directory mode', {
  skip: process.platform === 'win32' && 'Windows has no file modes',
}, async (t) => {
  const root = mkdtempSync(`${tmpdir()}/ottla-private-`)
  t.after(() => rmSync(root, { recursive: true }))
  await eachSeed({ file: import.meta.url, count: 4 }, async (seed) => {
    chmodSync(root, 0o700 | seededRandom(seed).below(0o100))
    await WAYS_TO_CREATE[seed % WAYS_TO_CREATE.length]!(`${root}/${seed}`)
    assert.equal(statSync(`${root}/${seed}`).mode & 0o077, 0)
  })
})
