/**
 * The requests of one transactional producer. Each method makes one attempt and returns the error name. Protocol 2
 * (KIP-890) bumps the epoch with each transaction, and lets partition leaders add their partitions to the transaction;
 * protocol 1 does neither.
 */
import type { Clock } from '@ottla/base/time'
import { type Client, Coordinator } from '@ottla/client'
import { type ErrorName, errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { AddOffsetsToTxn } from '@ottla/protocol/apis/25-add-offsets-to-txn.ts'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { TxnOffsetCommit } from '@ottla/protocol/apis/28-txn-offset-commit.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import type { TopicPartition } from './workload.ts'

export interface ProducerIdentity {
  readonly producerId: number
  readonly epoch: number
}

export const NO_IDENTITY: ProducerIdentity = { producerId: -1, epoch: -1 }

export interface TransactionRequestsOptions {
  readonly client: Client
  readonly clock: Clock
  readonly transactionalId: string
  readonly protocol: 1 | 2
  /** Returns the leader's id, or −1 if the partition has no leader. */
  readonly leaderOf: (topicPartition: TopicPartition) => number
  readonly signal: AbortSignal
}

/** The coordinator aborts a transaction that stays open for longer than this. */
export const TRANSACTION_TIMEOUT_MS = 4_000
const REQUEST_TIMEOUT_MS = 1_500
/** The highest request version for each transaction protocol. */
const PRODUCE = { 1: 11, 2: 12 } as const
const END = { 1: 4, 2: 5 } as const
const OFFSETS = { 1: 4, 2: 5 } as const

export class TransactionRequests {
  readonly #options: TransactionRequestsOptions
  readonly #transactions: Coordinator
  readonly #group: Coordinator
  identity = NO_IDENTITY

  /** The transactional id is also used as the group id for offset commits. */
  constructor(options: TransactionRequestsOptions) {
    this.#options = options
    const { client, transactionalId } = options
    this.#transactions = new Coordinator(client, transactionalId, { of: 'transaction' })
    this.#group = new Coordinator(client, transactionalId)
  }

  /** Initializes a new producer, or bumps this producer's epoch to fence its earlier requests. */
  async begin(isSame: boolean): Promise<ErrorName> {
    const { producerId, epoch: producerEpoch } = isSame ? this.identity : NO_IDENTITY
    const { transactionalId } = this.#options
    const request = { transactionalId, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS, producerId, producerEpoch }
    const response = await this.#transactions.once({
      ...this.#bounds,
      api: InitProducerId,
      request,
      codes: ({ errorCode }) => [errorCode],
    })
    if (response.errorCode === 0) this.identity = { producerId: response.producerId, epoch: response.producerEpoch }
    return errorName(response.errorCode)
  }

  /** Sends AddPartitionsToTxn, which only transaction protocol 1 uses. */
  async add(topicPartitions: readonly TopicPartition[]): Promise<ErrorName> {
    const topics = Map.groupBy(topicPartitions, ({ topic }) => topic)
    const { producerId, epoch } = this.identity
    const codesOf = (response: { resultsByTopicV3AndBelow: readonly TopicResult[] }): number[] =>
      response.resultsByTopicV3AndBelow.flatMap((topic) =>
        topic.resultsByPartition.map((row) => row.partitionErrorCode),
      )
    const response = await this.#transactions.once({
      ...this.#bounds,
      api: AddPartitionsToTxn,
      versionMax: 3,
      request: {
        v3AndBelowTransactionalId: this.#options.transactionalId,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: epoch,
        v3AndBelowTopics: Array.from(topics, ([name, all]) => ({
          name,
          partitions: all.map(({ partition }) => partition),
        })),
      },
      codes: codesOf,
    })
    return errorName(codesOf(response).find((code) => code !== 0) ?? 0)
  }

  async produce(
    topicPartition: TopicPartition,
    batch: { values: readonly string[]; baseSequence: number },
  ): Promise<ErrorName> {
    const { client, transactionalId, protocol, leaderOf, signal, clock } = this.#options
    const leader = leaderOf(topicPartition)
    if (leader < 0) return 'LEADER_NOT_AVAILABLE'
    const builder = new BatchBuilder()
    for (const value of batch.values) builder.append({ timestampMs: clock.wallMs(), key: null, value })
    const { producerId, epoch: producerEpoch } = this.identity
    const records = builder.build({ producerId, producerEpoch, baseSequence: batch.baseSequence, transactional: true })
    if (!client.connections.brokers.has(leader)) await client.metadata.refresh({ signal })
    const connection = await client.connections.to(leader, 'main', { signal })
    const version = { versionMin: PRODUCE[protocol], versionMax: PRODUCE[protocol] }
    const response = await connection.request(
      Produce,
      {
        transactionalId,
        acks: -1,
        timeoutMs: REQUEST_TIMEOUT_MS,
        topicData: [
          {
            name: topicPartition.topic,
            partitionData: [{ index: topicPartition.partition, records: Buffer.from(records) }],
          },
        ],
      },
      { ...version, timeoutMs: REQUEST_TIMEOUT_MS, signal },
    )
    return errorName(response.responses[0]!.partitionResponses[0]!.errorCode)
  }

  /** Sends AddOffsetsToTxn, which only transaction protocol 1 uses. */
  async addOffsets(): Promise<ErrorName> {
    const { transactionalId } = this.#options
    const { producerId, epoch: producerEpoch } = this.identity
    const response = await this.#transactions.once({
      ...this.#bounds,
      api: AddOffsetsToTxn,
      request: { transactionalId, producerId, producerEpoch, groupId: transactionalId },
      codes: ({ errorCode }) => [errorCode],
    })
    return errorName(response.errorCode)
  }

  async commitOffset(topicPartition: TopicPartition, committedOffset: number): Promise<ErrorName> {
    const { transactionalId, protocol } = this.#options
    const { producerId, epoch: producerEpoch } = this.identity
    const partitions = [{ partitionIndex: topicPartition.partition, committedOffset, committedMetadata: null }]
    const codesOf = (response: { topics: readonly { partitions: readonly { errorCode: number }[] }[] }): number[] =>
      response.topics.flatMap((topic) => topic.partitions.map(({ errorCode }) => errorCode))
    const response = await this.#group.once({
      ...this.#bounds,
      api: TxnOffsetCommit,
      versionMin: OFFSETS[protocol],
      versionMax: OFFSETS[protocol],
      request: {
        transactionalId,
        groupId: transactionalId,
        producerId,
        producerEpoch,
        topics: [{ name: topicPartition.topic, partitions }],
      },
      codes: codesOf,
    })
    return errorName(codesOf(response)[0]!)
  }

  async end(committed: boolean): Promise<ErrorName> {
    const { transactionalId, protocol } = this.#options
    const { producerId, epoch: producerEpoch } = this.identity
    const response = await this.#transactions.once({
      ...this.#bounds,
      api: EndTxn,
      versionMin: END[protocol],
      versionMax: END[protocol],
      request: { transactionalId, producerId, producerEpoch, committed },
      codes: ({ errorCode }) => [errorCode],
    })
    if (response.errorCode === 0 && protocol === 2) {
      this.identity = { producerId: response.producerId, epoch: response.producerEpoch }
    }
    return errorName(response.errorCode)
  }

  get #bounds() {
    return { timeoutMs: REQUEST_TIMEOUT_MS, signal: this.#options.signal }
  }
}

interface TopicResult {
  readonly resultsByPartition: readonly { readonly partitionErrorCode: number }[]
}
