/** The types of the consumers that `Kafka` returns for typed topics. decoding.ts has their behavior. */
import type { BulkConsumer } from './bulk/bulk-consumer.ts'
import type { BulkContext, BulkForEachOptions } from './bulk/bulk-consumer-options.ts'
import type { DecodingTopic, TypedConsumerRecord } from './decoding.ts'
import type { FetchedBatch } from './fetched-batch.ts'
import type { HandlerContext } from './group/handler-call.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { ForEachOptions } from './group-consumer-options.ts'

/** The options of a consumer whose `topics` may be typed. */
export type WithTopics<Options, Topic> = Omit<Options, 'topics'> & { readonly topics: readonly Topic[] }

/** The type of the keys or values that a consumer of these topics delivers. A topic's name gives Buffers. */
export type DecodedPart<Topic, Part extends 'key' | 'value'> = Topic extends { decode(record: never): infer Result }
  ? Exclude<Extract<Awaited<Result>, TypedConsumerRecord<unknown, unknown> & { error: null }>[Part], null>
  : Buffer

/** A FetchedBatch whose records are decoded. */
export interface TypedBatch<Value, Key> extends Omit<FetchedBatch, 'records' | 'startingAt'> {
  records(): TypedConsumerRecord<Value, Key>[]
  startingAt(fromOffset: number): TypedBatch<Value, Key>
}

/** A GroupConsumer of typed topics, which delivers decoded keys and values. */
export interface TypedConsumer<Value, Key>
  extends Omit<GroupConsumer, 'forEach' | 'forEachBatch' | 'records' | 'batches' | 'subscribe'> {
  forEach(
    handler: (record: TypedConsumerRecord<Value, Key>, context: HandlerContext) => unknown,
    options?: ForEachOptions,
  ): Promise<void>
  forEachBatch(
    handler: (batch: TypedBatch<Value, Key>, context: HandlerContext) => unknown,
    options?: ForEachOptions,
  ): Promise<void>
  records(options?: { signal?: AbortSignal }): AsyncGenerator<TypedConsumerRecord<Value, Key>, void, void>
  batches(options?: { signal?: AbortSignal }): AsyncGenerator<TypedBatch<Value, Key>, void, void>
  subscribe(topics: readonly (string | DecodingTopic<Value, Key>)[]): Promise<void>
}

/** A BulkConsumer of typed topics, which delivers decoded keys and values. */
export interface TypedBulkConsumer<Value, Key> extends Omit<BulkConsumer, 'forEach'> {
  forEach(
    handler: (records: TypedConsumerRecord<Value, Key>[], context: BulkContext) => unknown,
    options?: BulkForEachOptions,
  ): Promise<void>
}
