/** For single-broker tests: stubs for the calls that partitions make to other brokers. */
import { NodeNetwork } from '@ottla/base/network'
import type { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import type { BrokerSession } from '../cluster/membership/broker-session.ts'
import { RejectedBatches } from '../partition/leader/rejected-batches.ts'
import { GuardTable } from '../partition/leader/transaction-guards.ts'
import type { PartitionPorts } from '../partition/partition.ts'
import type { ClusterPorts } from '../partition/replication/replication.ts'

export const LIVE_SESSION: BrokerSession = { epoch: 1, isLive: true, isExpired: false }
const CURRENT_IMAGE = { currentAtMs: Number.POSITIVE_INFINITY, refresh: unexpected }

function unexpected(): never {
  throw new Error('Unexpected inter-broker call from a partition with one replica')
}

export function noCluster(): ClusterPorts {
  return {
    network: new NodeNetwork(),
    session: LIVE_SESSION,
    confirm: async () => true,
    hasAllDefaults: async () => true,
    confirmByPeers: async () => true,
    imageFreshness: CURRENT_IMAGE,
    controller: { alterPartitions: unexpected, reportFailedLogs: unexpected },
    onRefused: unexpected,
    onUnresponsive: unexpected,
    onResponsive: unexpected,
  }
}

export function aloneInCluster({ time }: LogFixture): PartitionPorts {
  return {
    brokerId: 1,
    clock: time,
    timers: time,
    session: LIVE_SESSION,
    imageFreshness: CURRENT_IMAGE,
    demotions: () => null,
    successorRequests: { slow: { isOpen: false }, hung: { isOpen: false } },
    brokers: { eligibleEpoch: () => null },
    propose: unexpected,
    lagMaxMs: () => 30_000,
    scheduleRecheck: () => {},
    lowerCheckpoints: unexpected,
    advanceLogStart: unexpected,
    deletionGate: { permits: async () => true },
    guardTable: new GuardTable(),
    rejectedBatches: new RejectedBatches(time),
    logStartMoved: unexpected,
    epochNeeded: unexpected,
    outOfSpace: unexpected,
  }
}
