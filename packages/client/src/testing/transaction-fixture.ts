/**
 * A broker for transaction tests, which leads all partitions of `t`, and coordinates one transactional id and all
 * groups. Epochs, EndTxn responses, and the rejection of partitions outside the transaction follow Apache Kafka's
 * coordinator. The log keeps each record and whether it was committed.
 */

import { type ErrorName, errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { AddOffsetsToTxn } from '@ottla/protocol/apis/25-add-offsets-to-txn.ts'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { TxnOffsetCommit } from '@ottla/protocol/apis/28-txn-offset-commit.ts'
import {
  batchAttributes,
  batchBaseSequence,
  batchProducerEpoch,
  batchProducerId,
  isTransactional,
  readRecords,
} from '@ottla/protocol/records'
import { Producer } from '../producer/producer.ts'
import type { ProducerOptions } from '../producer/producer-options.ts'
import { fakeCluster, TOPIC_ID } from './fake-broker.ts'

type State = 'Empty' | 'Ongoing' | 'CompleteCommit' | 'CompleteAbort'
type ScriptedError = 'hang-up' | ErrorName | null
type Row = { readonly value: string; fate: 'open' | 'committed' | 'aborted' }

const EPOCH_MAX = 32_766

/** The coordinator's state for one transactional id. */
class FakeTransactionalId {
  producerId = -1
  epoch = -1
  state: State = 'Empty'
  readonly partitions = new Set<string>()
  /** Whether the commit of a timed-out transaction is rejected as fenced, as in brokers since KAFKA-20785. */
  fencesLateCommits = false
  readonly log: Row[][] = [[], [], []]
  /** The next sequence by partition, and the producer id and epoch that it belongs to. */
  readonly #sequences = new Map<number, { writer: string; next: number }>()
  readonly offsets = new Map<string, number>()
  /** The leader epochs that were committed with `offsets`. */
  readonly leaderEpochs = new Map<string, number>()
  #pendingOffsets = new Map<string, { offset: number; leaderEpoch: number }>()
  #isForgotten = false

  init(given: { producerId: number; producerEpoch: number }): { error: ErrorName; producerId: number; epoch: number } {
    const failed = (error: ErrorName) => ({ error, producerId: -1, epoch: -1 })
    if (this.#isForgotten) return this.#initialize()
    if (given.producerId >= 0 && given.producerId !== this.producerId) return failed('PRODUCER_FENCED')
    if (this.state === 'Ongoing') {
      this.epoch++
      this.#finish('aborted')
      return failed('CONCURRENT_TRANSACTIONS')
    }
    if (given.producerEpoch >= 0 && given.producerEpoch === this.epoch - 1) return this.#identityResponse()
    if (given.producerEpoch >= 0 && given.producerEpoch !== this.epoch) return failed('PRODUCER_FENCED')
    this.#bump()
    this.state = 'Empty'
    return this.#identityResponse()
  }

  add(who: { producerId: number; producerEpoch: number }, key: string): ErrorName {
    if (who.producerId !== this.producerId) return 'INVALID_PRODUCER_ID_MAPPING'
    if (who.producerEpoch !== this.epoch) return 'PRODUCER_FENCED'
    this.state = 'Ongoing'
    this.partitions.add(key)
    return 'NONE'
  }

  end(who: { producerId: number; producerEpoch: number }, commit: boolean, version: number): ErrorName {
    if (who.producerId !== this.producerId) return 'INVALID_PRODUCER_ID_MAPPING'
    const isRetry = version >= 5 && who.producerEpoch === this.epoch - 1
    if (who.producerEpoch !== this.epoch && !isRetry) return 'PRODUCER_FENCED'
    const ended = commit ? 'CompleteCommit' : 'CompleteAbort'
    if (version < 5 || isRetry) {
      if (this.state === ended) return 'NONE'
      if (this.fencesLateCommits && isRetry && this.state === 'CompleteAbort') return 'PRODUCER_FENCED'
      if (this.state !== 'Ongoing') return isRetry && this.state === 'Empty' ? 'PRODUCER_FENCED' : 'INVALID_TXN_STATE'
      if (isRetry) return 'PRODUCER_FENCED'
    } else if (this.state !== 'Ongoing' && commit) return 'INVALID_TXN_STATE'
    if (version >= 5) this.#bump()
    this.#finish(commit ? 'committed' : 'aborted')
    return 'NONE'
  }

  /** Simulates the expiry of transactionTimeoutMs on the coordinator. */
  timeOut(): void {
    this.#bump()
    this.#finish('aborted')
  }

  /** Simulates the expiry of transactional.id.expiration.ms on the coordinator. */
  forget(): void {
    this.#isForgotten = true
    this.producerId += 1000
  }

  append(partition: number, batch: Buffer, version: number): ErrorName {
    const who = { producerId: batchProducerId(batch, 0), producerEpoch: batchProducerEpoch(batch, 0) }
    if (!isTransactional(batchAttributes(batch, 0))) return 'INVALID_RECORD'
    if (who.producerId !== this.producerId) return 'INVALID_PRODUCER_ID_MAPPING'
    if (who.producerEpoch !== this.epoch) return 'INVALID_PRODUCER_EPOCH'
    if (version >= 12) this.add(who, `t-${partition}`)
    else if (!this.partitions.has(`t-${partition}`)) return 'INVALID_TXN_STATE'
    const known = this.#sequences.get(partition)
    const writer = `${who.producerId} ${who.producerEpoch}`
    const expected = known?.writer === writer ? known.next : 0
    const values = [...readRecords(batch)].map(({ value }) => String(value))
    const first = batchBaseSequence(batch, 0)
    if (first < expected) return 'NONE'
    if (first !== expected) return 'OUT_OF_ORDER_SEQUENCE_NUMBER'
    this.#sequences.set(partition, { writer, next: expected + values.length })
    this.log[partition]!.push(...values.map((value) => ({ value, fate: 'open' as const })))
    return 'NONE'
  }

  holdOffset(key: string, offset: number, leaderEpoch: number): void {
    this.#pendingOffsets.set(key, { offset, leaderEpoch })
  }

  storeOffset(key: string, offset: number, leaderEpoch: number): void {
    this.offsets.set(key, offset)
    this.leaderEpochs.set(key, leaderEpoch)
  }

  /** Deletes the offsets, as the coordinator does when the topic is deleted. */
  deleteOffsets(): void {
    this.offsets.clear()
    this.#pendingOffsets.clear()
  }

  /** The values that a read_committed consumer sees. */
  get committed(): string[] {
    return this.log.flat().flatMap(({ value, fate }) => (fate === 'committed' ? [value] : []))
  }

  #finish(outcome: 'committed' | 'aborted'): void {
    this.state = outcome === 'committed' ? 'CompleteCommit' : 'CompleteAbort'
    for (const row of this.log.flat()) if (row.fate === 'open') row.fate = outcome
    const stored = outcome === 'committed' ? this.#pendingOffsets : []
    for (const [key, { offset, leaderEpoch }] of stored) this.storeOffset(key, offset, leaderEpoch)
    this.#pendingOffsets = new Map()
    this.partitions.clear()
  }

  #bump(): void {
    const isNew = this.producerId < 0 || this.epoch >= EPOCH_MAX
    if (isNew) this.producerId += 1000
    this.epoch = isNew ? 0 : this.epoch + 1
  }

  #initialize() {
    this.#isForgotten = false
    this.epoch = 0
    return this.#identityResponse()
  }

  #identityResponse() {
    return { error: 'NONE' as const, producerId: this.producerId, epoch: this.epoch }
  }
}

