/** The producer and its transactions. */
export { type ChoosePartition, legacyPartitionForKey, type PartitionerOption } from './chosen-partitions.ts'
export { type Compress, compressInThreads } from './compressor.ts'
export type { BatchResult, RecordMetadata, RecordOutcomes, StoredRange } from './delivery-reports.ts'
export { Producer } from './producer.ts'
export type { ProducerOptions } from './producer-options.ts'
export { type HeaderValues, type NewRecord, type ProducerRecord, sizeOf } from './producer-record.ts'
export { RejectedBatchError } from './rejection.ts'
export type { Transaction } from './transaction.ts'
