/**
 * Starts the leader elections that require a comparison of replica logs during one controller term, and manages the
 * wait for unavailable candidates. `leader-election-plans.ts` determines which partitions need such an election, and
 * `unclean-elections.ts` runs the elections.
 *
 * A partition waits for `unclean.recovery.timeout.ms`, starting when a replica that may have lost records first becomes
 * available to lead it. The start time is not persisted. A new controller restarts the timeout, which can only lengthen
 * the wait.
 */
import type { Logger } from '@ottla/base/logging'
import { type Clock, pause, type Timer, type Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { ProtocolError } from '@ottla/protocol'
import type { ElectedPartition, Outcome } from '../commands/controller-client.ts'
import type { DueElection, Recovery } from './leader-election-plans.ts'

export interface ElectionSchedulerOptions {
  /** Queries the replicas' logs, and elects the replica with the most complete log. */
  readonly electUncleanly: (
    partitions: readonly DueElection[],
    recovery: Recovery,
  ) => Promise<Outcome<ElectedPartition[]>>
  readonly config: () => BrokerConfig
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  /** Aborted at the end of the term. */
  readonly ended: AbortSignal
  /** Called if the term cannot continue because the store has failed. */
  readonly onFailure: (error: unknown) => void
}

/** The backoff before a failed election is retried. */
const RETRY_MS = 1000
/** How long a live candidate may take to report its log before a warning is logged. */
const REPORT_WAIT_MS = 5000
/** The maximum number of partitions that one log message lists. */
const NAMED_MAX = 10

const WAITING = {
  doubted:
    'Partitions have no leader because their live replicas had an unclean shutdown and other candidates are unavailable. Start the unavailable brokers. If they stay unavailable, the live replica with the most complete log is elected after unclean.recovery.timeout.ms',
  damaged:
    'Partitions have no leader because no replica is known to have all committed records. Start the unavailable brokers, or run "ottla cluster elect-leaders --unclean". Otherwise the live replica with the most complete log is elected after unclean.recovery.timeout.ms',
} as const

export class ElectionScheduler implements AsyncDisposable {
  readonly #due: () => readonly DueElection[]
  readonly #options: ElectionSchedulerOptions
  /** The elections in progress, keyed by `keyOf`. A call that covers many partitions has one entry per partition. */
  readonly #running = new Map<string, Promise<void>>()
  /** The time at which each election became due, keyed by `keyOf`. */
  #dueSinceMs: ReadonlyMap<string, number> = new Map()
  /** The keys (`keyOf`) of the due elections for which a warning about a missing log report has been logged. */
  #logged = new Set<string>()
  #timer: Timer | null = null

  /** `due` returns the elections that the latest image requires. */
  constructor(due: () => readonly DueElection[], options: ElectionSchedulerOptions) {
    this.#due = due
    this.#options = options
  }

  /**
   * Starts the elections that can run now. Does not wait for them, because other partitions need leaders in the
   * meantime.
   */
  schedule(): void {
    const { config, clock, timers, ended } = this.#options
    this.#timer?.cancel()
    if (ended.aborted) return
    const [due, nowMs] = [this.#due(), clock.monotonicMs()]
    const timeoutMs = config().int('unclean.recovery.timeout.ms')
    const known = this.#dueSinceMs
    this.#dueSinceMs = new Map(due.map(keyOf).map((key) => [key, known.get(key) ?? nowMs]))
    this.#logged = this.#logged.intersection(this.#dueSinceMs)
    const leftMs = (one: DueElection): number => this.#dueSinceMs.get(keyOf(one))! + timeoutMs - nowMs
    const stranded = due.filter((one) => one.needsOperator && !known.has(keyOf(one)))
    if (stranded.length > 0) this.#logStranded(stranded)
    const idle = due.filter((one) => !one.needsOperator && !this.#running.has(keyOf(one)))
    const { waiting = [], ...ready } = Object.groupBy(idle, (one) => stepOf(one, leftMs(one)))
    for (const [recovery, partitions] of Object.entries(ready)) this.#start(partitions, recovery as Recovery)
    if (waiting.length === 0) return
    const nextMs = waiting.reduce((least, one) => Math.min(least, leftMs(one)), timeoutMs)
    this.#timer = timers.after(Math.ceil(nextMs), () => this.schedule())
    const added = waiting.filter((one) => !known.has(keyOf(one)))
    for (const [kind, own] of Map.groupBy(added, ({ isDamaged }) => (isDamaged ? 'damaged' : 'doubted'))) {
      this.#logWaiting(own, { message: WAITING[kind], timeoutMs })
    }
  }

  /** The time until the election stops waiting for its candidates. */
  leftMs(election: DueElection): number {
    const { config, clock } = this.#options
    const nowMs = clock.monotonicMs()
    const sinceMs = this.#dueSinceMs.get(keyOf(election)) ?? nowMs
    return Math.max(0, Math.ceil(sinceMs + config().int('unclean.recovery.timeout.ms') - nowMs))
  }

  /** Must be called after the term has ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#timer?.cancel()
    await Promise.all(this.#running.values())
  }

  #start(partitions: readonly DueElection[], recovery: Recovery): void {
    const election = this.#elect(partitions, recovery).catch(this.#options.onFailure)
    for (const one of partitions) this.#running.set(keyOf(one), election)
  }

  async #elect(partitions: readonly DueElection[], recovery: Recovery): Promise<void> {
    const { timers, ended, electUncleanly } = this.#options
    const outcome = await electUncleanly(partitions, recovery)
    const isDone = !(outcome instanceof ProtocolError) && outcome.every(({ error }) => error === null)
    if (recovery === 'complete' && !(outcome instanceof ProtocolError)) this.#logUnreported(partitions, outcome)
    if (!isDone) await pause(RETRY_MS, { timers, signal: ended })
    // After an error, these entries are not removed. That is harmless, because the error stops the broker.
    for (const one of partitions) this.#running.delete(keyOf(one))
    this.schedule()
  }

  #logUnreported(partitions: readonly DueElection[], outcomes: readonly ElectedPartition[]): void {
    const { clock, config, logger } = this.#options
    const byName = new Map(outcomes.map((outcome) => [`${outcome.topic}-${outcome.index}`, outcome]))
    const lines: string[] = []
    for (const one of partitions) {
      const [key, name] = [keyOf(one), `${one.topic}-${one.index}`]
      const replicas = byName.get(name)?.replicas
      const waitedMs = clock.monotonicMs() - (this.#dueSinceMs.get(key) ?? Infinity)
      if (replicas === undefined || waitedMs < REPORT_WAIT_MS || this.#logged.has(key)) continue
      this.#logged.add(key)
      lines.push(`${name}: ${replicas}`)
    }
    if (lines.length === 0) return
    logger.warn(
      'Partitions have no leader because the live candidate replicas have not reported their log end offsets after an unclean shutdown. Check the disks of these brokers. If they do not report, the live replica with the most complete log is elected after unclean.recovery.timeout.ms',
      {
        event: 'election.awaiting-log-reports',
        timeoutMs: config().int('unclean.recovery.timeout.ms'),
        count: lines.length,
        replicas: lines.slice(0, NAMED_MAX).join('; '),
      },
    )
  }

  #logStranded(stranded: readonly DueElection[]): void {
    this.#options.logger.warn(
      'Partitions have no leader and no candidates, because the brokers that had all committed records now run on other data: an empty disk, damaged files, an older copy, or the original disk after a clone has run with the same node.id and metadata.store. ' +
        'The records are in the data directory that such a broker, or its clone, used last. Keep that directory, and restart the broker on it. Only if it is lost, see "Offline partitions" in docs/operate/troubleshooting.md',
      {
        event: 'election.no-candidates',
        count: stranded.length,
        partitions: stranded.slice(0, NAMED_MAX).map(({ topic, index }) => `${topic}-${index}`),
      },
    )
  }

  #logWaiting(waiting: readonly DueElection[], { message, timeoutMs }: { message: string; timeoutMs: number }): void {
    this.#options.logger.warn(message, {
      event: 'election.awaiting-candidates',
      brokers: [...new Set(waiting.flatMap(({ awaited }) => awaited))],
      timeoutMs,
      count: waiting.length,
      partitions: waiting.slice(0, NAMED_MAX).map(({ topic, index }) => `${topic}-${index}`),
    })
  }
}

function stepOf({ isUnclean, awaited }: DueElection, leftMs: number): Recovery | 'waiting' {
  if (isUnclean) return 'unclean'
  if (leftMs <= 0) return 'timeout'
  return awaited.length === 0 ? 'complete' : 'waiting'
}

function keyOf({ topicId, index, leaderEpoch, needsOperator }: DueElection): string {
  return `${leaderEpoch}/${index}/${topicId}/${needsOperator === true}`
}
