/** Owns the options of a producer and their defaults. */
import { CODECS, type Codec, compress, MissingModuleError } from '@ottla/protocol/records'
import type { PartitionerOption } from './chosen-partitions.ts'

export interface ProducerOptions {
  /**
   * Who acknowledges a record: `all` in-sync replicas (the default), 1 for the leader alone, 0 for no acknowledgement.
   * Only `all` is idempotent.
   */
  readonly acks?: 'all' | 1 | 0
  /** `none` when left out. */
  readonly compression?: Codec
  /** For gzip (1 to 9) and zstd (1 to 22). */
  readonly compressionLevel?: number
  /**
   * How long an open batch waits for more records, in ms. With 0, the default, it is sent as soon as no other batch of
   * the partition is in flight.
   */
  readonly lingerMs?: number
  /** Of a batch before compression. 256 KiB when left out. */
  readonly batchBytesMax?: number
  /** Of a request. 1,000,000 when left out, a little less than brokers accept. */
  readonly requestBytesMax?: number
  /** Of a record. A record larger than requestBytesMax is sent alone. Default: requestBytesMax. */
  readonly recordBytesMax?: number
  /** Of records without an outcome. Above it send and sendBatch wait. 32 MiB when left out. */
  readonly bufferBytesMax?: number
  /** Calls that wait for room. Further ones fail with OverloadError. 100,000 when left out. */
  readonly waitingSendsMax?: number
  /** From the call until its records are given up, in ms. 120,000 when left out. */
  readonly deliveryTimeoutMs?: number
  /** From sending a batch to its acknowledgement, in ms. After that it is sent again. 30,000 when left out. */
  readonly requestTimeoutMs?: number
  /** How long to look for a topic that does not exist yet, in ms. 5,000 when left out. */
  readonly topicTimeoutMs?: number
  /** Lets the broker create a missing topic, if its settings allow that. True when left out, as in Kafka. */
  readonly autoCreateTopics?: boolean
  /**
   * For transactions: a name for this producer that stays the same when the program starts again. A new producer with
   * the same name fences the old one, and aborts the transaction that it has left open.
   */
  readonly transactionalId?: string
  /** After this long the coordinator aborts an open transaction, in ms. 60,000 when left out. */
  readonly transactionTimeoutMs?: number
  /**
   * Chooses the partition of each record that names none: a function, or `kafkajs-legacy` for topics whose older records were placed by
   * kafkajs 1. When left out, the key decides as in Java's client; records without a key are spread evenly.
   */
  readonly partitioner?: PartitionerOption
}

type Optional = 'compressionLevel' | 'recordBytesMax' | 'transactionalId' | 'partitioner'
/** The options with their defaults. */
export type ProducerSettings = Required<Omit<ProducerOptions, Optional>> & Pick<ProducerOptions, Optional>

export const PRODUCER_DEFAULTS: ProducerSettings = {
  acks: 'all',
  compression: 'none',
  lingerMs: 0,
  batchBytesMax: 256 * 1024,
  requestBytesMax: 1_000_000,
  bufferBytesMax: 32 * 1024 * 1024,
  waitingSendsMax: 100_000,
  deliveryTimeoutMs: 120_000,
  requestTimeoutMs: 30_000,
  topicTimeoutMs: 5_000,
  autoCreateTopics: true,
  transactionTimeoutMs: 60_000,
}

/**
 * Compresses a byte, so that a program learns now what it could not send later. Throws MissingModuleError if the native module of the
 * codec is missing, and RangeError for an unknown codec or level.
 */
export function checkCompression({ compression, compressionLevel }: ProducerSettings): void {
  if (!CODECS.includes(compression)) {
    throw new RangeError(`There is no compression "${compression}": choose ${CODECS.join(', ')}`)
  }
  try {
    compress(compression, Buffer.alloc(1), compressionLevel)
  } catch (cause) {
    if (cause instanceof MissingModuleError) throw cause
    const reason = (cause as Error).message
    throw new RangeError(`Cannot compress with ${compression} at compressionLevel ${compressionLevel}: ${reason}`, {
      cause,
    })
  }
}
