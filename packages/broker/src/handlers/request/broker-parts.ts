/**
 * The broker components that handlers use. `broker.ts` creates all of them, and each handler selects only the
 * components that it needs.
 */

import type { ByteBudget, Random } from '@ottla/base'
import type { Logger, TaskHealth } from '@ottla/base/logging'
import type { Clock, Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import type { DeletedTopics, MetadataImage, SupportedFeature } from '@ottla/metadata'
import type { ProtocolError } from '@ottla/protocol'
import type { ClientActivity } from '../../clients/client-activity.ts'
import type { EventHistory } from '../../clients/event-history.ts'
import type { OutOfRangeReports } from '../../clients/out-of-range.ts'
import type { ClockReport } from '../../cluster/clock/deletion-clock.ts'
import type { AlterConfig, ControllerClient, Outcome } from '../../cluster/commands/controller-client.ts'
import type { ProducerIds } from '../../cluster/commands/producer-ids.ts'
import type { ElectionOutlook } from '../../cluster/controller/leader-election-plans.ts'
import type { GroupCoordinator } from '../../coordinator/group/group-coordinator.ts'
import type { ShareOffsets } from '../../coordinator/group/share/share-offsets.ts'
import type { ShareCoordinator } from '../../coordinator/share/share-coordinator.ts'
import type { LeaderTransactions } from '../../coordinator/transaction/leader-transactions.ts'
import type { TransactionCoordinator } from '../../coordinator/transaction/transaction-coordinator.ts'
import type { Verification, VerifyRequest } from '../../link/comparison.ts'
import type { DescribedMirror } from '../../link/links.ts'
import type { BatchInspector } from '../../partition/leader/batch-inspector.ts'
import type { Partitions } from '../../partition/partitions.ts'
import type { ClientQuotas } from '../../quotas/client-quotas.ts'
import type { Authorizer } from '../../security/authorizer.ts'
import type { ShareDelivery } from '../../share-partition/share-delivery.ts'
import type { ClientTelemetry } from '../../telemetry/client-telemetry.ts'
import type { FetchSessions } from '../fetch-session/fetch-sessions.ts'
import type { RequestContext } from './handler.ts'

export interface BrokerParts {
  readonly brokerId: number
  /** The effective settings, including the dynamic overrides from the current image. */
  config(): BrokerConfig
  /** The latest metadata image published on this broker. */
  image(): MetadataImage
  /**
   * Resolves with an image that contains everything committed before the call, or with the current image if the
   * metadata store does not respond in time.
   */
  newestImage(): Promise<MetadataImage>
  /** Like `newestImage`, but resolves with null if the metadata store does not respond in time. */
  confirmedImage(): Promise<MetadataImage | null>
  /** Asks another broker which revision of the metadata it has applied. Resolves with null if it does not say. */
  revisionOf(brokerId: number): Promise<number | null>
  /** See `CurrentImage.settingsRevision`. */
  settingsRevision(): number
  readonly deletedTopics: DeletedTopics
  /** The feature levels that this version of the broker supports. */
  readonly features: readonly SupportedFeature[]
  /**
   * Returns a client for the cluster's controller, which may be on this broker or on another. The client acts on behalf
   * of the sender of this request, or of this broker if the sender is a broker. If the request has a timeout, calls end
   * when it has elapsed.
   */
  controllerAs(context: RequestContext, request?: { readonly timeoutMs: number }): ControllerClient
  /** Like `controllerAs`, for the creation of missing topics that the request only refers to. */
  creatorAs(context: RequestContext): Pick<ControllerClient, 'createTopics'>
  /**
   * The controller on this broker, for the sender of an Envelope. It rejects commands while another broker is the
   * active controller.
   */
  localControllerAs(context: RequestContext): ControllerClient
  /** Records a change in the audit trail that has failed before it reached the controller. Absent without auditing. */
  readonly recordFailed?:
    | ((context: RequestContext, command: AlterConfig, error: ProtocolError) => Promise<void>)
    | undefined
  /** Validates a command that changes this broker's listener settings, stores it, and resolves when it is in effect. */
  alterListeners(command: AlterConfig, options: AlterListenersOptions): Promise<Outcome<null>>
  /** The certificates that this broker presents and trusts on a listener. Null if it has no such listener with TLS. */
  certificatesOf(listener: string): { readonly chain: string; readonly trusted: string | null } | null
  /** The user as which this broker logs in to others, and its PEM files for the metadata store, which may have a key. */
  ownIdentity(): { readonly user: string; readonly storeChain: string; readonly storeTrusted: string }
  readonly authorizer: Authorizer
  readonly partitions: Partitions
  readonly inspector: BatchInspector
  readonly producerIds: ProducerIds
  readonly groups: GroupCoordinator
  readonly transactions: TransactionCoordinator
  /** Sends this broker's requests, as a partition leader, to the transaction coordinators. */
  readonly leaderTransactions: LeaderTransactions
  readonly shares: ShareCoordinator
  readonly shareOffsets: ShareOffsets
  readonly fetchSessions: FetchSessions
  /** Delivers records to share groups from the partitions that this broker leads. */
  readonly shareDelivery: ShareDelivery
  /** Remembers which clients write and read which topics. */
  readonly clients: ClientActivity
  /** Remembers the recent events of groups and transactional ids. */
  readonly events: EventHistory
  readonly outOfRange: OutOfRangeReports
  /** The metrics that clients push. */
  readonly clientTelemetry: ClientTelemetry
  /** The mirror partitions that this broker leads. */
  mirrors(): Iterable<DescribedMirror>
  /** Compares this cluster with the source of a link. Rejects with ProtocolError. */
  verifyLink(request: VerifyRequest): Promise<Verification>
  /** What the leaderless partitions are waiting for. Empty unless this broker is the controller. */
  electionOutlooks(): readonly ElectionOutlook[]
  readonly health: Pick<TaskHealth, 'failures'>
  /** Why a rolling restart must not continue after this broker, or null. */
  readonly restartProblem: () => string | null
  /** The time since the process started in which its event loop did not wait for events. */
  readonly eventLoopBusyMs: () => number
  /** See `HttpServices`. */
  readonly balancerStatus?: (() => string | null) | undefined
  readonly quotas: ClientQuotas
  /** The memory budget for records that have been read but not yet sent. */
  readonly replyBytes: ByteBudget
  readonly clock: Clock
  /** Null if the clock needs no check. */
  readonly checkedClock: CheckedClock | null
  readonly timers: Timers
  readonly random: Random
  /** Resolves a host name to its first address. Rejects if the host is unknown. */
  readonly addressOf: (host: string) => Promise<string>
  /** The logger for events that are not reported to a client. */
  readonly logger: Logger
}

export interface AlterListenersOptions {
  readonly validateOnly: boolean
  /** Whether the client may decide who can connect, and as whom. */
  readonly mayAlterAccess: boolean
  /** Sends commands to the controller on behalf of the client. */
  readonly store: (commands: readonly AlterConfig[]) => Promise<Outcome<null>[]>
}

export interface CheckedClock {
  /** Returns what to report to another broker that asks. */
  readonly report: () => ClockReport
  /** See `DeletionClock.trust`. */
  readonly trust: () => Promise<{ readonly timeMs: number; readonly isTrusted: boolean }>
}