export type TransactionCluster = Awaited<ReturnType<typeof fakeCluster>>

/**
 * Makes the cluster's broker serve transactions. `script` can override a response, before or after the coordinator
 * acts.
 */
export function serveTransactions({ broker }: TransactionCluster, version: 1 | 2) {
  broker.features.set('transaction.version', version)
  const id = new FakeTransactionalId()
  const script = { before: (_api: string): ScriptedError => null, after: (_api: string): ScriptedError => null }
  /** The coordinator's response, unless the script overrides it. */
  const scripted = (api: string, act: () => ErrorName): ErrorName | 'hang-up' => script.before(api) ?? tried(api, act)
  const tried = (api: string, act: () => ErrorName): ErrorName | 'hang-up' => {
    const response = act()
    return script.after(api) ?? response
  }
  const part = { broker, id, scripted }
  serveCoordinator(part)
  serveAdding(part)
  serveWrites(part)
  return { id, script }
}

interface Served {
  readonly broker: TransactionCluster['broker']
  readonly id: FakeTransactionalId
  readonly scripted: (api: string, act: () => ErrorName) => ErrorName | 'hang-up'
}

function serveCoordinator({ broker, id, scripted }: Served): void {
  broker.on(FindCoordinator, ({ coordinatorKeys }) => ({
    coordinators: coordinatorKeys.map((key) => ({ key, nodeId: 1, host: 'broker', port: 9092, errorCode: 0 })),
  }))
  broker.on(InitProducerId, (request) => {
    let given = { producerId: -1, epoch: -1 }
    const error = scripted('InitProducerId', () => {
      const response = id.init(request)
      given = response
      return response.error
    })
    if (error === 'hang-up') return error
    return { errorCode: errorCode(error), producerId: given.producerId, producerEpoch: given.epoch }
  })
  broker.on(EndTxn, (request, apiVersion) => {
    const error = scripted('EndTxn', () => id.end(request, request.committed, apiVersion))
    if (error === 'hang-up') return error
    const next = error === 'NONE' && apiVersion >= 5 ? { producerId: id.producerId, producerEpoch: id.epoch } : {}
    return { errorCode: errorCode(error), ...next }
  })
}

