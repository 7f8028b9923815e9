/**
 * Reports this broker's failed logs to the controller, so that other replicas are elected and producers do not wait for
 * the failed replicas (like Kafka's offlineLogDirs, but for individual logs). The report is resent while a log is
 * offline, because a response may be lost, or an electable replica may have come back online. Reports are idempotent.
 *
 * Logs that were imported from another cluster are also reported, until their partition's leader epoch is higher than
 * any epoch in the log. So are followers that have run out of disk space, until they have left the ISR.
 */
import type { Logger } from '@ottla/base/logging'
import { pause, type Timers } from '@ottla/base/time'
import { type MetadataImage, partitionOf, type Uuid } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { ControllerClient } from '../../cluster/commands/controller-client.ts'
import type { FailedLog } from '../../cluster/commands/partition-commands.ts'
import { possibleLeaders } from '../../cluster/controller/partition-change.ts'
import type { BrokerSession } from '../../cluster/membership/broker-session.ts'
import { keyOf, topicAndIndexOf } from '../held-partitions.ts'
import type { Partition } from '../partition.ts'
import { NEVER_FAILED } from '../storage/leading-epochs.ts'

export interface FailedLogReportsOptions {
  readonly brokerId: number
  readonly session: BrokerSession
  readonly controller: Pick<ControllerClient, 'reportFailedLogs'>
  readonly image: () => MetadataImage
  /** Returns the offline logs, and the reopened or imported logs that need a leader epoch bump. */
  readonly failedLogs: () => Iterable<FailedLog>
  /** Whether the log's files are lost. Reads the disk. */
  readonly isLost: (topicId: Uuid, index: number) => boolean
  readonly timers: Timers
  readonly logger: Logger
}

/** The interval between reports of the same failed logs. */
const REPORT_RETRY_MS = 1000
/** The maximum number of logs in one request. */
const LOGS_MAX = 5000

export class FailedLogReports implements Disposable {
  readonly #options: FailedLogReportsOptions
  readonly #stop = new AbortController()
  #isReporting = false
  /** The keys of the logs whose loss the controller has acknowledged. */
  readonly #reportedLosses = new Set<string>()

  constructor(options: FailedLogReportsOptions) {
    this.#options = options
  }

  /** Reports the logs in `failedLogs`. All logs that fail in the same event loop iteration are reported together. */
  logFailed(): void {
    if (this.#isReporting) return
    this.#isReporting = true
    this.#options.timers.soon(() => void this.#report())
  }

  /**
   * Whether the controller has acknowledged that the log's files are lost. From then on, no AlterPartition request that
   * the leader sent earlier can add the replica to the ISR.
   */
  isLossReported(topicId: Uuid, index: number): boolean {
    return this.#reportedLosses.has(keyOf(topicId, index))
  }

  /** Called when a log has been opened. If it is lost again later, that loss must be reported again. */
  logOpened(topicId: Uuid, index: number): void {
    this.#reportedLosses.delete(keyOf(topicId, index))
  }

  [Symbol.dispose](): void {
    this.#stop.abort()
  }

  async #report(): Promise<void> {
    const { failedLogs, timers } = this.#options
    const { signal } = this.#stop
    for (let logs = [...failedLogs()]; logs.length > 0 && !signal.aborted; logs = [...failedLogs()]) {
      const toReport = logs.filter((log) => this.#affectsOtherBrokers(log)).map((log) => this.#described(log))
      // Report all logs each time, so that partitions with no other leader candidate do not starve the other
      // partitions.
      for (let at = 0; at < toReport.length && !signal.aborted; at += LOGS_MAX) {
        await this.#sendReport(toReport.slice(at, at + LOGS_MAX))
      }
      await pause(REPORT_RETRY_MS, { timers, signal })
    }
    this.#reportedLosses.clear()
    this.#isReporting = false
  }

  /**
   * Whether the failure affects other brokers. Returns false for a sole replica, which no other broker can replace, and
   * for a replica outside the ISR, for which no producer waits. However, if a replica outside the ISR has lost its
   * files, the loss is reported at least once, and repeatedly for as long as the replica is electable.
   */
  #affectsOtherBrokers({ topicId, index, isCopied }: FailedLog): boolean {
    const { image, brokerId, isLost } = this.#options
    const partition = partitionOf(image(), topicId, index)
    if (isCopied === true) return partition?.leader === brokerId
    if (partition === undefined || partition.replicas.length === 1) return false
    if (partition.leader === brokerId || partition.isr.includes(brokerId)) return true
    const mayLead = possibleLeaders(partition).includes(brokerId)
    return (mayLead || !this.isLossReported(topicId, index)) && isLost(topicId, index)
  }

  #described(log: FailedLog): FailedLog {
    const { image, isLost } = this.#options
    const known = { ...log, knownEpoch: partitionOf(image(), log.topicId, log.index)!.leaderEpoch }
    return isLost(log.topicId, log.index) ? { ...known, isLost: true } : known
  }

  async #sendReport(logs: readonly FailedLog[]): Promise<void> {
    const { brokerId, session, controller, logger } = this.#options
    // A controller in this process does not respond while it is stopping.
    const outcome = await controller
      .reportFailedLogs({ brokerId, brokerEpoch: session.epoch, logs })
      .catch((error: unknown) => new ProtocolError('REQUEST_TIMED_OUT', undefined, { cause: error }))
    if (outcome instanceof ProtocolError) {
      logger.warn(
        'Cannot report failed logs to the controller; retrying. Their partitions cannot fail over until this succeeds',
        { event: 'log.failure-report-failed', count: logs.length, error: outcome },
      )
      return
    }
    for (const { topicId, index, isLost } of logs) if (isLost === true) this.#reportedLosses.add(keyOf(topicId, index))
  }
}

/** Yields the offline logs, given their keys, and the open logs that need a new leader epoch or lack disk space. */
export function* failedLogs(
  offlineKeys: Iterable<string>,
  partitions: {
    find(topicId: Uuid, index: number): Partition | undefined
    all(): Iterable<Partition>
    isDamaged(topicId: Uuid, index: number): boolean
  },
): Generator<FailedLog> {
  for (const key of offlineKeys) {
    const [topicId, index] = topicAndIndexOf(key)
    const failedEpoch = partitions.find(topicId, index)?.epochs.failed ?? NEVER_FAILED
    yield { topicId, index, failedEpoch, ...(partitions.isDamaged(topicId, index) && { isDamaged: true }) }
  }
  for (const partition of partitions.all()) {
    const { topicId, index, epochs } = partition
    const isOutOfSpace = partition.leaderRole === null && partition.followerRole.isOutOfSpace
    if (epochs.isBelowCopied) yield { topicId, index, failedEpoch: epochs.copied, isCopied: true }
    else if (epochs.awaitsBump || isOutOfSpace) yield { topicId, index, failedEpoch: epochs.failed }
  }
}
