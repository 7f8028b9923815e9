/**
 * Connects a broker's two roles in transactions: it coordinates its own transactional ids, and as a partition leader it
 * sends requests to other coordinators. Requests to the local broker bypass the network.
 */

import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { type MetadataImage, NO_LEADER, transactionVersion } from '@ottla/metadata'
import { errorName, ProtocolError } from '@ottla/protocol'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { FindTransactions } from '@ottla/protocol/apis/10020-find-transactions.ts'
import type { ControllerClient } from '../../cluster/commands/controller-client.ts'
import type { ProducerIds } from '../../cluster/commands/producer-ids.ts'
import type { GroupCoordinator } from '../group/group-coordinator.ts'
import type { BrokerConnections } from '../runtime/broker-connections.ts'
import { addPartitionsToTransactions } from './add-partitions.ts'
import { AddPartitionsManager } from './add-partitions-manager.ts'
import { HangingTransactions, type HangingTransactionsOptions } from './hanging-transactions.ts'
import { LeaderTransactions } from './leader-transactions.ts'
import { TransactionCoordinator, type TransactionCoordinatorOptions } from './transaction-coordinator.ts'
import { appendMarkers } from './write-markers.ts'

export interface TransactionsOptions extends WithProbes {
  readonly brokerId: number
  readonly partitions: TransactionCoordinatorOptions['partitions'] & HangingTransactionsOptions['partitions']
  readonly groups: Pick<GroupCoordinator, 'endTransaction'>
  readonly controller: ControllerClient
  readonly producerIds: Pick<ProducerIds, 'next'>
  /** Accessors for the current broker configuration and metadata image. */
  readonly config: () => BrokerConfig
  readonly image: () => MetadataImage
  readonly lines: BrokerConnections
  readonly onEvent?: TransactionCoordinatorOptions['onEvent']
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

export class Transactions {
  readonly coordinator: TransactionCoordinator
  readonly leader: LeaderTransactions
  readonly hanging: HangingTransactions

  constructor(options: TransactionsOptions) {
    const { brokerId, config, image, lines, timers } = options
    this.coordinator = new TransactionCoordinator({
      ...options,
      finalized: () => transactionVersion(image().features),
      writeMarkers: (id, request) =>
        id === brokerId ? appendMarkers(options, request) : lines.send(id, WriteTxnMarkers, request),
    })
    const addPartitionsManager = new AddPartitionsManager({
      coordinatorOf: (transactionalId) => {
        const leader = this.coordinator.topic.partitionOf(transactionalId)?.leader ?? NO_LEADER
        return leader === NO_LEADER ? null : leader
      },
      send: (id, request) =>
        id === brokerId
          ? addPartitionsToTransactions({ transactions: this.coordinator, image }, request)
          : lines.send(id, AddPartitionsToTxn, request),
    })
    this.hanging = new HangingTransactions({
      ...options,
      find: async (id, search) => {
        if (id === brokerId) return await this.coordinator.find(search)
        const { errorCode, awaited } = await lines.send(id, FindTransactions, search)
        if (errorCode !== 0) throw new ProtocolError(errorName(errorCode))
        return awaited
      },
    })
    this.leader = new LeaderTransactions({
      addPartitionsManager,
      isKnownIn: (check) => this.coordinator.isKnownIn(check, check.topic, check.index),
      coordinatorEpochOf: (transactionalId) => this.coordinator.topic.partitionOf(transactionalId)?.leaderEpoch ?? -1,
      timers,
      settings: () => ({
        verifies: config().boolean('transaction.partition.verification.enable'),
        retryMs: config().int('add.partitions.to.txn.retry.backoff.ms'),
        retryMsMax: config().int('add.partitions.to.txn.retry.backoff.max.ms'),
      }),
    })
  }
}
