/**
 * Builds the requests for the raw load generators, and finds the positions of the fields that the generators modify or
 * read.
 *
 * A position is found by encoding a message twice, with 0 and with 1 in the field. The only byte that differs is the
 * last byte of the field.
 */
import { assert } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import { encodeRequest, encodeResponse } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { BatchBuilder, type Codec } from '@ottla/protocol/records'
import { valuesOf } from './load/values.ts'

/** The content of a Produce request: one batch for each partition. */
export interface Batches {
  readonly partitions: number
  /** The number of records in each batch. */
  readonly records: number
  readonly valueBytes: number
  readonly codec?: Codec
}

export interface ProduceFrameOptions {
  readonly topic: string
  readonly partition: number
  readonly acks: 1 | -1
  readonly recordCount: number
  readonly valueBytes: number
  readonly timestampMs: number
}

/**
 * The latest API versions that identify topics by name, and whose responses have fixed positions for all fields before
 * the records.
 */
const PRODUCE_VERSION = 8
const FETCH_VERSION = 11
const REQUEST_TIMEOUT_MS = 30_000
const FETCH_WAIT_MS = 500
const FETCH_BYTES_MAX = 1024 * 1024
const INT16_BYTES = 2
const INT32_BYTES = 4
const INT64_BYTES = 8

export function produceFrame(options: ProduceFrameOptions): Buffer {
  const { topic, partition, acks } = options
  return encodeProduce(topic, acks, [{ index: partition, records: batchOf(options) }])
}

/** Returns a Produce frame with acks=all, and the same batch of JSON values for each partition. */
export function batchesFrame(topic: string, { partitions, records, valueBytes, codec = 'none' }: Batches): Buffer {
  const batch = batchOfValues(valuesOf(valueBytes).slice(0, records), { timestampMs: systemClock.wallMs(), codec })
  const batches = Array.from({ length: partitions }, (_, index) => ({ index, records: batch }))
  return encodeProduce(topic, -1, batches)
}

function encodeProduce(name: string, acks: 1 | -1, partitionData: { index: number; records: Buffer }[]): Buffer {
  const request = { acks, timeoutMs: REQUEST_TIMEOUT_MS, topicData: [{ name, partitionData }] }
  return Buffer.concat(encodeRequest(Produce, PRODUCE_VERSION, { correlationId: 0, clientId: 'bench' }, request))
}

/** Position of the int16 error code in the response to a produce frame for this topic. */
export function produceErrorAt(topic: string): number {
  const encode = (errorCode: number): Buffer => {
    const partitionResponses = [{ index: 0, errorCode, baseOffset: 0 }]
    return Buffer.concat(
      encodeResponse(Produce, PRODUCE_VERSION, 0, { responses: [{ name: topic, partitionResponses }] }),
    )
  }
  return fieldAt(encode(0), encode(1), INT16_BYTES)
}

/** Returns a long-polling Fetch frame for partition 0 from offset 0, without a fetch session. */
export function fetchFrame(topic: string): Buffer {
  return encodeFetch(topic, 0)
}

/** Position of the int64 offset in a fetch frame. */
export function fetchOffsetAt(topic: string): number {
  return fieldAt(encodeFetch(topic, 0), encodeFetch(topic, 1), INT64_BYTES)
}

/** Position of the partition's int16 error code in the response to a fetch frame. */
export function fetchErrorAt(topic: string): number {
  return fieldAt(encodeFetched(topic, 0), encodeFetched(topic, 1), INT16_BYTES)
}

/** Position of the int32 length of the records in the response to a fetch frame. */
export function fetchRecordsAt(topic: string): number {
  return encodeFetched(topic, 0).length - INT32_BYTES
}

function batchOfValues(
  values: readonly (Buffer | string)[],
  { timestampMs, codec }: { timestampMs: number; codec: Codec },
): Buffer {
  const builder = new BatchBuilder({ bytesMax: Number.POSITIVE_INFINITY, codec })
  for (const value of values) builder.append({ timestampMs, key: null, value })
  return builder.build()
}

type BatchOptions = Pick<ProduceFrameOptions, 'recordCount' | 'valueBytes' | 'timestampMs'>

function batchOf({ recordCount, valueBytes, timestampMs }: BatchOptions): Buffer {
  const values = new Array<Buffer>(recordCount).fill(Buffer.alloc(valueBytes, 'ottla '))
  return batchOfValues(values, { timestampMs, codec: 'none' })
}

function encodeFetch(topic: string, fetchOffset: number): Buffer {
  const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: FETCH_BYTES_MAX }]
  const request = { maxWaitMs: FETCH_WAIT_MS, minBytes: 1, maxBytes: FETCH_BYTES_MAX, topics: [{ topic, partitions }] }
  return Buffer.concat(encodeRequest(Fetch, FETCH_VERSION, { correlationId: 0, clientId: 'bench' }, request))
}

/**
 * Encodes a Fetch response without records and without aborted transactions, which read_uncommitted consumers never
 * receive.
 */
function encodeFetched(topic: string, errorCode: number): Buffer {
  const partition = {
    partitionIndex: 0,
    errorCode,
    highWatermark: 0,
    abortedTransactions: null,
    records: Buffer.alloc(0),
  }
  return Buffer.concat(encodeResponse(Fetch, FETCH_VERSION, 0, { responses: [{ topic, partitions: [partition] }] }))
}

function fieldAt(withZero: Buffer, withOne: Buffer, fieldBytes: number): number {
  assert(withZero.length === withOne.length, 'A fixed-size field must not change the message length')
  const lastByteAt = withZero.findIndex((byte, at) => byte !== withOne[at])
  assert(lastByteAt >= 0, 'The field must be in the message')
  return lastByteAt - fieldBytes + 1
}
