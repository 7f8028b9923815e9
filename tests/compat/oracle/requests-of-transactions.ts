/**
 * Transaction requests as a simple client sends them. Defaults: transactional id `@t`, the first producer id that the
 * broker assigned, and epoch 0.
 */

import { errorCode, type RequestInputOf } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { AddOffsetsToTxn } from '@ottla/protocol/apis/25-add-offsets-to-txn.ts'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { TxnOffsetCommit } from '@ottla/protocol/apis/28-txn-offset-commit.ts'
import { DescribeProducers } from '@ottla/protocol/apis/61-describe-producers.ts'
import { DescribeTransactions } from '@ottla/protocol/apis/65-describe-transactions.ts'
import { ListTransactions } from '@ottla/protocol/apis/66-list-transactions.ts'
import { batch } from './batches.ts'
import { idOf } from './requests-of-clients.ts'
import { type At, call, type RequestStep, type StepOptions } from './scenario.ts'

const LONG_MS = 60_000
/** The last versions in which a client adds partitions to its transactions itself. */
export const BY_NAME = { version: 3 }
export const WRITTEN_BY_NAME = { version: 11 }
export const ENDED_BY_NAME = { version: 4 }

export interface ProducerText {
  readonly id?: string
  /** An index into the producer ids that the broker assigned. A value above 1000 is used as an unknown id. */
  readonly producer?: number
  readonly epoch?: number
}

const GIVEN_MAX = 1000
/**
 * The settings of topics with transactions. A marker has the broker's timestamp, years after the records' fixed
 * timestamp. Kafka would roll a new segment at the marker, and a fetch does not cross segment boundaries.
 */
export const ONE_SEGMENT = { 'segment.ms': '3153600000000' }

const producerOf = (at: At, { producer = 0 }: ProducerText): number =>
  producer > GIVEN_MAX ? producer : at.producerId(producer)

const isDone = ({ errorCode: code }: { errorCode: number }): boolean => code !== errorCode('CONCURRENT_TRANSACTIONS')

export interface InitText extends ProducerText {
  readonly timeoutMs?: number
  /** Whether the request includes the current producer id and epoch. */
  readonly isKnown?: boolean
}

export function init(text: InitText = {}, options: StepOptions = {}): RequestStep {
  const { id = '@t', epoch = 0, timeoutMs = LONG_MS, isKnown = false } = text
  return call(
    InitProducerId,
    (at) => ({
      transactionalId: id,
      transactionTimeoutMs: timeoutMs,
      ...(isKnown ? { producerId: producerOf(at, text), producerEpoch: epoch } : {}),
    }),
    options,
  )
}

/** Retries InitProducerId to bump the epoch, which succeeds once the previous transaction has completed. */
export const initAtLast = (text: InitText = {}, options: StepOptions = {}): RequestStep =>
  init(text, { ...options, until: isDone })

export type Partitions = readonly (readonly [topic: string, partition: number])[]

const grouped = (partitions: Partitions): [topic: string, indexes: number[]][] =>
  [...Map.groupBy(partitions, ([topic]) => topic)].map(([topic, list]) => [topic, list.map(([, index]) => index)])

export interface AddText extends ProducerText {
  readonly partitions?: Partitions
  readonly verifyOnly?: boolean
}

/** An AddPartitionsToTxn request that is valid in both the client versions and the inter-broker versions of the API. */
export function add(text: AddText = {}, options: StepOptions = {}): RequestStep {
  return addAll([text], options)
}

/** An AddPartitionsToTxn request for several transactions. The client versions of the API carry only the first one. */
export function addAll(texts: readonly AddText[], options: StepOptions = {}): RequestStep {
  return call(
    AddPartitionsToTxn,
    (at) => {
      const transactions = texts.map(
        ({ id = '@t', epoch = 0, verifyOnly = false, partitions = [['@a', 0]], ...of }) => ({
          transactionalId: id,
          producerId: producerOf(at, of),
          producerEpoch: epoch,
          verifyOnly,
          topics: grouped(partitions).map(([name, indexes]) => ({ name, partitions: indexes })),
        }),
      )
      const { transactionalId = '', producerId = 0, producerEpoch = 0, topics = [] } = transactions[0] ?? {}
      return {
        transactions,
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: producerEpoch,
        v3AndBelowTopics: topics,
      }
    },
    options,
  )
}

export function addOffsets(text: ProducerText & { groupId?: string } = {}, options: StepOptions = {}): RequestStep {
  const { id = '@t', epoch = 0, groupId = '@g' } = text
  const request = (at: At) => ({
    transactionalId: id,
    producerId: producerOf(at, text),
    producerEpoch: epoch,
    groupId,
  })
  return call(AddOffsetsToTxn, request, options)
}

