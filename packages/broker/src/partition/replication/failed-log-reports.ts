/**
 * Reports to the controller which replicas of this broker have failed logs, so that other replicas lead and producers do not wait
 * for the failed ones (Kafka's offlineLogDirs, for single logs). The report is repeated while a log is offline: an answer may be
 * lost, and a replica that can lead may have come back. A repeated report changes nothing.
 *
 * Logs that were copied from another cluster are reported too, until their partitions have a later leader epoch than these logs.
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
  /** Logs that are offline, that have come back and wait for a new epoch to lead in, or that were copied from another cluster. */
  readonly failedLogs: () => Iterable<FailedLog>
  /** Whether the log's files are gone. Reads the disk. */
  readonly isLost: (topicId: Uuid, index: number) => boolean
  readonly timers: Timers
  readonly logger: Logger
}

/** Between two reports of the same failed logs. */
const REPORT_AGAIN_MS = 1000
/** Logs in one request. */
const LOGS_MAX = 5000

export class FailedLogReports implements Disposable {
  readonly #options: FailedLogReportsOptions
  readonly #stop = new AbortController()
  #isReporting = false
  /** The logs, by key, whose files are gone, and of which the controller has learned that. */
  readonly #toldLosses = new Set<string>()

  constructor(options: FailedLogReportsOptions) {
    this.#options = options
  }

  /** Reports what `failedLogs` has. All logs that fail in one turn of the event loop are reported together. */
  logFailed(): void {
    if (this.#isReporting) return
    this.#isReporting = true
    this.#options.timers.soon(() => void this.#report())
  }

  /**
   * Whether the controller has learned that the log's files are gone. From then on no earlier request of the leader can bring the
   * replica into the in-sync set.
   */
  isLossTold(topicId: Uuid, index: number): boolean {
    return this.#toldLosses.has(keyOf(topicId, index))
  }

  /** Its next loss is another one. */
  logOpened(topicId: Uuid, index: number): void {
    this.#toldLosses.delete(keyOf(topicId, index))
  }

  [Symbol.dispose](): void {
    this.#stop.abort()
  }

  async #report(): Promise<void> {
    const { failedLogs, timers } = this.#options
    const { signal } = this.#stop
    for (let logs = [...failedLogs()]; logs.length > 0 && !signal.aborted; logs = [...failedLogs()]) {
      const told = logs.filter((log) => this.#concernsOthers(log)).map((log) => this.#described(log))
      // All logs each time: logs for which there is no other leader must not keep the rest out of the report.
      for (let at = 0; at < told.length && !signal.aborted; at += LOGS_MAX) {
        await this.#tell(told.slice(at, at + LOGS_MAX))
      }
      await pause(REPORT_AGAIN_MS, { timers, signal })
    }
    this.#toldLosses.clear()
    this.#isReporting = false
  }

  /**
   * False for a partition with a single replica, which no other broker can lead, and for a replica in no set, for which no
   * producer waits. But each loss of files is told, once at least.
   */
  #concernsOthers({ topicId, index, isCopied }: FailedLog): boolean {
    const { image, brokerId, isLost } = this.#options
    const partition = partitionOf(image(), topicId, index)
    if (isCopied === true) return partition?.leader === brokerId
    if (partition === undefined || partition.replicas.length === 1) return false
    if (partition.leader === brokerId || partition.isr.includes(brokerId)) return true
    const mayLead = possibleLeaders(partition).includes(brokerId)
    return (mayLead || !this.isLossTold(topicId, index)) && isLost(topicId, index)
  }

  #described(log: FailedLog): FailedLog {
    const { image, isLost } = this.#options
    const known = { ...log, knownEpoch: partitionOf(image(), log.topicId, log.index)!.leaderEpoch }
    return isLost(log.topicId, log.index) ? { ...known, isLost: true } : known
  }

  async #tell(logs: readonly FailedLog[]): Promise<void> {
    const { brokerId, session, controller, logger } = this.#options
    // A controller in this process does not answer while it is being stopped.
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
    for (const { topicId, index, isLost } of logs) if (isLost === true) this.#toldLosses.add(keyOf(topicId, index))
  }
}

/** The logs that are offline, by their keys, and the open logs whose partitions need a new leader epoch. */
export function* failedLogs(
  offlineKeys: Iterable<string>,
  partitions: { find(topicId: Uuid, index: number): Partition | undefined; all(): Iterable<Partition> },
): Generator<FailedLog> {
  for (const key of offlineKeys) {
    const [topicId, index] = topicAndIndexOf(key)
    yield { topicId, index, failedEpoch: partitions.find(topicId, index)?.epochs.failed ?? NEVER_FAILED }
  }
  for (const { topicId, index, epochs, isBehindCopy, awaitsNewEpoch } of partitions.all()) {
    if (isBehindCopy) yield { topicId, index, failedEpoch: epochs.copied, isCopied: true }
    else if (awaitsNewEpoch) yield { topicId, index, failedEpoch: epochs.failed }
  }
}
