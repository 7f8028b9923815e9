/**
 * A topic with typed keys and values. It encodes for any producer or transaction, and decodes the records of any
 * consumer. A decoding failure is returned as a result, and never stops a consumer.
 */

import { errorMessageOf, recognizeAcrossCopies } from '@ottla/base'
import type { RecordBytes } from '@ottla/protocol/records'
import type { WaitOptions } from './abort.ts'
import type { ConsumerRecord } from './consumer/fetched-batch.ts'
import { SchemaRegistryError } from './errors.ts'
import { type Format, formats, type NewRecordPart, type RecordPart, rejectSchema } from './formats.ts'
import type { RecordMetadata } from './producer/delivery-reports.ts'
import { copyOf, headerList, type NewRecord, ownBytes, type ProducerRecord } from './producer/producer-record.ts'
import { checkNames } from './unknown-options.ts'

/** A Kafka, a Producer or a Transaction. */
export interface Sender {
  send(topic: string, record: ProducerRecord, options?: WaitOptions): Promise<RecordMetadata>
  /** Like `send`, for a record that is still being encoded. @internal */
  sendSoon?(topic: string, coming: Promise<ProducerRecord>, options?: WaitOptions): Promise<RecordMetadata>
}

export interface TypedRecord<K, V> extends Omit<ProducerRecord, 'key' | 'value'> {
  readonly key?: K | null
  /** The record value. A null value is a tombstone, which deletes the key from a compacted topic. */
  readonly value: V | null
}

/** A typed record whose headers may also be an object. */
export type NewTypedRecord<K, V> = Omit<TypedRecord<K, V>, 'headers'> & Pick<NewRecord, 'headers'>

/** The result of decoding a record. If `error` is set, the key and value are the record's raw bytes. */
export type DecodedRecord<K, V> =
  | (Omit<ConsumerRecord, 'key' | 'value'> & {
      readonly error: null
      readonly key: K | null
      readonly value: V | null
    })
  | (ConsumerRecord & { readonly error: DecodingError })

/** The key or value of a record does not match the format of its typed topic. `cause` gives the reason. */
export class DecodingError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = 'DecodingError'
  }
}

recognizeAcrossCopies({ DecodingError })

/** A Format or an AsyncFormat. For an AsyncFormat, `Out` is a promise. */
interface AnyFormat<In, Out> {
  /** Only a schema has this property. Its type puts the advice into the compiler's error. */
  readonly '~standard'?: 'This is a schema, not a format: write formats.json(schema)'
  readonly isAsync?: true
  encode(value: In, part: NewRecordPart): RecordBytes | Promise<RecordBytes>
  decode(bytes: Buffer, part: RecordPart): Out
}

export interface TopicFormats<KIn, KOut, VIn, VOut> {
  /** The format of the keys. Default: text. */
  readonly key?: AnyFormat<KIn, KOut>
  readonly value: AnyFormat<VIn, VOut>
}

/** Whether a format's output type is a promise. `any` is treated as synchronous. */
type IsAsync<Out> = 0 extends 1 & Out ? false : Out extends Promise<unknown> ? true : false

/** The result type, wrapped in a promise if the key or value format is asynchronous. */
export type Decoded<K, V, Result> = true extends IsAsync<K> | IsAsync<V> ? Promise<Result> : Result

type Encoded = ProducerRecord | Promise<ProducerRecord>

/** A topic whose keys and values have a type: they are encoded when they are sent, and decoded when they are read. */
export class TypedTopic<VIn, VOut = VIn, KIn = string, KOut = KIn> {
  readonly name: string
  readonly #key: AnyFormat<KIn, KOut>
  readonly #value: AnyFormat<VIn, VOut>
  readonly #isAsync: boolean
  /** Settles when all earlier records are encoded. Null if no encoding is in progress. */
  #earlier: Promise<void> | null = null

  constructor(name: string, options: TopicFormats<KIn, KOut, VIn, VOut>) {
    rejectSchema('value', options)
    // `formats` of another topic may be passed, which includes `isAsync`.
    checkNames('TypedTopic', options, { key: true, value: true, isAsync: false })
    const { key, value } = options
    rejectSchema('key', key)
    rejectSchema('value', value)
    this.name = name
    this.#key = key ?? (formats.text as unknown as Format<KIn, KOut>)
    this.#value = value
    this.#isAsync = [this.#key, value].some(({ isAsync }) => isAsync === true)
  }

