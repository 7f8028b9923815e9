/**
 * The format of a batch reference, which the log of a diskless partition stores in place of a batch whose records are
 * in an object store.
 *
 * | bytes | content                                                                                    |
 * | ----- | ------------------------------------------------------------------------------------------ |
 * | 61    | the header of the batch, with its own size and checksum, and `REFERENCE_FLAG` in the attributes |
 * | 16    | the writer of the object: see `objectKey`                                                   |
 * | 4     | the id of the broker that wrote it                                                          |
 * | 4     | the number of the object                                                                    |
 * | 4     | the size of the object                                                                      |
 * | 4     | where the batch begins in the object                                                        |
 * | 4     | the size of the batch                                                                       |
 * | 4     | the checksum in the header of the batch: to detect a different batch                         |
 *
 * All numbers are big-endian. A reference acts as a batch for all code that reads only headers: segments, indexes,
 * recovery, replication, producers, transactions. It is validated like a batch, so recovery removes torn references.
 * Only `ReferencedBatches` reads the referenced records.
 */
import { assert } from '@ottla/base'
import type { Uuid } from '@ottla/protocol'
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchBaseOffset,
  batchCrc,
  batchSize,
  emptiedBatch,
  headerToRewrite,
  LOG_OVERHEAD,
  writeBatchHeader,
} from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'

/** The attribute bit that marks a reference. Kafka uses only bits 0 to 6. */
const REFERENCE_FLAG = 0x100
/** The size of the offset, length and leader epoch fields, which the log assigns to a batch on append. */
const ASSIGNED_BYTES = 16
const BATCH_CRC_AT = 17
export const REFERENCE_BYTES = BATCH_OVERHEAD + 40

export const DELETED_PREFIX = 'diskless-deleted/'

const WRITER_AT = BATCH_OVERHEAD
const BROKER_AT = WRITER_AT + 16
const NUMBER_AT = BROKER_AT + 4
const OBJECT_BYTES_AT = NUMBER_AT + 4
const POSITION_AT = OBJECT_BYTES_AT + 4
const SIZE_AT = POSITION_AT + 4
const CRC_AT = SIZE_AT + 4

/** An object with batches of many partitions. */
export interface SharedObject {
  /** The id of the writer. It is random, and changes each time the broker starts. */
  readonly writer: Uuid
  readonly brokerId: number
  /** The object's sequence number among the objects of the same writer. */
  readonly number: number
  readonly bytes: number
}

export type ObjectName = Omit<SharedObject, 'bytes'>

export interface BatchLocation {
  readonly object: SharedObject
  readonly position: number
  readonly size: number
}

export function isReference(buffer: Buffer, at: number): boolean {
  return (batchAttributes(buffer, at) & REFERENCE_FLAG) !== 0
}

/** Creates the reference to a batch that has been stored at this location. */
export function formatReference(batch: Buffer, { object, position, size }: BatchLocation): Buffer {
  assert(batchSize(batch, 0) === size, 'A batch location must have the size of its batch')
  const reference = Buffer.allocUnsafe(REFERENCE_BYTES)
  reference.write(object.writer, WRITER_AT, 16, 'base64url')
  reference.writeInt32BE(object.brokerId, BROKER_AT)
  reference.writeUInt32BE(object.number, NUMBER_AT)
  reference.writeUInt32BE(object.bytes, OBJECT_BYTES_AT)
  reference.writeUInt32BE(position, POSITION_AT)
  reference.writeUInt32BE(size, SIZE_AT)
  reference.writeUInt32BE(batchCrc(batch, 0), CRC_AT)
  const header = headerToRewrite(batch, 0)
  const attributes = header.attributes | REFERENCE_FLAG
  writeBatchHeader(reference, 0, { ...header, sizeBytes: REFERENCE_BYTES, attributes })
  return reference
}

