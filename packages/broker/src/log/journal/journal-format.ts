/**
 * Owns the form of the journal's files, `.ottla_journal_<number>_<key>` in a log directory. journal.ts says what the journal is for,
 * and when its files are written and removed. Apache Kafka ignores them.
 *
 * A file consists of groups. Each was written at once, and synced before the next one was written. A group begins at a multiple of
 * 4096 bytes, and zeros fill the space between two groups. Zeros may follow the last group, too: later groups overwrite them. Numbers are big-endian:
 *
 * | bytes | content                                                            |
 * | ----- | ------------------------------------------------------------------ |
 * | 4     | `OJG1`                                                             |
 * | 4     | CRC-32C of all bytes of the group behind this field                |
 * | 8     | the key in the file's name                                         |
 * | 8     | the number of the group: one more than that of the group before it |
 * | 4     | the size of the group without the zeros                            |
 * | …     | entries, back to back                                              |
 *
 * An entry has batches of one partition, or says that earlier entries of a partition do not count any more:
 *
 * | bytes | batches                                        | forget                                        |
 * | ----- | ---------------------------------------------- | --------------------------------------------- |
 * | 2     | 1                                              | 2                                             |
 * | 2     | the size of the name                           | the same                                      |
 * | 8     | the base offset of their segment               | entries of segments that begin below it count |
 * |       |                                                | no more                                       |
 * | 4     | their position in the segment's file           | 0                                             |
 * | 4     | the size of the batch before them in that file | 0                                             |
 * | 4     | the checksum of that batch                     | 0                                             |
 * | 4     | their size                                     | 0                                             |
 * | …     | the name of the partition's directory          | the same                                      |
 * | …     | the batches as in the segment                  |                                               |
 *
 * Validity: checksum and key are right. The key is random, so that no record of a client passes for a group.
 *
 * Crash rule: only the last group can be torn, and nothing in it was acknowledged. So the file ends at the first bytes that are no
 * group. If a group follows all the same, or if a number is missing, the disk has lost groups that were durable: see `Damage`.
 */
import { assert } from '@ottla/base/assert.ts'
import { freeBuffer } from '@ottla/base/free-buffer.ts'
import { crc32c } from '@ottla/protocol/records/crc32c.ts'
import { readInt64, writeInt64 } from '@ottla/protocol/records/int64.ts'
import { JOURNAL_PREFIX } from '../files/file-names.ts'

export const BLOCK_BYTES = 4096
const MAGIC = 0x4f4a4731
const KEY_BYTES = 8
const KEY_AT = 8
const CHECKED_FROM = 8
const NUMBER_AT = KEY_AT + KEY_BYTES
const SIZE_AT = NUMBER_AT + 8
const GROUP_HEADER_BYTES = SIZE_AT + 4
const ENTRY_HEADER_BYTES = 28
const BATCHES = 1
const FORGET = 2

const NAME = /^(\d{1,15})_([0-9a-f]{16})$/
/** The memory that a journal keeps after a small group, and after a large one. */
const KEPT_BYTES = 64 * 1024
const KEPT_BYTES_MAX = 2 * 1024 * 1024

/** Batches that lie back to back in one segment. */
export interface JournaledRange {
  /** Of the partition's directory. */
  readonly name: string
  /** The base offset of the segment. */
  readonly segment: number
  readonly position: number
  readonly previousBytes: number
  readonly previousCrc: number
  readonly bytes: number
}

/** Batches in a file of the journal. */
export interface StoredRange extends JournaledRange {
  readonly kind: 'batches'
  /** Where in the journal's file they are. */
  readonly at: number
}

export interface Forgotten {
  readonly kind: 'forget'
  readonly name: string
  readonly below: number
}

/** Groups that were durable are missing before this position. */
export interface Damage {
  readonly position: number
}

export type Entry = StoredRange | Forgotten

export interface ScannedFile {
  readonly damage: Damage[]
  /** The number of the group that would come next; null if none is known. */
  readonly nextGroup: number | null
}

export interface JournalFileName {
  readonly number: number
  readonly key: Buffer
}

export function journalFileName({ number, key }: JournalFileName): string {
  assert(key.length === KEY_BYTES, 'The key of a journal has 8 bytes')
  return `${JOURNAL_PREFIX}${number}_${key.toString('hex')}`
}

/** Null for any other name. */
export function parseJournalFileName(name: string): JournalFileName | null {
  const match = name.startsWith(JOURNAL_PREFIX) ? NAME.exec(name.slice(JOURNAL_PREFIX.length)) : null
  return match === null ? null : { number: Number(match[1]), key: Buffer.from(match[2]!, 'hex') }
}

/** Gathers the entries of the next group. */
export class GroupBuffer {
  #buffer = Buffer.allocUnsafeSlow(KEPT_BYTES)
  #bytes = GROUP_HEADER_BYTES

