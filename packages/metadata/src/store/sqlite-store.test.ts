import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { after, it } from 'node:test'
import { NodeDisk } from '@ottla/base/disk'
import { storeContract } from '../testing/store-contract.ts'
import type { MetadataStore } from './metadata-store.ts'
import { openSqliteStore } from './sqlite-store.ts'

const directory = mkdtempSync(join(tmpdir(), 'ottla-metadata-'))
const disk = new NodeDisk()
const paths = new Map<MetadataStore, string>()
after(async () => {
  // Windows cannot remove the file of a store that is still open.
  for (const store of paths.keys()) await store[Symbol.asyncDispose]()
  rmSync(directory, { recursive: true })
})

async function open(path: string, options: { historyRevisionsMax?: number } = {}): Promise<MetadataStore> {
  const store = openSqliteStore({ path, disk, ...options })
  paths.set(store, path)
  return store
}

storeContract('the SQLite store', {
  open: (options) => open(join(directory, `${paths.size}.sqlite`), options),
  // The crashed store stays open, so that its file is left as a killed process would leave it.
  reopenAfterCrash: (store) => open(paths.get(store)!),
})

it('opens the database in WAL mode', async () => {
  const path = join(directory, 'settings.sqlite')
  await using _store = openSqliteStore({ path, disk })
  const database = new DatabaseSync(path)
  assert.equal(database.prepare('PRAGMA journal_mode').get()?.['journal_mode'], 'wal')
  database.close()
})

it('commits deletions without growing the database files, so that they work on a full disk', async () => {
  const path = join(directory, 'full.sqlite')
  await using store = openSqliteStore({ path, disk })
  const keys = Array.from({ length: 20 }, (_, i) => `topics/${i}`)
  await store.commit({ ifRevision: [], puts: keys.map((key) => ({ key, value: '{}' })), deletes: [] })
  const occupied = () => [path, `${path}-wal`].map((file) => statSync(file).size)
  const before = occupied()
  for (const key of keys) await store.commit({ ifRevision: [], puts: [], deletes: [key] })
  assert.deepEqual(occupied(), before)
})

it('repeated updates reuse the preallocated space and do not grow the database files', async () => {
  const path = join(directory, 'long-full.sqlite')
  await using store = openSqliteStore({ path, disk })
  const occupied = () => [path, `${path}-wal`].map((file) => statSync(file).size)
  const before = occupied()
  const value = 'x'.repeat(200)
  for (let i = 0; i < 150; i++) {
    await store.commit({ ifRevision: [], puts: [{ key: `topics/${i % 20}`, value }], deletes: [] })
  }
  assert.deepEqual(occupied(), before)
})

it('rejects a database file with a newer format version', async () => {
  const path = join(directory, 'later.sqlite')
  const database = new DatabaseSync(path)
  database.exec('PRAGMA user_version = 2')
  database.close()
  assert.throws(() => openSqliteStore({ path, disk }), {
    name: 'StoreBroken',
    message: /later\.sqlite.*its format version is 2/,
  })
})

it('rejects a file that is not a metadata store database', () => {
  const path = join(directory, 'text.sqlite')
  writeFileSync(path, 'a text that is long enough to be read as the header of a file, which it is not'.repeat(8))
  assert.throws(() => openSqliteStore({ path, disk }), { name: 'StoreBroken', message: /text\.sqlite.*not a database/ })
})

it('names the permissions if SQLite cannot open the file, because its own message gives no reason', () => {
  const path = join(directory, 'absent', 'metadata.sqlite')
  assert.throws(() => openSqliteStore({ path, disk }), { name: 'StoreBroken', message: /owner and permissions/ })
})

it('defers deleting the keys of a released lease to the next commit if the database is locked', async () => {
  const path = join(directory, 'locked.sqlite')
  await using store = openSqliteStore({ path, disk })
  const lease = await store.lease(9000)
  await store.commit({ ifRevision: [], puts: [{ key: 'goes', value: '1' }], deletes: [], lease })
  const other = new DatabaseSync(path)
  other.exec('BEGIN IMMEDIATE')
  await lease.release()
  assert.equal(lease.isLive(), false)
  other.exec('ROLLBACK')
  other.close()
  await store.commit({ ifRevision: [], puts: [{ key: 'stays', value: '1' }], deletes: [] })
  assert.deepEqual(
    (await store.read('')).entries.map(({ key }) => key),
    ['stays'],
  )
})

it('makes its files readable only by their owner, even if an earlier version left them world-readable', {
  skip: process.platform === 'win32' && 'Windows has no file modes',
}, async () => {
  const path = join(directory, 'private.sqlite')
  const files = ['', '-wal', '-shm'].map((end) => `${path}${end}`)
  const modes = () => files.map((file) => (statSync(file).mode & 0o777).toString(8))
  const first = openSqliteStore({ path, disk })
  assert.deepEqual(modes(), ['600', '600', '600'])
  for (const file of files) chmodSync(file, 0o644)
  // The first store stays open, as after a crash.
  await using _again = openSqliteStore({ path, disk })
  assert.deepEqual(modes(), ['600', '600', '600'])
  await first[Symbol.asyncDispose]()
})
