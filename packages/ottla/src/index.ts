/**
 * The module `ottla`: producers, consumers and admin functions. The entry points that build.ts lists are the public
 * interface of the package. All other code may change in any version.
 *
 *     import { Kafka } from 'ottla'
 *
 *     await using kafka = new Kafka({ brokers: '127.0.0.1:9092' })
 *     const producer = await kafka.producer()
 *     await producer.send('greetings', { value: 'hello, Franz' })
 */

export * from '@ottla/client/admin.ts'
export { blameOf } from '@ottla/client/blame.ts'
export { AddressError } from '@ottla/client/bootstrap.ts'
export { type Client, type ClientOptions, openClient } from '@ottla/client/client.ts'
export type { ClientEvent, ClientFacts, ClientMetrics, EventName } from '@ottla/client/client-events.ts'
export {
  AssignedConsumer,
  type AssignedConsumerOptions,
  type Assignment,
} from '@ottla/client/consumer/assigned-consumer.ts'
export type { ConsumerRecord, FetchedBatch } from '@ottla/client/consumer/fetched-batch.ts'
export type { FetchOptions } from '@ottla/client/consumer/fetcher.ts'
export type { AssignorName } from '@ottla/client/consumer/group/classic-assignors.ts'
export type { DeadLetterOptions } from '@ottla/client/consumer/group/dead-letters.ts'
export type { HandlerContext } from '@ottla/client/consumer/group/handler-call.ts'
export type { GroupOffsets, NewOffset } from '@ottla/client/consumer/group/offset-requests.ts'
export { GroupConsumer } from '@ottla/client/consumer/group-consumer.ts'
export type { ForEachOptions, GroupConsumerOptions, SeekTarget } from '@ottla/client/consumer/group-consumer-options.ts'
export { CorruptBatchError } from '@ottla/client/consumer/partition-position.ts'
export type { ShareRecord } from '@ottla/client/consumer/share/share-record.ts'
export {
  ShareConsumer,
  type ShareConsumerOptions,
  type ShareForEachOptions,
} from '@ottla/client/consumer/share-consumer.ts'
export {
  AuthenticationError,
  type Blame,
  BrokenProtocolError,
  BrokersUnreachableError,
  ConnectionClosedError,
  DeliveryTimeoutError,
  DisposedError,
  OverloadError,
  ProcessingTimeoutError,
  ProducerFencedError,
  RecordTooLargeError,
  RequestTimeoutError,
  SchemaRegistryError,
  UnsupportedVersionError,
} from '@ottla/client/errors.ts'
export {
  type Format,
  formats,
  type LateFormat,
  type NewRecordPart,
  type RecordPart,
  type StandardSchema,
} from '@ottla/client/formats.ts'
export { type Admin, Kafka, type KafkaOptions } from '@ottla/client/kafka.ts'
export type { ChoosePartition, PartitionerOption } from '@ottla/client/producer/chosen-partitions.ts'
export type { BatchResult, RecordMetadata, StoredRange } from '@ottla/client/producer/delivery-reports.ts'
export { Producer } from '@ottla/client/producer/producer.ts'
export type { ProducerOptions } from '@ottla/client/producer/producer-options.ts'
export type { ProducerRecord } from '@ottla/client/producer/producer-record.ts'
export type { Transaction } from '@ottla/client/producer/transaction.ts'
export type { JobCounts } from '@ottla/client/queue/job-counts.ts'
export type { AddOptions, Queue, QueueOptions } from '@ottla/client/queue/queue.ts'
export type { RetriedJobs, RetryDeadOptions } from '@ottla/client/queue/retry-dead-jobs.ts'
export type { Job, WorkOptions } from '@ottla/client/queue/worker.ts'
export type { Backoff } from '@ottla/client/retry.ts'
export type { SaslOptions, SaslTokenOptions } from '@ottla/client/sasl.ts'
export type { PemText, SslOptions } from '@ottla/client/ssl.ts'
export { type OpenTelemetryApi, Tracing } from '@ottla/client/tracing.ts'
export {
  type Decoded,
  type DecodedRecord,
  DecodingError,
  type Sends,
  type TopicFormats,
  type TypedRecord,
  TypedTopic,
} from '@ottla/client/typed-topic.ts'
export { type ErrorName, ProtocolError } from '@ottla/protocol/errors.ts'
export type { BatchHeader } from '@ottla/protocol/records/batch.ts'
export type { NewRecordHeader, RecordBytes } from '@ottla/protocol/records/batch-builder.ts'
export type { Codec } from '@ottla/protocol/records/compression.ts'
export type { RecordHeader } from '@ottla/protocol/records/record.ts'