  get isEmpty(): boolean {
    return this.#bytes === GROUP_HEADER_BYTES
  }
  /** With the zeros behind it. */
  get bytes(): number {
    return Math.ceil(this.#bytes / BLOCK_BYTES) * BLOCK_BYTES
  }

  addBatches(range: JournaledRange, parts: readonly Buffer[]): void {
    this.#addHeader(BATCHES, range)
    const end = this.#bytes + range.bytes
    for (const part of parts) this.#bytes += part.copy(this.#buffer, this.#bytes)
    assert(this.#bytes === end, 'An entry has the batches that its header tells')
  }

  addForget(name: string, below: number): void {
    const none = { position: 0, previousBytes: 0, previousCrc: 0, bytes: 0 }
    this.#addHeader(FORGET, { name, segment: below, ...none })
  }

  /** The bytes to write, valid until `clear`. */
  seal({ key, number }: { readonly key: Buffer; readonly number: number }): Buffer {
    const buffer = this.#buffer
    buffer.writeUInt32BE(MAGIC, 0)
    key.copy(buffer, KEY_AT)
    writeInt64(buffer, number, NUMBER_AT)
    buffer.writeUInt32BE(this.#bytes, SIZE_AT)
    buffer.writeUInt32BE(crc32c(buffer, CHECKED_FROM, this.#bytes), 4)
    return buffer.fill(0, this.#bytes, this.bytes).subarray(0, this.bytes)
  }

  /** The next group begins. It is likely to be as large as the last one, and new memory costs page faults. */
  clear(): void {
    const isTooLarge = this.#buffer.length > Math.max(KEPT_BYTES, Math.min(4 * this.#bytes, KEPT_BYTES_MAX))
    this.#bytes = GROUP_HEADER_BYTES
    if (!isTooLarge) return
    freeBuffer(this.#buffer)
    this.#buffer = Buffer.allocUnsafeSlow(KEPT_BYTES)
  }

  #addHeader(kind: number, fields: JournaledRange): void {
    const { name, segment } = fields
    const nameBytes = Buffer.byteLength(name)
    this.#makeRoom(ENTRY_HEADER_BYTES + nameBytes + fields.bytes)
    const [buffer, at] = [this.#buffer, this.#bytes]
    buffer.writeUInt16BE(kind, at)
    buffer.writeUInt16BE(nameBytes, at + 2)
    writeInt64(buffer, segment, at + 4)
    buffer.writeUInt32BE(fields.position, at + 12)
    buffer.writeUInt32BE(fields.previousBytes, at + 16)
    buffer.writeUInt32BE(fields.previousCrc, at + 20)
    buffer.writeUInt32BE(fields.bytes, at + 24)
    buffer.write(name, at + ENTRY_HEADER_BYTES)
    this.#bytes = at + ENTRY_HEADER_BYTES + nameBytes
  }

  /** Also for the zeros. */
  #makeRoom(bytes: number): void {
    const needed = this.#bytes + bytes + BLOCK_BYTES
    if (needed <= this.#buffer.length) return
    const larger = Buffer.allocUnsafeSlow(Math.max(needed, this.#buffer.length * 2))
    this.#buffer.copy(larger, 0, 0, this.#bytes)
    freeBuffer(this.#buffer)
    this.#buffer = larger
  }
}

interface ScanOptions {
  readonly key: Buffer
  /** The number that the first group should have, if that is known. */
  readonly nextGroup: number | null
  /** Called with all entries, in their order. */
  readonly onEntry: (entry: Entry) => void
}

/**
 * Finds all groups of a file. Yields how many bytes of `content` the next step needs, so that the caller reads them in between: a large
 * file takes longer than the event loop may.
 */
export function* scanJournalFile(
  content: Buffer,
  { key, nextGroup, onEntry }: ScanOptions,
): Generator<number, ScannedFile, void> {
  const damage: Damage[] = []
  let expected = nextGroup
  let end = 0
  for (let at = 0; at + GROUP_HEADER_BYTES <= content.length; ) {
    yield at + GROUP_HEADER_BYTES
    const bytes = groupBytesAt(content, at, key)
    yield at + bytes
    if (bytes === 0 || !isGroupWhole(content, at, at + bytes)) {
      at += BLOCK_BYTES
      continue
    }
    const group = readInt64(content, at + NUMBER_AT)
    if (at > end || (expected !== null && group !== expected)) damage.push({ position: at })
    readEntries(content, { at: at + GROUP_HEADER_BYTES, end: at + bytes }, onEntry)
    expected = group + 1
    at += Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES
    end = at
  }
  return { damage, nextGroup: expected }
}

/** The size of the group that begins there, as its header tells; 0 if there is none. */
function groupBytesAt(content: Buffer, at: number, key: Buffer): number {
  if (content.readUInt32BE(at) !== MAGIC || key.compare(content, at + KEY_AT, at + KEY_AT + KEY_BYTES) !== 0) return 0
  const bytes = content.readUInt32BE(at + SIZE_AT)
  if (bytes < GROUP_HEADER_BYTES || at + bytes > content.length) return 0
  return bytes
}

function isGroupWhole(content: Buffer, at: number, end: number): boolean {
  return crc32c(content, at + CHECKED_FROM, end) === content.readUInt32BE(at + 4)
}

function readEntries(
  content: Buffer,
  range: { readonly at: number; readonly end: number },
  onEntry: (entry: Entry) => void,
): void {
  let { at } = range
  while (at < range.end) {
    const kind = content.readUInt16BE(at)
    const nameEnd = at + ENTRY_HEADER_BYTES + content.readUInt16BE(at + 2)
    const name = content.toString('utf8', at + ENTRY_HEADER_BYTES, nameEnd)
    const segment = readInt64(content, at + 4)
    const bytes = content.readUInt32BE(at + 24)
    assert(kind === BATCHES || kind === FORGET, 'A group whose checksum is right has entries that this version knows')
    if (kind === FORGET) onEntry({ kind: 'forget', name, below: segment })
    else
      onEntry({
        kind: 'batches',
        name,
        segment,
        position: content.readUInt32BE(at + 12),
        previousBytes: content.readUInt32BE(at + 16),
        previousCrc: content.readUInt32BE(at + 20),
        bytes,
        at: nameEnd,
      })
    at = nameEnd + bytes
  }
  assert(at === range.end, 'Entries fill their group')
}
