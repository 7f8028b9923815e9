/**
 * Owns the format of the journal's files, `.ottla_journal_<number>_<key>` in a log directory. Apache Kafka ignores
 * them.
 *
 * A file consists of groups. Each group is written with a single write, and fsynced before the next group is written. A
 * group begins at a multiple of 4096 bytes, and zeros fill the space between two groups and after the last one. Numbers
 * are big-endian:
 *
 * | bytes | content                                                            |
 * | ----- | ------------------------------------------------------------------ |
 * | 4     | `OJG1`                                                             |
 * | 4     | CRC-32C of all bytes of the group after this field                 |
 * | 8     | the key in the file's name                                         |
 * | 8     | the group number, which increases by one with each group           |
 * | 4     | the size of the group without the zeros                            |
 * | …     | entries, back to back                                              |
 *
 * An entry contains consecutive batches of one segment:
 *
 * | bytes | content                                                                    |
 * | ----- | -------------------------------------------------------------------------- |
 * | 2     | the type: 3                                                                |
 * | 2     | the size of the log key                                                    |
 * | 8     | the base offset of the segment                                             |
 * | 4     | the position of the batches in the segment                                 |
 * | 4     | the size of the batch before them                                          |
 * | 4     | the checksum of that batch                                                 |
 * | 4     | the size of the batches                                                    |
 * | …     | the log key: `<topic>-<partition>/<id>`, see ../files/incarnation-file.ts |
 * | …     | the batches                                                                |
 *
 * For the types 1 and 2, see ../legacy/first-journal.ts.
 *
 * Validity: checksum and key match. The key is random, so that no client record can be mistaken for a group.
 *
 * Crash rule: only the last group of a file can be torn, and nothing in it was acknowledged. If a valid group follows
 * invalid bytes, or a group number is skipped, the disk has lost groups that were durable.
 *
 * A file whose number begins with 0 is reused: it is an earlier file under a new name. Its earlier content was written
 * before the new key was chosen, so it has no valid group. Its last group is followed by an end mark, which the next
 * group overwrites: a block with `OJE1`, four zeros, the key, and zeros. A replay ignores the mark. Without it, a
 * destroyed last group would look like the earlier content.
 */
import { assert, freeBuffer } from '@ottla/base'
import { crc32c, readInt64, writeInt64 } from '@ottla/protocol/records'
import { JOURNAL_PREFIX } from '../files/file-names.ts'
import { FIRST_JOURNAL_TYPES } from '../legacy/first-journal.ts'

export const BLOCK_BYTES = 4096
export const KEY_BYTES = 8
const MAGIC = 0x4f4a4731
const END_MAGIC = 0x4f4a4531
const KEY_AT = 8
const CHECKED_FROM = 8
const NUMBER_AT = KEY_AT + KEY_BYTES
const SIZE_AT = NUMBER_AT + 8
export const GROUP_HEADER_BYTES = SIZE_AT + 4
const ENTRY_HEADER_BYTES = 28
const BATCHES = 3

const NAME = /^(\d{1,15})_([0-9a-f]{16})$/
const REUSED_PREFIX = `${JOURNAL_PREFIX}0`
/** The maximum buffer sizes that a journal retains after writing a small group and a large group, respectively. */
const RETAINED_BYTES = 64 * 1024
const RETAINED_BYTES_MAX = 2 * 1024 * 1024

/** The location of consecutive batches in a segment. */
export interface SegmentRange {
  /** The base offset of the segment. */
  readonly segment: number
  readonly position: number
  readonly previousBytes: number
  readonly previousCrc: number
  readonly bytes: number
}

export interface Entry extends SegmentRange {
  readonly logKey: string
  readonly batches: Buffer
}

export interface JournalFileName {
  readonly number: number
  readonly key: Buffer
}

export function journalFileName({ number, key }: JournalFileName, { isReused = false } = {}): string {
  assert(key.length === KEY_BYTES, 'The key of a journal file must have 8 bytes')
  return `${isReused ? REUSED_PREFIX : JOURNAL_PREFIX}${number}_${key.toString('hex')}`
}

export function isReusedFileName(name: string): boolean {
  return name.startsWith(REUSED_PREFIX)
}

export function endMarkOf(key: Buffer): Buffer {
  const block = Buffer.alloc(BLOCK_BYTES)
  block.writeUInt32BE(END_MAGIC, 0)
  key.copy(block, KEY_AT)
  return block
}

/** The key in these bytes, if they are the header of a group. */
export function keyIn(header: Buffer): Buffer {
  return header.subarray(KEY_AT, NUMBER_AT)
}

/** Returns null if the name is not that of a journal file. */
export function parseJournalFileName(name: string): JournalFileName | null {
  const match = name.startsWith(JOURNAL_PREFIX) ? NAME.exec(name.slice(JOURNAL_PREFIX.length)) : null
  return match === null ? null : { number: Number(match[1]), key: Buffer.from(match[2]!, 'hex') }
}

/** Returns the key that identifies a log in the journal. `name` is the name of the partition's directory. */
export function logKeyOf(name: string, incarnation: string): string {
  return `${name}/${incarnation}`
}

