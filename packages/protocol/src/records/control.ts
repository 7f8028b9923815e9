/**
 * The format of control batches. Each has one uncompressed record, which occupies one offset and is not returned by
 * consumers.
 *
 * | part  | bytes                                                                                                   |
 * | ----- | ------------------------------------------------------------------------------------------------------- |
 * | key   | int16 version = 0, int16 type: 0 ABORT, 1 COMMIT, 2 LEADER_CHANGE, 3 SNAPSHOT_HEADER, 4 SNAPSHOT_FOOTER, |
 * |       | 5 KRAFT_VERSION, 6 KRAFT_VOTERS; Ottla extension: 100 MIRROR_END                                         |
 * | value | int16 version, message. For ABORT and COMMIT (EndTxnMarker) the message is int32 coordinatorEpoch, for   |
 * |       | MIRROR_END the id of the mirror topic as text. Earlier versions of Ottla write no value for it.        |
 *
 * Later versions may add fields at the end of the key and the value. Such fields are ignored.
 */
import { assert } from '@ottla/base'
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchesIn,
  CONTROL_FLAG,
  emptiedBatch,
  isControl,
  isTransactional,
  nextBatchAt,
} from './batch.ts'
import { readRecords } from './record.ts'
import { RecordFormatError } from './record-cursor.ts'

const CONTROL_ABORT = 0
const CONTROL_COMMIT = 1
/**
 * Marks the end of the records mirrored from another cluster, whose producer ids may collide with those of this
 * cluster.
 */
const CONTROL_MIRROR_END = 100

const KEY_BYTES_MIN = 4
const TYPE_AT = 2
const VERSION_BYTES = 2
const END_TRANSACTION_VALUE_BYTES = 6

/** The end marker of a transaction, or another control record, which only Kafka's controllers and snapshots write. */
export type ControlRecord =
  | {
      readonly kind: 'end-transaction'
      readonly offset: number
      readonly commit: boolean
      readonly coordinatorEpoch: number
    }
  | { readonly kind: 'other'; readonly offset: number; readonly type: number; readonly value: Buffer | null }

/** Reads the record of the control batch at the start of the buffer. Throws RecordFormatError if it is malformed. */
export function readControlRecord(batch: Buffer): ControlRecord {
  assert(
    batch.length >= BATCH_OVERHEAD && isControl(batchAttributes(batch, 0)),
    'The buffer must start with a control batch',
  )
  const [record, ...others] = readRecords(batch)
  if (record === undefined || others.length > 0) throw malformed('it does not have exactly one record')
  const { key, value, offset } = record
  if (key === null || key.length < KEY_BYTES_MIN) throw malformed('its key is too short')
  const type = key.readInt16BE(TYPE_AT)
  if (type !== CONTROL_ABORT && type !== CONTROL_COMMIT) return { kind: 'other', offset, type, value }
  if (value === null || value.length < END_TRANSACTION_VALUE_BYTES) throw malformed('its value is too short')
  const coordinatorEpoch = value.readInt32BE(VERSION_BYTES)
  return { kind: 'end-transaction', offset, commit: type === CONTROL_COMMIT, coordinatorEpoch }
}

/** The key of an end-transaction marker, version 0. */
export function endTransactionKey(commit: boolean): Buffer {
  const key = Buffer.alloc(KEY_BYTES_MIN)
  key.writeInt16BE(commit ? CONTROL_COMMIT : CONTROL_ABORT, TYPE_AT)
  return key
}

export function mirrorEndKey(): Buffer {
  const key = Buffer.alloc(KEY_BYTES_MIN)
  key.writeInt16BE(CONTROL_MIRROR_END, TYPE_AT)
  return key
}

export function mirrorEndValue(topicId: string): Buffer {
  return Buffer.concat([Buffer.alloc(VERSION_BYTES), Buffer.from(topicId)])
}

/**
 * Returns the id of the mirror topic from the mirror end marker at the start of the buffer. Returns null if the batch
 * has no id, and undefined if it is not a mirror end marker. Throws like `readControlRecord`.
 */
export function endedMirrorOf(batch: Buffer): string | null | undefined {
  const record = readControlRecord(batch)
  if (record.kind !== 'other' || record.type !== CONTROL_MIRROR_END) return undefined
  return record.value === null ? null : record.value.toString('latin1', VERSION_BYTES)
}

/**
 * Whether the control batch at the start of the buffer is a mirror end marker (see `buildMirrorEndBatch`). Throws like
 * `readControlRecord`.
 */
export function isMirrorEnd(batch: Buffer): boolean {
  return endedMirrorOf(batch) !== undefined
}

/**
 * Replaces each mirror end marker with an empty batch, or returns the buffer unchanged if it contains no marker. Some
 * clients, such as kafka-go, deliver control records to the application. Outside of transactions, a topic has no other
 * control batches.
 */
export function withoutMirrorEnds(batches: Buffer): Buffer {
  for (let at = 0, next = nextBatchAt(batches, 0); next > 0; at = next, next = nextBatchAt(batches, at)) {
    if (!isPrivate(batches, at)) continue
    const rest = Array.from(batchesIn(batches.subarray(at)), (batch) =>
      isPrivate(batch, 0) ? emptiedBatch(batch, CONTROL_FLAG) : batch,
    )
    return Buffer.concat([batches.subarray(0, at), ...rest])
  }
  return batches
}

function isPrivate(buffer: Buffer, at: number): boolean {
  const attributes = batchAttributes(buffer, at)
  return isControl(attributes) && !isTransactional(attributes)
}

/** The value of an end-transaction marker, version 0. */
export function endTransactionValue(coordinatorEpoch: number): Buffer {
  const value = Buffer.alloc(END_TRANSACTION_VALUE_BYTES)
  value.writeInt32BE(coordinatorEpoch, VERSION_BYTES)
  return value
}

function malformed(reason: string): RecordFormatError {
  return new RecordFormatError(`Cannot read control batch: ${reason}`)
}
