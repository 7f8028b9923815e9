/**
 * The files in which a broker keeps its copy of the metadata: `.ottla_metadata_0` and `.ottla_metadata_1` in a log
 * directory. Only their owner can read them, because they contain credentials. A file is a sequence of frames:
 *
 *   length     uint32   of the payload; 0 ends the file
 *   checksum   uint32   CRC-32 of the payloads of this frame and all earlier frames
 *   payload    JSON     { v, sequence, revision, changes: [[key, value or null, revision]], isLast }
 *
 * A batch is a run of frames that ends with `isLast`. The first batch has all documents, and each later batch has the
 * next changes. When a file is full, the documents are written to the other file with the next sequence number. Both
 * files are preallocated, so that a broker with a full disk can still store the deletion of a topic.
 *
 * Crash rule: a file is valid up to its last complete batch. The checksums are chained, so frames from an earlier use
 * of the file are invalid. The file with the newest copy is only ever appended to.
 */
import { crc32 } from 'node:zlib'
import { type Disk, DiskError, type DiskFile } from '@ottla/base/disk'
import { type Change, DocumentError, type Snapshot, type StoreEntry } from '@ottla/metadata'
import { copyPathsIn } from './copy-paths.ts'

const VERSION = 1
const HEADER_BYTES = 8
/**
 * The approximate size limit of a frame. Each frame has its own fsync, so that encoding a large batch does not block
 * the event loop.
 */
const FRAME_BYTES_MAX = 1024 * 1024
/** A file has room for twice its first batch, plus this many bytes. */
const RESERVED_BYTES = 128 * 1024

type Row = readonly [key: string, value: string | null, revision: number]

interface Payload {
  readonly v: number
  readonly sequence: number
  readonly revision: number
  readonly changes: readonly Row[]
  readonly isLast: boolean
}

export interface Batch {
  readonly revision: number
  readonly changes: readonly Change[]
}

export interface StoredCopy {
  readonly path: string
  readonly sequence: number
  readonly snapshot: Snapshot
}

/** Returns the valid copies in a directory. Throws DiskError, or DocumentError for a file of a later version. */
export function readCopies(disk: Disk, directory: string): StoredCopy[] {
  return copyPathsIn(directory).flatMap((path) => (disk.exists(path) ? (readCopy(disk, path) ?? []) : []))
}

function readCopy(disk: Disk, path: string): StoredCopy | null {
  const entries = new Map<string, StoreEntry>()
  let rows: Row[] = []
  let last: Payload | null = null
  for (const payload of payloadsIn(disk.readFile(path))) {
    if (payload.v !== VERSION)
      throw new DocumentError(`Cannot read "${path}": it has format version ${payload.v}. Upgrade this broker`)
    rows = rows.concat(payload.changes)
    if (!payload.isLast) continue
    for (const [key, value, revision] of rows) {
      if (value === null) entries.delete(key)
      else entries.set(key, { key, value, revision })
    }
    rows = []
    last = payload
  }
  if (last === null) return null
  return { path, sequence: last.sequence, snapshot: { revision: last.revision, entries: [...entries.values()] } }
}

function* payloadsIn(bytes: Buffer): Generator<Payload> {
  for (let at = 0, checksum = 0; at + HEADER_BYTES <= bytes.length;) {
    const end = at + HEADER_BYTES + bytes.readUInt32BE(at)
    const payload = bytes.subarray(at + HEADER_BYTES, end)
    if (payload.length === 0 || end > bytes.length) return
    checksum = crc32(payload, checksum)
    if (checksum !== bytes.readUInt32BE(at + 4)) return
    yield JSON.parse(payload.toString())
    at = end
  }
}

/** Writes one file. Calls must not overlap, and after a failure the file must not be appended to. */
export class CopyFile implements Disposable {
  readonly #file: DiskFile
  readonly #sequence: number
  #end = 0
  #checksum = 0
  #capacityBytes = 0

  private constructor(file: DiskFile, sequence: number) {
    this.#file = file
    this.#sequence = sequence
  }

  /** Overwrites a file in the directory, and resolves when the snapshot is durable. Rejects with DiskError. */
  static async create(disk: Disk, options: StoredCopy & { readonly directory: string }): Promise<CopyFile> {
    const { path, directory, sequence, snapshot } = options
    const copy = new CopyFile(disk.open(path, { create: true }), sequence)
    try {
      await copy.append({ revision: snapshot.revision, changes: snapshot.entries })
      copy.#capacityBytes = 2 * copy.#end + RESERVED_BYTES
      for (const one of copyPathsIn(directory)) preallocate(disk, one, copy.#capacityBytes)
      await disk.syncNames(directory)
      return copy
    } catch (error) {
      copy[Symbol.dispose]()
      throw error
    }
  }

  hasRoomFor({ changes }: Batch): boolean {
    return this.#end + changes.reduce((sum, change) => sum + bytesOf(change), 0) < this.#capacityBytes
  }

  /** Resolves when the batch is durable. Rejects with DiskError. */
  async append({ revision, changes }: Batch): Promise<void> {
    let next = 0
    do {
      const rows: Row[] = []
      for (let bytes = 0; next < changes.length && bytes < FRAME_BYTES_MAX; next++) {
        const change = changes[next]!
        rows.push([change.key, change.value, change.revision])
        bytes += bytesOf(change)
      }
      this.#write({ v: VERSION, sequence: this.#sequence, revision, changes: rows, isLast: next === changes.length })
      await this.#file.sync()
    } while (next < changes.length)
  }

  [Symbol.dispose](): void {
    this.#file.close()
  }

  #write(fields: Payload): void {
    const payload = Buffer.from(JSON.stringify(fields))
    const header = Buffer.alloc(HEADER_BYTES)
    this.#checksum = crc32(payload, this.#checksum)
    header.writeUInt32BE(payload.length, 0)
    header.writeUInt32BE(this.#checksum, 4)
    this.#file.write(Buffer.concat([header, payload]), this.#end)
    this.#end += HEADER_BYTES + payload.length
  }
}

/** The approximate size of a change in a frame. */
function bytesOf({ key, value }: Change): number {
  return key.length + (value?.length ?? 0) + 32
}

function preallocate(disk: Disk, path: string, bytes: number): void {
  let file: DiskFile | undefined
  try {
    file = disk.open(path, { create: true })
    const size = file.size()
    if (size < bytes) file.write(Buffer.alloc(bytes - size), size)
  } catch (error) {
    // Ignore a disk error: the disk is already full, and any remaining space has now been reserved.
    if (!(error instanceof DiskError)) throw error
  } finally {
    file?.close()
  }
}