  /**
   * Exposes the formats to the streams library, which partitions by key bytes and avoids copying in `encode` and
   * `decode`. @internal
   */
  get formats(): Required<TopicFormats<KIn, KOut, VIn, VOut>> & { readonly isAsync: boolean } {
    return { key: this.#key, value: this.#value, isAsync: this.#isAsync }
  }

  /**
   * Encodes a record and sends it with the producer or transaction, in call order. Besides send errors, rejects if the
   * key or value does not match the topic's format, and with SchemaRegistryError if a registry request fails. `options`
   * is as for `producer.send`, and does not apply in a transaction.
   */
  send(to: Sender, record: NewTypedRecord<KIn, VIn>, options?: WaitOptions): Promise<RecordMetadata> {
    let encoded: Encoded
    try {
      encoded = this.#encoded(record)
    } catch (error) {
      encoded = Promise.reject(error)
    }
    if (!isPromise(encoded) && this.#earlier === null) return to.send(this.name, encoded, options)
    const coming = this.#afterEarlier(isPromise(encoded) ? encoded : copyOf(encoded))
    return to.sendSoon?.(this.name, coming, options) ?? coming.then((ready) => to.send(this.name, ready, options))
  }

  /**
   * Encodes a record for `send` or `sendBatch`. Throws or rejects if the key or value does not match the topic's
   * format.
   */
  encode(record: NewTypedRecord<KIn, VIn>): Decoded<KOut, VOut, ProducerRecord> {
    const encoded = this.#isAsync ? this.#later(record) : this.#encoded(record)
    return encoded as Decoded<KOut, VOut, ProducerRecord>
  }

  /**
   * Decodes a record, and never throws. With an asynchronous format, returns a promise, which rejects with
   * SchemaRegistryError if the registry is unavailable. In that case the record may still be valid, so do not skip it.
   */
  decode(record: ConsumerRecord): Decoded<KOut, VOut, DecodedRecord<Awaited<KOut>, Awaited<VOut>>> {
    const decoded = this.#isAsync ? this.#decodedLater(record) : this.#decoded(record)
    return decoded as Decoded<KOut, VOut, DecodedRecord<Awaited<KOut>, Awaited<VOut>>>
  }

  async #later(record: NewTypedRecord<KIn, VIn>): Promise<ProducerRecord> {
    return await this.#encoded(record)
  }

  #encoded({ key = null, value, ...given }: NewTypedRecord<KIn, VIn>): Encoded {
    const rest = given as Omit<ProducerRecord, 'key' | 'value'>
    if (given.headers !== undefined) given.headers = headerList(given.headers)
    const headers = this.#isAsync
      ? (rest.headers ?? []).map((one) => ({ key: one.key, value: ownBytes(one.value) }))
      : []
    const { name: topic } = this
    const keyBytes = key === null ? null : this.#key.encode(key, { topic, part: 'key', headers })
    // This prevents an unhandled rejection if encoding the value fails before the key is awaited.
    if (isPromise(keyBytes)) keyBytes.catch(() => {})
    const valueBytes = value === null ? null : this.#value.encode(value, { topic, part: 'value', headers })
    const others = this.#isAsync ? { ...rest, headers } : rest
    if (!isPromise(keyBytes) && !isPromise(valueBytes)) return { ...others, key: keyBytes, value: valueBytes }
    return Promise.all([ownBytes(keyBytes), ownBytes(valueBytes)]).then(([readyKey, readyValue]) => {
      return { ...others, key: readyKey, value: readyValue }
    })
  }

  /**
   * Resolves only after all earlier records are encoded. Otherwise records with a cached schema would overtake records
   * that wait for their schema.
   */
  #afterEarlier(encoded: Encoded): Promise<ProducerRecord> {
    const mine = Promise.all([encoded, this.#earlier]).then(([record]) => record)
    const done = Promise.allSettled([mine, this.#earlier]).then(() => {
      if (this.#earlier === done) this.#earlier = null
    })
    this.#earlier = done
    return mine
  }

  #decoded(record: ConsumerRecord): DecodedRecord<KOut, VOut> {
    const { topic, headers } = record
    let part: RecordPart['part'] = 'key'
    try {
      const key = record.key === null ? null : this.#key.decode(record.key, { topic, part, headers })
      part = 'value'
      const value = record.value === null ? null : this.#value.decode(record.value, { topic, part, headers })
      return { ...record, error: null, key, value }
    } catch (cause) {
      return undecoded(record, part, cause)
    }
  }

  async #decodedLater(record: ConsumerRecord): Promise<DecodedRecord<Awaited<KOut>, Awaited<VOut>>> {
    const { topic, headers } = record
    let part: RecordPart['part'] = 'key'
    try {
      const key = record.key === null ? null : await this.#key.decode(record.key, { topic, part, headers })
      part = 'value'
      const value = record.value === null ? null : await this.#value.decode(record.value, { topic, part, headers })
      return { ...record, error: null, key, value }
    } catch (cause) {
      if (cause instanceof SchemaRegistryError) throw cause
      return undecoded(record, part, cause)
    }
  }
}

function undecoded(
  record: ConsumerRecord,
  part: RecordPart['part'],
  cause: unknown,
): ConsumerRecord & { error: DecodingError } {
  const { topic, partition, offset } = record
  const reason = errorMessageOf(cause)
  const text = `Cannot decode the ${part} of the record at offset ${offset} of "${topic}-${partition}": ${reason}`
  return { ...record, error: new DecodingError(text, { cause }) }
}

function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof value === 'object' && value !== null && 'then' in value
}
