/**
 * The local state stores, in one SQLite file. Each store partition (a `StoreCopy`) is a cache of its changelog partition.
 *
 * | table | columns |
 * | --- | --- |
 * | `instance` | `name`, `value`: the transactional id and the last member id of the instance |
 * | `copies` | `id`, `store`, `partition`, `changelog_id`, `next_offset`, `complete_at_ms` |
 * | `copy_<id>` | `key` (text, whose UTF-8 order is the order of the keys), `value` (text or blob) |
 *
 * Validity rule: a store partition contains the committed changelog records below `next_offset`, and no uncommitted ones.
 * Crash rule: changes are buffered in memory and are saved together with their offset, so a crash only moves `next_offset` back.
 */
import type { RecordBytes } from '@ottla/protocol/records'
import type { StoreKey, StoreRange } from '../../topology.ts'
import type { StateFile } from './state-file.ts'

/** Changes are saved when they reach this size. A save of this size blocks the event loop for about half a second. */
const UNSAVED_BYTES_MAX = 16 * 1024 * 1024
/** The estimated memory of an unsaved change beyond its key and value, in bytes. */
const CHANGE_OVERHEAD_BYTES = 100

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS instance (name TEXT PRIMARY KEY, value TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS copies (
    id INTEGER PRIMARY KEY AUTOINCREMENT, store TEXT NOT NULL, partition INTEGER NOT NULL, changelog_id TEXT NOT NULL,
    next_offset INTEGER NOT NULL, complete_at_ms INTEGER NOT NULL, UNIQUE (store, partition))`

export interface CopyName {
  readonly store: string
  readonly partition: number
  /** Identifies the changelog topic. It differs after the topic was recreated. */
  readonly changelogId: string
}

interface CopyRow extends CopyName {
  readonly id: number
  readonly nextOffset: number
  readonly completeAtMs: number
}

type InstanceField = 'transactional-id' | 'member-id'

export class LocalState {
  readonly #file: StateFile
  readonly #copies = new Map<string, StoreCopy>()

  /** Takes ownership of the file. */
  constructor(file: StateFile) {
    this.#file = file
    try {
      file.exec(SCHEMA)
      const columns = 'changelog_id AS changelogId, next_offset AS nextOffset, complete_at_ms AS completeAtMs'
      const rows = file.prepare(`SELECT id, store, partition, ${columns} FROM copies`).all() as unknown as CopyRow[]
      for (const row of rows) this.#copies.set(keyOf(row), new StoreCopy(file, row))
    } catch (error) {
      file.close()
      throw error
    }
  }

  get copies(): StoreCopy[] {
    return [...this.#copies.values()]
  }

  /** Returns undefined if there is no local store for this changelog. */
  find(name: CopyName): StoreCopy | undefined {
    const copy = this.#copies.get(keyOf(name))
    return copy?.name.changelogId === name.changelogId ? copy : undefined
  }

  /** Creates an empty local store, replacing any existing one. */
  create(name: CopyName, nowMs: number): StoreCopy {
    const replaced = this.#copies.get(keyOf(name))
    if (replaced !== undefined) this.delete(replaced)
    const { store, partition, changelogId } = name
    const id = this.#transaction(() => {
      const insert = this.#file.prepare('INSERT INTO copies VALUES (NULL, ?, ?, ?, 0, ?)')
      const { lastInsertRowid } = insert.run(store, partition, changelogId, nowMs)
      this.#file.exec(`CREATE TABLE copy_${lastInsertRowid} (key TEXT PRIMARY KEY, value NOT NULL) WITHOUT ROWID`)
      return Number(lastInsertRowid)
    })
    const copy = new StoreCopy(this.#file, { ...name, id, nextOffset: 0, completeAtMs: nowMs })
    this.#copies.set(keyOf(name), copy)
    return copy
  }

  delete({ id, name }: StoreCopy): void {
    this.#transaction(() => this.#file.exec(`DROP TABLE copy_${id}; DELETE FROM copies WHERE id = ${id}`))
    this.#copies.delete(keyOf(name))
    this.#file.exec('PRAGMA incremental_vacuum')
  }

  /** Writes the unsaved changes of all local stores. */
  save(): void {
    const changed = this.copies.filter(({ isSaved }) => !isSaved)
    if (changed.length === 0) return
    this.#transaction(() => {
      for (const copy of changed) copy.write()
    })
    for (const copy of changed) copy.markSaved()
  }

  saveIfFull(): void {
    let bytes = 0
    for (const copy of this.#copies.values()) bytes += copy.unsavedBytes
    if (bytes >= UNSAVED_BYTES_MAX) this.save()
  }

  getField(name: InstanceField): string | undefined {
    return this.#file.prepare('SELECT value FROM instance WHERE name = ?').get(name)?.['value'] as string | undefined
  }

  setField(name: InstanceField, value: string): void {
    this.#file.prepare('INSERT OR REPLACE INTO instance VALUES (?, ?)').run(name, value)
  }

  /** Releases the directory without saving. */
  close(): void {
    this.#file.close()
  }

  #transaction<T>(act: () => T): T {
    this.#file.exec('BEGIN')
    try {
      const result = act()
      this.#file.exec('COMMIT')
      return result
    } catch (error) {
      try {
        this.#file.exec('ROLLBACK')
      } catch {
        // After some errors, such as a full disk, SQLite has already rolled back.
      }
      throw error
    }
  }
}

/** One partition of a store, with encoded values. Reads return only saved entries. */
export class StoreCopy {
  readonly id: number
  readonly name: CopyName
  /** The offset at which to continue reading the changelog. */
  nextOffset: number
  /** The last time at which the store was known to contain all committed records, or its creation time, in ms since the Unix epoch. */
  completeAtMs: number
  unsavedBytes = 0
  readonly #file: StateFile
  /** The changes that are not saved yet. A null value is a tombstone. */
  readonly #unsaved = new Map<StoreKey, RecordBytes | null>()
  #saved: { readonly nextOffset: number; readonly completeAtMs: number }
  #prepared: ReturnType<typeof prepareStatements> | null = null

  constructor(file: StateFile, { id, nextOffset, completeAtMs, ...name }: CopyRow) {
    this.#file = file
    this.id = id
    this.name = name
    this.nextOffset = nextOffset
    this.completeAtMs = completeAtMs
    this.#saved = { nextOffset, completeAtMs }
  }

  get isSaved(): boolean {
    const { nextOffset, completeAtMs } = this.#saved
    return this.#unsaved.size === 0 && nextOffset === this.nextOffset && completeAtMs === this.completeAtMs
  }

  get isEmpty(): boolean {
    return this.#statements.any.get() === undefined
  }

  /** Applies a committed changelog record. The store keeps a reference to the value. */
  apply(key: StoreKey, value: RecordBytes | null): void {
    this.#unsaved.set(key, value)
    this.unsavedBytes += CHANGE_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
  }

  get(key: StoreKey): Buffer | undefined {
    const row = this.#statements.get.get(key)
    return row === undefined ? undefined : bufferOf(row['value'])
  }

  range({ from, to, limit, isReverse = false }: StoreRange): [StoreKey, Buffer][] {
    const { forward, reverse } = this.#statements
    const rows = (isReverse ? reverse : forward).all(from, to, Math.min(limit, Number.MAX_SAFE_INTEGER))
    return rows.map((row) => [bufferOf(row['bytes']).toString(), bufferOf(row['value'])])
  }

  /** Writes the changes into the open transaction. They are written in key order, so that each database page is modified only once. */
  write(): void {
    const { put, remove, advance } = this.#statements
    for (const key of [...this.#unsaved.keys()].sort()) {
      const value = this.#unsaved.get(key)!
      if (value === null) remove.run(key)
      else put.run(key, value)
    }
    advance.run(this.nextOffset, this.completeAtMs)
  }

  markSaved(): void {
    this.#unsaved.clear()
    this.unsavedBytes = 0
    this.#saved = { nextOffset: this.nextOffset, completeAtMs: this.completeAtMs }
  }

  get #statements() {
    this.#prepared ??= prepareStatements(this.#file, this.id)
    return this.#prepared
  }
}

/** Text is read as a blob, because `node:sqlite` ends a string at its first NUL. That module also binds an empty buffer as NULL. */
function prepareStatements(file: StateFile, id: number) {
  const table = `copy_${id}`
  const range = `SELECT CAST(key AS BLOB) AS bytes, CAST(value AS BLOB) AS value FROM ${table} WHERE key >= ? AND key < ?`
  return {
    any: file.prepare(`SELECT 1 FROM ${table} LIMIT 1`),
    get: file.prepare(`SELECT CAST(value AS BLOB) AS value FROM ${table} WHERE key = ?`),
    forward: file.prepare(`${range} ORDER BY key LIMIT ?`),
    reverse: file.prepare(`${range} ORDER BY key DESC LIMIT ?`),
    put: file.prepare(`INSERT OR REPLACE INTO ${table} VALUES (?, coalesce(?, x''))`),
    remove: file.prepare(`DELETE FROM ${table} WHERE key = ?`),
    advance: file.prepare(`UPDATE copies SET next_offset = ?, complete_at_ms = ? WHERE id = ${id}`),
  }
}

function bufferOf(blob: unknown): Buffer {
  const { buffer, byteOffset, byteLength } = blob as Uint8Array
  return Buffer.from(buffer, byteOffset, byteLength)
}

function keyOf({ store, partition }: CopyName): string {
  return `${partition} ${store}`
}