export interface SendText extends ProducerText {
  readonly sequence?: number
  readonly topic?: string
  readonly index?: number
  readonly transactional?: boolean
  /** The transactional id in the request, if it differs from `id`. */
  readonly transactionalId?: string | null
  readonly acks?: number
}

/** A produce request with one transactional record. */
export function send(text: SendText = {}, options: StepOptions = {}): RequestStep {
  const { id = '@t', epoch = 0, sequence = 0, topic = '@a', index = 0, transactional = true, acks = -1 } = text
  const { transactionalId = transactional ? id : null } = text
  return call(
    Produce,
    (at) => {
      const records = batch({
        producerId: producerOf(at, text),
        producerEpoch: epoch,
        baseSequence: sequence,
        transactional,
        records: [`e${epoch} s${sequence}`],
      })
      const topicData = [{ name: topic, topicId: idOf(topic), partitionData: [{ index, records }] }]
      return { transactionalId, acks, timeoutMs: 5000, topicData }
    },
    options,
  )
}

export function end(text: ProducerText & { committed?: boolean } = {}, options: StepOptions = {}): RequestStep {
  const { id = '@t', epoch = 0, committed = true } = text
  const request = (at: At) => ({
    transactionalId: id,
    producerId: producerOf(at, text),
    producerEpoch: epoch,
    committed,
  })
  return call(EndTxn, request, options)
}

export const abort = (text: ProducerText = {}, options: StepOptions = {}): RequestStep =>
  end({ ...text, committed: false }, options)

export const described = (...ids: readonly string[]): RequestStep =>
  call(DescribeTransactions, { transactionalIds: ids.length === 0 ? ['@t'] : [...ids] })

type States = { transactionStates: { transactionState: string }[] }

/** Polls until all partitions have received the transaction marker. */
export const ended = (id = '@t'): RequestStep => ({
  ...described(id),
  options: {
    until: ({ transactionStates }: States) => !/^(Ongoing|Prepare)/.test(transactionStates[0]!.transactionState),
  },
})

/** Polls until the transactional id has expired. */
export const expired = (): RequestStep => ({
  ...described(),
  options: { until: ({ transactionStates }: States) => transactionStates[0]!.transactionState === '' },
})

export const listed = (text: Partial<RequestInputOf<typeof ListTransactions>> = {}): RequestStep =>
  call(ListTransactions, { stateFilters: [], producerIdFilters: [], ...text })

export const producers = (partitions: Partitions = [['@a', 0]]): RequestStep =>
  call(DescribeProducers, {
    topics: grouped(partitions).map(([name, partitionIndexes]) => ({ name, partitionIndexes })),
  })

export interface MarkText extends ProducerText {
  readonly committed?: boolean
  readonly partitions?: Partitions
  readonly coordinatorEpoch?: number
  readonly transactionVersion?: number
}

export function mark(texts: readonly MarkText[] = [{}], options: StepOptions = {}): RequestStep {
  const request = (at: At) => ({
    markers: texts.map(
      ({
        epoch = 0,
        committed = true,
        partitions = [['@a', 0]],
        coordinatorEpoch = 0,
        transactionVersion = 0,
        ...of
      }) => ({
        producerId: producerOf(at, of),
        producerEpoch: epoch,
        transactionResult: committed,
        topics: grouped(partitions).map(([name, partitionIndexes]) => ({ name, partitionIndexes })),
        coordinatorEpoch,
        transactionVersion,
      }),
    ),
  })
  return call(WriteTxnMarkers, request, options)
}

export interface TxnCommitText extends ProducerText {
  readonly groupId?: string
  readonly generation?: number
  readonly memberId?: string
  readonly groupInstanceId?: string | null
  readonly offsets?: readonly (readonly [topic: string, partition: number, offset: number, metadata?: string | null])[]
}

export function commitOffsets(text: TxnCommitText = {}, options: StepOptions = {}): RequestStep {
  const { id = '@t', producer, epoch = 0, groupId = '@g', offsets = [['@a', 0, 5, 'metadata']], ...others } = text
  const { generation: generationIdOrMemberEpoch = -1, ...member } = others
  const topics = [...Map.groupBy(offsets, ([topic]) => topic)].map(([name, list]) => ({
    name,
    topicId: idOf(name),
    partitions: list.map(([, partitionIndex, committedOffset, committedMetadata = '']) => ({
      partitionIndex,
      committedOffset,
      committedMetadata,
    })),
  }))
  return call(
    TxnOffsetCommit,
    (at) => ({
      transactionalId: id,
      groupId,
      producerId: producerOf(at, producer === undefined ? {} : { producer }),
      producerEpoch: epoch,
      topics,
      generationIdOrMemberEpoch,
      ...member,
    }),
    options,
  )
}
