/**
 * Predicts whether the producer or the broker would reject a record, so that it can go to `failed()` instead of failing
 * the commit. Pure.
 */
import { type ProducerOptions, type ProducerRecord, sizeOf } from '@ottla/client/producer'
import { compress } from '@ottla/protocol/records'

/** The producer's default for `recordBytesMax`. */
const RECORD_BYTES_MAX = 1_000_000

export interface Destination {
  readonly topic: string
  /** The settings of the topic. Empty if the application may not describe it. */
  readonly configs: ReadonlyMap<string, string | null>
  readonly producer: Pick<ProducerOptions, 'compression' | 'compressionLevel' | 'recordBytesMax' | 'requestBytesMax'>
  readonly nowMs: number
}

/** Returns the reason, or null if the record is acceptable. */
export function refusalOf(record: ProducerRecord, destination: Destination): string | null {
  const reason = sizeRefusal(record, destination) ?? contentRefusal(record, destination)
  return reason === null ? null : `Cannot send a record to "${destination.topic}": ${reason}`
}

function sizeRefusal(record: ProducerRecord, { configs, producer }: Destination): string | null {
  const { requestBytesMax = RECORD_BYTES_MAX, recordBytesMax = requestBytesMax, compression = 'none' } = producer
  const size = sizeOf(record)
  const exceeds = (name: string, limit: number): string => `it has ${size} bytes, but ${name} is ${limit}`
  if (size > recordBytesMax) return exceeds('recordBytesMax', recordBytesMax)
  const unpackedMax = limitOf(configs, 'max.decompressed.message.bytes')
  if (size > unpackedMax) return exceeds('max.decompressed.message.bytes', unpackedMax)
  const batchMax = limitOf(configs, 'max.message.bytes')
  if (size <= batchMax) return null
  // The broker applies this limit to the compressed batch.
  const value = Buffer.from((record.value ?? '') as Uint8Array)
  const savedBytes =
    compression === 'none' ? 0 : value.length - compress(compression, value, producer.compressionLevel).length
  return size - savedBytes > batchMax ? exceeds('max.message.bytes', batchMax) : null
}

function contentRefusal({ key, timestampMs }: ProducerRecord, { configs, nowMs }: Destination): string | null {
  if ((key ?? null) === null && configs.get('cleanup.policy')?.includes('compact') === true)
    return 'it has no key, but the topic is compacted'
  if (timestampMs === undefined || configs.get('message.timestamp.type') === 'LogAppendTime') return null
  const name = timestampMs < nowMs ? 'message.timestamp.before.max.ms' : 'message.timestamp.after.max.ms'
  return Math.abs(timestampMs - nowMs) > limitOf(configs, name)
    ? `its timestamp ${timestampMs} is beyond ${name}`
    : null
}

function limitOf(configs: Destination['configs'], name: string): number {
  return Number(configs.get(name) ?? Infinity)
}