/** Parses the object store location from a reference. Throws CorruptLogError if it is invalid. */
export function locationOf(reference: Buffer, at: number): BatchLocation {
  const location = {
    object: {
      writer: reference.toString('base64url', at + WRITER_AT, at + BROKER_AT),
      brokerId: reference.readInt32BE(at + BROKER_AT),
      number: reference.readUInt32BE(at + NUMBER_AT),
      bytes: reference.readUInt32BE(at + OBJECT_BYTES_AT),
    },
    position: reference.readUInt32BE(at + POSITION_AT),
    size: reference.readUInt32BE(at + SIZE_AT),
  }
  const isValid = location.size >= BATCH_OVERHEAD && location.position + location.size <= location.object.bytes
  if (!isValid || batchSize(reference, at) !== REFERENCE_BYTES) {
    throw new CorruptLogError(
      `The reference at offset ${batchBaseOffset(reference, at)} does not contain a valid batch location`,
    )
  }
  return location
}

/** Whether `next` begins where `location` ends, so that one request can read both. */
export function followsInObject(location: BatchLocation, next: BatchLocation): boolean {
  const isSameObject = location.object.number === next.object.number && location.object.writer === next.object.writer
  return isSameObject && next.position === location.position + location.size
}

/** A human-readable location of the batch's records, or null if the batch is not a valid reference. */
export function describeReference(buffer: Buffer, at: number): string | null {
  if (!isReference(buffer, at) || batchSize(buffer, at) !== REFERENCE_BYTES) return null
  try {
    const { object, position, size } = locationOf(buffer, at)
    return `${size} bytes at ${position} of object ${object.brokerId}/${object.writer}/${numberText(object)}`
  } catch (error) {
    if (error instanceof CorruptLogError) return null
    throw error
  }
}

/** The empty batch that replaces a reference whose object is lost. */
export function withoutRecords(reference: Buffer): Buffer {
  return emptiedBatch(reference, REFERENCE_FLAG)
}

/** The number of bytes that a consumer receives for this stored batch or reference. */
export function readableBytes(buffer: Buffer, at: number): number {
  return isReference(buffer, at) ? buffer.readUInt32BE(at + SIZE_AT) : batchSize(buffer, at)
}

/**
 * Copies the reference's offset and leader epoch into the part of a batch that was read from its object. `at` is the
 * part's position in the batch. Throws CorruptLogError if the object contains a different batch there.
 */
export function restorePart(part: Buffer, at: number, reference: Buffer): void {
  const checked = Buffer.allocUnsafe(4)
  checked.writeUInt32BE(reference.readUInt32BE(CRC_AT))
  const isWhole = at <= BATCH_CRC_AT && at + part.length >= BATCH_CRC_AT + 4
  if (isWhole && part.compare(checked, 0, 4, BATCH_CRC_AT - at, BATCH_CRC_AT - at + 4) !== 0) {
    throw new CorruptLogError(
      `The object does not contain the expected batch for offset ${batchBaseOffset(reference, 0)}`,
    )
  }
  const head = Buffer.from(reference.subarray(0, ASSIGNED_BYTES))
  head.writeInt32BE(reference.readUInt32BE(SIZE_AT) - LOG_OVERHEAD, 8)
  if (at < head.length) head.copy(part, 0, at)
}

/** The key of the object that lists the broker's deleted objects. See deleted-objects.ts. */
export function deletedKey(clusterId: string, brokerId: number): string {
  return `${DELETED_PREFIX}${clusterId}/${brokerId}`
}

/**
 * The key prefix of all shared objects, or of those that one broker has written. Tiered topics never use this prefix.
 */
export function objectPrefix(clusterId: string, brokerId?: number): string {
  return `diskless/${clusterId}/${brokerId === undefined ? '' : `${brokerId}/`}`
}

export function writerPrefix(clusterId: string, { brokerId, writer }: Omit<ObjectName, 'number'>): string {
  return `${objectPrefix(clusterId, brokerId)}${writer}/`
}

export function objectKey(clusterId: string, object: SharedObject): string {
  return `${writerPrefix(clusterId, object)}${numberText(object)}`
}

/** Parses a key that begins with the cluster's `objectPrefix`. Returns null if it is not the key of a shared object. */
export function parseObjectKey(clusterId: string, key: string): ObjectName | null {
  const match = /^(0|[1-9]\d{0,9})\/([\w-]{22})\/(\d{10})$/.exec(key.slice(objectPrefix(clusterId).length))
  return match === null ? null : { brokerId: Number(match[1]), writer: match[2]!, number: Number(match[3]) }
}

function numberText({ number }: Pick<SharedObject, 'number'>): string {
  return String(number).padStart(10, '0')
}