/** The incarnation is null in a journal written by an earlier release. */
export function parseLogKey(logKey: string): { readonly name: string; readonly incarnation: string | null } {
  const [name, incarnation = null] = logKey.split('/')
  return { name: name!, incarnation }
}

export function paddedBytes(bytes: number): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES
}

/** Buffers the journal entries for the next group commit. */
export class GroupBuffer {
  #buffer = Buffer.allocUnsafeSlow(RETAINED_BYTES)
  #bytes = GROUP_HEADER_BYTES

  get bytes(): number {
    return this.#bytes
  }

  /** Adds an entry, whose batches `copy` writes into the buffer. If `copy` throws, the buffer is unchanged. */
  add(logKey: Buffer, range: SegmentRange, copy: (into: Buffer, at: number) => void): void {
    const at = this.#bytes
    const batchesAt = at + ENTRY_HEADER_BYTES + logKey.length
    const buffer = this.#reserve(batchesAt + range.bytes)
    buffer.writeUInt16BE(BATCHES, at)
    buffer.writeUInt16BE(logKey.length, at + 2)
    writeInt64(buffer, range.segment, at + 4)
    buffer.writeUInt32BE(range.position, at + 12)
    buffer.writeUInt32BE(range.previousBytes, at + 16)
    buffer.writeUInt32BE(range.previousCrc, at + 20)
    buffer.writeUInt32BE(range.bytes, at + 24)
    buffer.set(logKey, at + ENTRY_HEADER_BYTES)
    copy(buffer, batchesAt)
    this.#bytes = batchesAt + range.bytes
  }

  /** Finalizes the group and returns its bytes, followed by `trailer`. They are valid until `clear` is called. */
  seal({ key, number }: JournalFileName, trailer: Buffer | null = null): Buffer {
    const end = paddedBytes(this.#bytes)
    const buffer = this.#reserve(end + (trailer?.length ?? 0))
    buffer.writeUInt32BE(MAGIC, 0)
    key.copy(buffer, KEY_AT)
    writeInt64(buffer, number, NUMBER_AT)
    buffer.writeUInt32BE(this.#bytes, SIZE_AT)
    buffer.writeUInt32BE(crc32c(buffer, CHECKED_FROM, this.#bytes), 4)
    return buffer.fill(0, this.#bytes, end).subarray(0, end + (trailer?.copy(buffer, end) ?? 0))
  }

  /**
   * Begins the next group. The buffer is reused, because the next group is likely to have the same size, and new memory
   * causes page faults.
   */
  clear(): void {
    const isTooLarge = this.#buffer.length > Math.max(RETAINED_BYTES, Math.min(4 * this.#bytes, RETAINED_BYTES_MAX))
    this.#bytes = GROUP_HEADER_BYTES
    if (!isTooLarge) return
    freeBuffer(this.#buffer)
    this.#buffer = Buffer.allocUnsafeSlow(RETAINED_BYTES)
  }

  #reserve(bytes: number): Buffer {
    if (paddedBytes(bytes) <= this.#buffer.length) return this.#buffer
    const larger = Buffer.allocUnsafeSlow(Math.max(paddedBytes(bytes), this.#buffer.length * 2))
    this.#buffer.copy(larger, 0, 0, this.#bytes)
    freeBuffer(this.#buffer)
    this.#buffer = larger
    return larger
  }
}

/** The size of the group that begins with these bytes, or 0 if they are not a valid group header with this file key. */
export function groupBytesOf(header: Buffer, key: Buffer): number {
  if (header.length < GROUP_HEADER_BYTES || header.readUInt32BE(0) !== MAGIC) return 0
  const bytes = header.readUInt32BE(SIZE_AT)
  return bytes >= GROUP_HEADER_BYTES && key.equals(keyIn(header)) ? bytes : 0
}

/** Parses a group. Returns null if its checksum is wrong. The entries share the memory of `group`. */
export function parseGroup(group: Buffer): { readonly number: number; readonly entries: Entry[] } | null {
  if (crc32c(group, CHECKED_FROM, group.length) !== group.readUInt32BE(4)) return null
  const entries: Entry[] = []
  for (let at = GROUP_HEADER_BYTES; at < group.length;) {
    const type = group.readUInt16BE(at)
    assert(
      type === BATCHES || FIRST_JOURNAL_TYPES.includes(type),
      'A group with a valid checksum must contain only known entry types',
    )
    const batchesAt = at + ENTRY_HEADER_BYTES + group.readUInt16BE(at + 2)
    const bytes = group.readUInt32BE(at + 24)
    entries.push({
      logKey: group.toString('utf8', at + ENTRY_HEADER_BYTES, batchesAt),
      segment: readInt64(group, at + 4),
      position: group.readUInt32BE(at + 12),
      previousBytes: group.readUInt32BE(at + 16),
      previousCrc: group.readUInt32BE(at + 20),
      bytes,
      batches: group.subarray(batchesAt, batchesAt + bytes),
    })
    at = batchesAt + bytes
  }
  return { number: readInt64(group, NUMBER_AT), entries }
}