function serveAdding({ broker, id, scripted }: Served): void {
  broker.on(AddPartitionsToTxn, (request) => {
    const who = { producerId: request.v3AndBelowProducerId, producerEpoch: request.v3AndBelowProducerEpoch }
    const rows = request.v3AndBelowTopics.flatMap(({ name, partitions }) => partitions.map((one) => `${name}-${one}`))
    const error = scripted('AddPartitionsToTxn', () => rows.map((key) => id.add(who, key)).at(-1) ?? 'INVALID_REQUEST')
    if (error === 'hang-up') return error
    return {
      resultsByTopicV3AndBelow: request.v3AndBelowTopics.map(({ name, partitions }) => ({
        name,
        resultsByPartition: partitions.map((partitionIndex) => {
          return { partitionIndex, partitionErrorCode: errorCode(error) }
        }),
      })),
    }
  })
  broker.on(AddOffsetsToTxn, (request) => {
    const error = scripted('AddOffsetsToTxn', () => id.add(request, `group ${request.groupId}`))
    return error === 'hang-up' ? error : { errorCode: errorCode(error) }
  })
}

function serveWrites({ broker, id, scripted }: Served): void {
  broker.on(TxnOffsetCommit, (request, apiVersion) => {
    const key = `group ${request.groupId}`
    const error = scripted('TxnOffsetCommit', () => {
      if (apiVersion >= 5) id.add(request, key)
      if (!id.partitions.has(key)) return 'INVALID_TXN_STATE'
      for (const { partitions } of request.topics)
        for (const { partitionIndex, committedOffset, committedLeaderEpoch } of partitions)
          id.holdOffset(`${request.groupId} ${partitionIndex}`, committedOffset, committedLeaderEpoch)
      return 'NONE'
    })
    if (error === 'hang-up') return error
    return {
      topics: request.topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: errorCode(error) })),
      })),
    }
  })
  broker.on(Produce, ({ topicData }, apiVersion) => {
    const rows = topicData.flatMap(({ partitionData }) => partitionData)
    const responses = rows.map(({ index, records }) => {
      return { index, error: scripted('Produce', () => id.append(index, records!, apiVersion)) }
    })
    if (responses.some(({ error }) => error === 'hang-up')) return 'hang-up'
    const partitionResponses = responses.map(({ index, error }) => {
      return { index, errorCode: errorCode(error as ErrorName), baseOffset: 0 }
    })
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
  })
}

export async function transactionFixture(version: 1 | 2, options: ProducerOptions = {}) {
  const cluster = await fakeCluster({ partitions: 3 })
  const served = serveTransactions(cluster, version)
  const client = await cluster.open()
  const newProducer = () => new Producer(client, { transactionalId: 'orders-1', ...options })
  /** Returns the name and version of each request received since the last call, excluding lookups. */
  const takeRequests = (): string[] =>
    cluster.broker.requests
      .splice(0)
      .filter(({ name }) => !['ApiVersions', 'Metadata', 'FindCoordinator'].includes(name))
      .map(({ name, version: apiVersion }) => `${name} ${apiVersion}`)
  return { ...cluster, ...served, client, newProducer, producer: newProducer(), takeRequests }
}
