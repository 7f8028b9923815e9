/**
 * Aborts the transactions in this broker's partitions that no coordinator knows. They come from an imported log, a
 * restore, or an unclean election, and would block `read_committed` consumers, compaction and tiering forever.
 *
 * Invariant: a transaction is aborted only if every partition of `__transaction_state` has confirmed that it will send
 * no marker for it, and its producer has appended nothing since the question. A coordinator records a partition before
 * the first batch is appended there, and forgets it only after the marker is committed. An unavailable coordinator is
 * never taken to know nothing.
 *
 * The leader asks once a transaction has been open for `transaction.max.timeout.ms`. It measures that time itself,
 * because the timestamps of records are the producer's choice.
 */
import { util } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { NO_LEADER } from '@ottla/metadata'
import type { DescribedProducer } from '@ottla/storage'
import type { LeaderRole } from '../../partition/leader/leader-role.ts'
import type { Partition } from '../../partition/partition.ts'
import { nullOnStorageFailure } from '../../partition/storage/storage-failures.ts'
import { type AwaitedMarkers, TRANSACTION_TOPIC, type TransactionSearch } from './transaction-coordinator.ts'
import { appendMarkers, type MarkingParts } from './write-markers.ts'

export const HANGING_ABORTED =
  'Aborted a transaction that no coordinator knows, as after an import, a restore or an unclean election. If it was committed elsewhere, its records in this partition are lost: check the data of this producer'

export interface HangingTransactionsOptions extends MarkingParts {
  readonly partitions: MarkingParts['partitions'] & { all(): Iterable<Partition> }
  /** Calls `TransactionCoordinator.find` on a broker. */
  readonly find: (brokerId: number, search: TransactionSearch) => Promise<readonly AwaitedMarkers[]>
  readonly config: () => BrokerConfig
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

/** The transactions that begin below `endOffset` have been open since the monotonic time `sinceMs`, or longer. */
interface Observation {
  readonly endOffset: number
  readonly sinceMs: number
}

interface Overdue {
  readonly partition: Partition
  readonly role: LeaderRole
  readonly producer: DescribedProducer
}

export class HangingTransactions implements Disposable {
  readonly #options: HangingTransactionsOptions
  readonly #observations = new WeakMap<LeaderRole, Observation>()
  #timer: Timer | null = null
  #isOver = false

  constructor(options: HangingTransactionsOptions) {
    this.#options = options
  }

  /** Checks all partitions as often as a coordinator checks for timed-out transactions. */
  start(): void {
    const { timers, config } = this.#options
    this.#timer = timers.after(
      config().int('transaction.abort.timed.out.transaction.cleanup.interval.ms'),
      async () => {
        await this.#check()
        if (!this.#isOver) this.start()
      },
    )
  }

  [Symbol.dispose](): void {
    this.#isOver = true
    this.#timer?.cancel()
  }

  async #check(): Promise<void> {
    const overdue = Array.from(this.#options.partitions.all()).flatMap((partition) => this.#overdueIn(partition))
    if (overdue.length === 0) return
    const awaited = await this.#askCoordinators(overdue.map(({ producer }) => producer.producerId))
    if (awaited === null || this.#isOver) return
    const { known = [], hanging = [] } = Object.groupBy(overdue, (one) =>
      isAwaited(one, awaited) ? 'known' : 'hanging',
    )
    // Observe these partitions again, so that a long transaction does not hide the later ones.
    for (const { role } of known) this.#observations.delete(role)
    await Promise.all(hanging.map((one) => this.#abort(one)))
  }

  /** Reads nothing from disk. A transaction that blocks a consumer or the cleaner is in memory. */
  #overdueIn(partition: Partition): Overdue[] {
    const { clock, config } = this.#options
    const role = partition.leaderRole
    if (role === null || partition.appendError !== null || partition.rules.isMirror) return []
    const { firstOpenOffset, logEndOffset } = partition.log
    if (firstOpenOffset === Infinity) return []
    const nowMs = clock.monotonicMs()
    const known = this.#observations.get(role)
    if (known === undefined || firstOpenOffset >= known.endOffset) {
      this.#observations.set(role, { endOffset: logEndOffset, sinceMs: nowMs })
      return []
    }
    if (nowMs - known.sinceMs <= config().int('transaction.max.timeout.ms')) return []
    return producersOf(partition)
      .filter(({ currentTxnFirstOffset: offset }) => offset < known.endOffset)
      .map((producer) => ({ partition, role, producer }))
  }

  /** Resolves to null unless all coordinators have responded. */
  async #askCoordinators(producers: readonly number[]): Promise<readonly AwaitedMarkers[] | null> {
    const { image, find } = this.#options
    const producerIds = [...new Set(producers)]
    const byLeader = Map.groupBy(image().topicsByName.get(TRANSACTION_TOPIC)?.partitions ?? [], ({ leader }) => leader)
    if (byLeader.has(NO_LEADER)) return null
    const asking = Array.from(byLeader, ([brokerId, own]) =>
      find(brokerId, { producerIds, statePartitions: own.map(({ index }) => index) }),
    )
    return Promise.all(asking).then(
      (responses) => responses.flat(),
      () => null,
    )
  }

  async #abort({ partition, role, producer }: Overdue): Promise<void> {
    const { producerId, producerEpoch, coordinatorEpoch, currentTxnFirstOffset: firstOffset } = producer
    const isLeader = partition.leaderRole === role && partition.appendError === null && !role.mayHaveNewLeader
    // A later batch may belong to a transaction that began after the coordinator had responded.
    if (!isLeader || !producersOf(partition).some((now) => util.isDeepStrictEqual(now, producer))) return
    const { topicName: topic, index } = partition
    const topics = [{ name: topic, partitionIndexes: [index] }]
    const marker = { producerId, producerEpoch, coordinatorEpoch, transactionResult: false, topics }
    const { markers } = await appendMarkers(this.#options, { markers: [marker] })
    if (markers[0]!.topics[0]!.partitions[0]!.errorCode !== 0) return
    const fields = { topic, partition: index, producerId, firstOffset }
    this.#options.logger.error(HANGING_ABORTED, { event: 'transaction.hanging-aborted', ...fields })
  }
}

function producersOf({ log }: Partition): DescribedProducer[] {
  return nullOnStorageFailure(() => log.producers.describedOpen()) ?? []
}

function isAwaited({ partition, producer }: Overdue, awaited: readonly AwaitedMarkers[]): boolean {
  return awaited.some(
    ({ producerId, topic, partitions }) =>
      producerId === producer.producerId && topic === partition.topicName && partitions.includes(partition.index),
  )
}
