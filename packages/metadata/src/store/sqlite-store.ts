/**
 * The metadata store for brokers on a single machine: an SQLite file in their data directory. Each write blocks on the
 * disk, so a broker runs it in a thread (thread/threaded-store.ts).
 *
 *   entries(key TEXT PRIMARY KEY, value TEXT, revision INTEGER, lease INTEGER)   the content; lease null: not leased
 *   history(revision INTEGER, seq INTEGER, key TEXT, value TEXT)                 the last revisions, for watches; value
 *                                                                               null: deleted; key null: empty revision
 *   counters(name TEXT PRIMARY KEY, value INTEGER)                               revision, lease (the last epoch)
 *
 * Durability: WAL with synchronous=FULL, so a commit is durable when its transaction returns; SQLite itself recovers
 * after a crash. The process holds the lock of the data directory, so it has exclusive access to the file, and the
 * leases of earlier processes have ended: their keys are removed when the file is opened. A lease lasts as long as its
 * store, regardless of `ttlMs`.
 *
 * Only the owner of the files can read them, because their content allows impersonating a broker
 * (commands/introduction.ts).
 */
// biome-ignore-all lint/style/noRestrictedImports: A metadata store is itself an I/O adapter.
import { DatabaseSync, type StatementSync } from 'node:sqlite'
import { assert, deferred } from '@ottla/base'
import { DiskError, type NodeDisk } from '@ottla/base/disk'
import {
  assertCommittable,
  type Change,
  type CommitOutcome,
  type CommitRequest,
  HISTORY_REVISIONS_MAX,
  type Lease,
  type MetadataStore,
  type Snapshot,
  StoreBroken,
  type StoreEntry,
  type WatchEvent,
} from './metadata-store.ts'

/** The preallocated size of the write-ahead log. Larger changes extend it. */
const RESERVED_BYTES = 1024 * 1024
/**
 * The checkpoint threshold, in 4 KiB pages: at this size, the write-ahead log is copied to the database file and reset.
 * This is half of the reserved size, so that the log can continue in the other half if the disk is full and the
 * database file cannot grow.
 */
const CHECKPOINT_PAGES = 128
/**
 * The number of free pages reserved in the database file, into which a checkpoint copies committed pages. If the file
 * had to grow on a full disk, the checkpoint would fail, and the write-ahead log would fill up.
 */
const FREE_PAGES = CHECKPOINT_PAGES
const PAGE_BYTES = 4096
/** The number of revisions between two checks of the free pages. */
const FREE_PAGES_CHECK_REVISIONS = 100
/** SQLite's result code when the database file cannot grow. */
const SQLITE_FULL = 13
/** The file's SQLite `user_version`. A file in a newer format is rejected. */
const FORMAT_VERSION = 1

const SCHEMA = `
  CREATE TABLE entries (key TEXT PRIMARY KEY, value TEXT NOT NULL, revision INTEGER NOT NULL, lease INTEGER) WITHOUT ROWID;
  CREATE TABLE history (revision INTEGER NOT NULL, seq INTEGER NOT NULL, key TEXT, value TEXT, PRIMARY KEY (revision, seq)) WITHOUT ROWID;
  CREATE TABLE counters (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;
  INSERT INTO counters VALUES ('revision', 0), ('lease', 0);
  PRAGMA user_version = ${FORMAT_VERSION};
`

export interface SqliteStoreOptions {
  readonly path: string
  /** The disk that contains `path`. */
  readonly disk: Pick<NodeDisk, 'open' | 'makePrivate'>
  readonly historyRevisionsMax?: number | undefined
}

