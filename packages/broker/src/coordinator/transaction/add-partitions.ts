/**
 * Handles AddPartitionsToTxn from other brokers (version 4 and later), which adds partitions to several transactions or
 * only verifies that they are included. A partition that is unknown to this broker, for example because its topic is
 * new, is rejected individually. Kafka rejects all partitions of the transaction in that case, and the producer fails.
 */

import type { MetadataImage } from '@ottla/metadata'
import { type ErrorName, errorCode, ProtocolError } from '@ottla/protocol'
import type { AddPartitionsToTxnRequest, AddPartitionsToTxnResponse } from './add-partitions-manager.ts'
import type { TransactionCoordinator } from './transaction-coordinator.ts'

type RequestedTransaction = NonNullable<AddPartitionsToTxnRequest['transactions']>[number]
type RequestedTopics = RequestedTransaction['topics']
type TopicResults = AddPartitionsToTxnResponse['resultsByTransaction'][number]['topicResults']

export interface AddPartitionsParts {
  readonly transactions: Pick<TransactionCoordinator, 'addPartitions' | 'verifyPartitions'>
  readonly image: () => MetadataImage
}

export async function addPartitionsToTransactions(
  parts: AddPartitionsParts,
  request: AddPartitionsToTxnRequest,
): Promise<AddPartitionsToTxnResponse> {
  const results = (request.transactions ?? []).map(async (requested) => ({
    transactionalId: requested.transactionalId,
    topicResults: await addToTransaction(parts, requested),
  }))
  return { errorCode: 0, resultsByTransaction: await Promise.all(results) }
}

async function addToTransaction(parts: AddPartitionsParts, requested: RequestedTransaction): Promise<TopicResults> {
  const { topicsByName } = parts.image()
  const exists = (topic: string, index: number): boolean => topicsByName.get(topic)?.partitions[index] !== undefined
  const errorOf = await decide(parts, requested, exists)
  return eachPartition(requested.topics, (topic, index) =>
    exists(topic, index) ? errorOf(topic, index) : 'UNKNOWN_TOPIC_OR_PARTITION',
  )
}

/** Returns the result for each partition that exists. */
async function decide(
  { transactions }: AddPartitionsParts,
  { transactionalId, producerId, producerEpoch: epoch, topics, verifyOnly }: RequestedTransaction,
  exists: (topic: string, index: number) => boolean,
): Promise<(topic: string, index: number) => ErrorName> {
  if (transactionalId === '') return () => 'INVALID_REQUEST'
  const identity = { transactionalId, producerId, epoch }
  try {
    if (verifyOnly === true) {
      const isIn = await transactions.verifyPartitions(identity)
      return (topic, index) => (isIn(topic, index) ? 'NONE' : 'TRANSACTION_ABORTABLE')
    }
    const known = topics
      .map(({ name, partitions }) => ({ name, partitions: partitions.filter((index) => exists(name, index)) }))
      .filter(({ partitions }) => partitions.length > 0)
    // As in Kafka, a request with an empty partition list still begins the transaction.
    const isNoneKnown = known.length === 0 && topics.some(({ partitions }) => partitions.length > 0)
    if (!isNoneKnown) await transactions.addPartitions({ ...identity, partitions: partitionsOf(known), version: 2 })
    return () => 'NONE'
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    return () => error.error
  }
}

export function partitionsOf(topics: RequestedTopics): Map<string, Set<number>> {
  const partitions = new Map<string, Set<number>>()
  for (const { name, partitions: indexes } of topics) {
    partitions.set(name, new Set([...(partitions.get(name) ?? []), ...indexes]))
  }
  return partitions
}

export function eachPartition(
  topics: RequestedTopics,
  errorOf: (topic: string, index: number) => ErrorName,
): TopicResults {
  return topics.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({
      partitionIndex,
      partitionErrorCode: errorCode(errorOf(name, partitionIndex)),
    })),
  }))
}