/** Opens or creates the file. Throws StoreBroken if it is not a metadata store, or is in a newer format. */
export function openSqliteStore(options: SqliteStoreOptions): SqliteStore {
  let database: DatabaseSync | null = null
  try {
    makePrivate(options)
    database = new DatabaseSync(options.path)
    database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA temp_store = MEMORY')
    // Without this pragma, fsync on macOS leaves the data in the drive's cache. Other systems ignore the pragma.
    database.exec('PRAGMA fullfsync = ON')
    database.exec(`PRAGMA wal_autocheckpoint = ${CHECKPOINT_PAGES}`)
    prepareSchema(database)
    reserveSpace(options)
    reservePages(database)
    return new SqliteStore(database, options)
  } catch (error) {
    database?.close()
    const { message } = error as Error
    throw new StoreBroken(`Cannot open the metadata store "${options.path}": ${message}${remedyFor(message)}`)
  }
}

/** Reads all entries. It changes nothing, so the store may be open in another process. */
export function readEntries(path: string): StoreEntry[] {
  const database = new DatabaseSync(path, { readOnly: true })
  try {
    return database.prepare('SELECT key, value, revision FROM entries').all() as unknown as StoreEntry[]
  } finally {
    database.close()
  }
}

function remedyFor(message: string): string {
  if (/unable to open|readonly/.test(message)) return '. Check the owner and permissions of this file and its directory'
  // SQLite reports an I/O error if there is no space for its shared-memory file.
  const mayBeFull = /disk I\/O error|disk is full/.test(message)
  return mayBeFull ? '. If the disk is full, free a few MiB outside the data directory' : ''
}

/**
 * Restricts the files to their owner. SQLite creates its auxiliary files with the main file's permissions, but earlier
 * versions of Ottla left world-readable files behind.
 */
function makePrivate({ disk, path }: SqliteStoreOptions): void {
  disk.makePrivate(path, { create: true })
  for (const end of ['-wal', '-shm']) disk.makePrivate(`${path}${end}`)
}

function prepareSchema(database: DatabaseSync): void {
  const version = Number(database.prepare('PRAGMA user_version').get()?.['user_version'])
  if (version === 0) database.exec(`BEGIN IMMEDIATE; ${SCHEMA} COMMIT`)
  else if (version !== FORMAT_VERSION) {
    throw new Error(`its format version is ${version}, but this version of Ottla supports only ${FORMAT_VERSION}`)
  }
}

/**
 * Preallocates the write-ahead log. If records have filled the disk, an operator deletes topics or lowers their
 * retention, and that change must be written to this store before any space is freed. Preallocation is safe because
 * SQLite overwrites whatever follows the last valid frame.
 */
function reserveSpace({ disk, path }: SqliteStoreOptions): void {
  const log = disk.open(`${path}-wal`, { create: true })
  try {
    const size = log.size()
    if (size < RESERVED_BYTES) log.write(Buffer.alloc(RESERVED_BYTES - size), size)
  } catch (error) {
    // Ignore a disk error: the disk is already full, and any remaining space has now been reserved.
    if (!(error instanceof DiskError)) throw error
  } finally {
    log.close()
  }
}

/**
 * Reserves free pages, which SQLite reuses before it grows its file. This takes two transactions, because a single
 * transaction that allocates and frees the pages would never write them. The first transaction exceeds the write-ahead
 * log's limit, so a checkpoint copies its pages to the file immediately. That transaction needs no fsync, because its
 * content is never used.
 */
function reservePages(database: DatabaseSync): void {
  if (numberAt(database.prepare('PRAGMA freelist_count').get(), 'freelist_count') >= FREE_PAGES / 2) return
  try {
    database.exec(
      'PRAGMA synchronous = NORMAL; DROP TABLE IF EXISTS room; BEGIN IMMEDIATE; CREATE TABLE room (bytes BLOB)',
    )
    database.exec(`INSERT INTO room VALUES (zeroblob(${FREE_PAGES * PAGE_BYTES})); COMMIT; DROP TABLE room`)
  } catch (error) {
    if (database.isTransaction) database.exec('ROLLBACK')
    // Ignore the error if the disk is already full, because the reservation is best-effort.
    if (!isFull(error)) throw error
  } finally {
    database.exec('PRAGMA synchronous = FULL')
  }
}

function isFull(error: unknown): boolean {
  return error instanceof Error && 'errcode' in error && error.errcode === SQLITE_FULL
}

export class SqliteStore implements MetadataStore {
  readonly isShared = false
  readonly #database: DatabaseSync
  readonly #sql: Statements
  readonly #historyRevisionsMax: number
  readonly #leases = new Map<number, AbortController>()
  /** Leases that have ended, but whose keys remain because the file could not be written. */
  readonly #ended = new Set<number>()
  readonly #disposed = new AbortController()
  #revision: number
  #changed = deferred<void>()

  constructor(database: DatabaseSync, { historyRevisionsMax = HISTORY_REVISIONS_MAX }: SqliteStoreOptions) {
    this.#database = database
    this.#sql = prepare(database)
    this.#historyRevisionsMax = historyRevisionsMax
    this.#revision = numberAt(this.#sql.counter.get('revision'), 'value')
    this.#removeLeased(this.#sql.leasedKeys.all())
  }

  async read(prefix: string, options: { signal?: AbortSignal } = {}): Promise<Snapshot> {
    options.signal?.throwIfAborted()
    const entries = this.#sql.read.all(prefix.length, prefix).map((row) => ({
      key: textAt(row, 'key'),
      value: textAt(row, 'value'),
      revision: numberAt(row, 'revision'),
    }))
    return { revision: this.#revision, entries }
  }

  async commit(request: CommitRequest): Promise<CommitOutcome> {
    assert(!this.#disposed.signal.aborted, 'Cannot commit to a disposed store')
    assertCommittable(request)
    this.#removeEnded()
    const holds = request.ifRevision.every(({ key, revision }) => this.#revisionOf(key) === revision)
    if (!holds || (request.lease !== undefined && !this.#leases.has(request.lease.epoch))) return { type: 'conflict' }
    return { type: 'committed', revision: this.#write(request, request.lease?.epoch ?? null) }
  }

  async *watch(after: number, { signal }: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    const ended = AbortSignal.any([signal, this.#disposed.signal])
    ended.addEventListener('abort', () => this.#wake(), { once: true })
    for (let at = after; !ended.aborted;) {
      if (at >= this.#revision) {
        await this.#changed.promise
        continue
      }
      const rows = this.#sql.historyAt.all(at + 1)
      if (rows.length === 0) {
        yield { type: 'compacted' }
        return
      }
      at += 1
      yield { type: 'revision', revision: at, changes: rows.flatMap((row) => changeOf(row, at)) }
    }
  }

  async lease(_ttlMs: number): Promise<Lease> {
    assert(!this.#disposed.signal.aborted, 'Cannot acquire a lease from a disposed store')
    const epoch = numberAt(this.#sql.nextLease.get(), 'value')
    const lost = new AbortController()
    this.#leases.set(epoch, lost)
    const release = async () => this.#endLease(epoch)
    const isLive = () => !lost.signal.aborted
    return { epoch, lost: lost.signal, isLive, release, [Symbol.asyncDispose]: release }
  }

  /** A no-op, because this store retains a fixed number of revisions. */
  async compact(): Promise<void> {}

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#disposed.signal.aborted) return
    for (const epoch of [...this.#leases.keys()]) this.#endLease(epoch)
    this.#disposed.abort()
    this.#database.close()
  }

  /** Makes all watches check for new revisions. */
  #wake(): void {
    this.#changed.resolve()
    this.#changed = deferred()
  }

  #endLease(epoch: number): void {
    const lost = this.#leases.get(epoch)
    if (lost === undefined) return
    this.#leases.delete(epoch)
    lost.abort()
    this.#ended.add(epoch)
    this.#removeEnded()
  }

  /**
   * Removes the keys of ended leases. When a broker dies, the process that owns the store ends that broker's lease, and
   * must not crash if the file cannot be written, as on a full disk. The next commit then retries the removal, and
   * reports the error.
   */
  #removeEnded(): void {
    for (const epoch of this.#ended) {
      try {
        this.#removeLeased(this.#sql.keysOfLease.all(epoch))
      } catch {
        return
      }
      this.#ended.delete(epoch)
    }
  }

  #removeLeased(rows: readonly Row[]): void {
    const deletes = rows.map((row) => textAt(row, 'key'))
    if (deletes.length > 0) this.#write({ puts: [], deletes }, null)
  }

  #revisionOf(key: string): number {
    const row = this.#sql.revisionOf.get(key)
    return row === undefined ? 0 : numberAt(row, 'revision')
  }

  #write(request: Pick<CommitRequest, 'puts' | 'deletes'>, leaseEpoch: number | null): number {
    const revision = this.#revision + 1
    this.#database.exec('BEGIN IMMEDIATE')
    try {
      this.#writeChanges(request, { revision, leaseEpoch })
      this.#sql.setRevision.run(revision)
      this.#sql.compact.run(revision - this.#historyRevisionsMax)
      this.#database.exec('COMMIT')
    } catch (error) {
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK')
      throw error
    }
    this.#revision = revision
    this.#wake()
    if (revision % FREE_PAGES_CHECK_REVISIONS === 0) reservePages(this.#database)
    return revision
  }

  #writeChanges(
    request: Pick<CommitRequest, 'puts' | 'deletes'>,
    to: { revision: number; leaseEpoch: number | null },
  ): void {
    let seq = 0
    for (const { key, value } of request.puts) {
      this.#sql.put.run(key, value, to.revision, to.leaseEpoch)
      this.#sql.remember.run(to.revision, seq++, key, value)
    }
    for (const key of request.deletes) {
      if (this.#sql.remove.run(key).changes > 0) this.#sql.remember.run(to.revision, seq++, key, null)
    }
    // A revision without changes is also recorded in the history, because a watch delivers every revision.
    if (seq === 0) this.#sql.remember.run(to.revision, seq, null, null)
  }
}

type Row = { readonly [column: string]: unknown }
type Statements = ReturnType<typeof prepare>

function prepare(database: DatabaseSync) {
  const sql = (text: string): StatementSync => database.prepare(text)
  return {
    read: sql('SELECT key, value, revision FROM entries WHERE substr(key, 1, ?) = ? ORDER BY key'),
    revisionOf: sql('SELECT revision FROM entries WHERE key = ?'),
    put: sql('INSERT OR REPLACE INTO entries VALUES (?, ?, ?, ?)'),
    remove: sql('DELETE FROM entries WHERE key = ?'),
    remember: sql('INSERT INTO history VALUES (?, ?, ?, ?)'),
    historyAt: sql('SELECT key, value FROM history WHERE revision = ? ORDER BY seq'),
    compact: sql('DELETE FROM history WHERE revision <= ?'),
    counter: sql('SELECT value FROM counters WHERE name = ?'),
    setRevision: sql("UPDATE counters SET value = ? WHERE name = 'revision'"),
    nextLease: sql("UPDATE counters SET value = value + 1 WHERE name = 'lease' RETURNING value"),
    leasedKeys: sql('SELECT key FROM entries WHERE lease IS NOT NULL'),
    keysOfLease: sql('SELECT key FROM entries WHERE lease = ?'),
  }
}

function changeOf(row: Row, revision: number): Change[] {
  if (row['key'] === null) return []
  return [{ key: textAt(row, 'key'), value: row['value'] === null ? null : textAt(row, 'value'), revision }]
}

function textAt(row: Row | undefined, column: string): string {
  const value = row?.[column]
  assert(typeof value === 'string', `Column ${column} of the metadata store must be a string`)
  return value
}

function numberAt(row: Row | undefined, column: string): number {
  const value = row?.[column]
  assert(typeof value === 'number', `Column ${column} of the metadata store must be a number`)
  return value
}
