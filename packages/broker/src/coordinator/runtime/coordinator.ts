/**
 * What all coordinators share. Each kind of them has an internal topic, and a state machine for each partition of the topic
 * that this broker leads. Callers name a key, for example a group id; `internal-topic.ts` knows its partition. Owns which
 * partitions are loaded, and since which leader epoch. `machine-runner.ts` runs a loaded machine, `replay.ts` loads one.
 *
 * A tenure is the time in which this broker leads a partition without a break. It ends when another broker may have led
 * the partition, or when the topic is deleted. Its state is dropped then, and read again from the log in the next
 * tenure. Within a tenure a partition is loaded again only in three cases: after a bug of its machine, after a failed
 * read of its log, and when a failed log was opened again.
 *
 * A tenure survives a new leader epoch if this broker is the leader in that epoch too, for example because another
 * replica was removed. Every election raises the epoch by one, so no other broker has led in between. The log is the
 * one that this broker wrote, and a leader's log is never truncated. So the machine's state still matches the log.
 * Parked answers may be sent in the new epoch: its high watermark passes a record only when all in-sync replicas have
 * this log up to that record.
 */

import { Semaphore } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import { type Clock, SlicedJobs, type Timer, type Timers } from '@ottla/base/time'
import { emptyImage, imageChange, type MetadataImage, type Uuid } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { Codec } from '@ottla/protocol/records'
import type { TransactionMarker } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import { InternalTopic, type InternalTopicOptions } from './internal-topic.ts'
import { MachineRunner, type RunnerEnd } from './machine-runner.ts'
import { replay } from './replay.ts'
import { answer, type Machine, type Operation, type StateRead, type Step, step } from './state-machine.ts'

/** A load that takes longer is logged, because clients had to wait for it. */
const SLOW_LOAD_MS = 1000
/** The pause before a machine is loaded again after a bug. The same bug may occur again at once. */
const RELOAD_DELAY_MS = 1000
/** The pause before a log that could not be read is read again. Each attempt begins at the start of the log. */
const READ_AGAIN_MS = 5000
/** Each load holds a block of its log in memory. More loads at a time would not decode faster. */
const LOADS_MAX = 4

/** What a coordinator needs of its broker. */
export interface CoordinatorParts extends WithProbes, Omit<InternalTopicOptions, 'topicName'> {
  readonly clock: Clock
  readonly timers: Timers
}

export interface CoordinatorOptions<M extends Machine> extends CoordinatorParts {
  readonly topicName: string
  readonly makeMachine: (partitionIndex: number) => M
  /** Called for each use, because settings change while a broker runs. */
  readonly settings: () => CoordinatorSettings
}

export interface CoordinatorSettings {
  /** `offsets.commit.timeout.ms` and its like: how long an answer waits until the state that it shows is committed. */
  readonly commitTimeoutMs: number
  /** `offsets.topic.compression.codec` and its like. */
  readonly codec: Codec
  /** Whether records are appended while too few replicas are in sync: see machine-runner.ts. */
  readonly appendsUnderMinIsr: boolean
}

interface Tenure<M extends Machine> {
  readonly index: number
  readonly topicId: Uuid
  /** The newest leader epoch of the tenure. */
  leaderEpoch: number
  readonly ended: AbortController
  /**
   * `opening`: the log is not open yet. `failed`: requests are refused. The partition is loaded again when its log is
   * opened again, or when the disk lets it be read.
   */
  state: 'opening' | 'loading' | 'active' | 'failed'
  runner: MachineRunner<M> | null
  /** The partition that is loaded or being loaded; null while its log is not open. */
  partition: Partition | null
  reload: Timer | null
}

export class Coordinator<M extends Machine> implements AsyncDisposable {
  readonly topic: InternalTopic
  readonly #options: CoordinatorOptions<M>
  readonly #jobs: SlicedJobs
  readonly #loadSemaphore = new Semaphore({ permitsMax: LOADS_MAX })
  readonly #tenures = new Map<number, Tenure<M>>()
  readonly #loads = new Set<Promise<void>>()
  #image: MetadataImage = emptyImage
  #isDisposed = false

  constructor(options: CoordinatorOptions<M>) {
    this.#options = options
    this.topic = new InternalTopic(options)
    this.#jobs = new SlicedJobs(options)
  }

  /**
   * Takes over a new image, after the partitions have done so. Ends lost tenures, tells the machines and begins loads.
   * Synchronous.
   */
  publish(image: MetadataImage): void {
    if (this.#isDisposed) return
    const before = this.#image
    this.#image = image
    for (const tenure of [...this.#tenures.values()]) if (!this.#goesOn(tenure)) this.#end(tenure)
    const change = imageChange(before, image)
    for (const { runner } of [...this.#tenures.values()]) runner?.imageChanged(change)
    const topic = image.topicsByName.get(this.#options.topicName)
    for (const { index, leader, leaderEpoch } of topic?.partitions ?? []) {
      if (leader === this.#options.brokerId && !this.#tenures.has(index)) this.#begin(index, topic!.id, leaderEpoch)
    }
  }

  /**
   * Must be called for every partition of the broker whose log was opened (`onOpened` of Partitions), after the image
   * that names it was published.
   */
  opened(partition: Partition): void {
    const tenure = this.#tenures.get(partition.index)
    if (tenure?.topicId !== partition.topicId || !partition.isLeader) return
    // If the state is `loading`, the old, failed log is still being read; `#loadFailed` then goes on with the new one.
    if (tenure.state === 'opening' || tenure.state === 'failed') this.#load(tenure, partition)
  }

  /**
   * Hands a request to the machine that has the key, in this turn. Resolves with the reply when everything that it shows is
   * committed. Rejects with the ProtocolError that the machine answers, and with COORDINATOR_NOT_AVAILABLE (the broker
   * stops, has too many parked answers, or could not commit in time; the records may still be committed later),
   * NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS and UNKNOWN_SERVER_ERROR.
   */
  ask<Reply>(key: string, operation: Operation<M, Reply>): Promise<Reply> {
    const runner = this.#options.probes?.buggify('coordinator.not-coordinator')
      ? 'NOT_COORDINATOR'
      : this.#runnerOf(key)
    return typeof runner === 'string' ? refused(runner) : runner.ask(operation, key)
  }

  /** As `ask`, for a request that only reads. */
  read<Reply>(key: string, look: (machine: M) => StateRead<Reply>): Promise<Reply> {
    return this.ask(key, reading(look))
  }

  /**
   * Reads in all partitions that this broker leads. A partition that moves away during the call is skipped: its new leader
   * is asked too. So is one whose log is offline, as it must not hide the others.
   */
  async readAll<Reply>(look: (machine: M) => StateRead<readonly Reply[]>): Promise<Reply[]> {
    const topicId = this.topic.image?.id
    const isThere = (index: number) => topicId !== undefined && !this.#options.partitions.isOffline(topicId, index)
    const replies = this.ledPartitions()
      .filter(isThere)
      .map((index) => {
        const runner = this.#runnerAt(index)
        const reply = typeof runner === 'string' ? refused(runner) : runner.ask(reading(look))
        return reply.catch((error: unknown): Reply[] => {
          if (error instanceof ProtocolError && error.error === 'NOT_COORDINATOR') return []
          throw error
        })
      })
    return (await Promise.all(replies)).flat()
  }

  /**
   * Writes the marker that ends a producer's transaction into a partition of the topic, and resolves once it is committed.
   * Rejects as `ask`.
   */
  endTransaction(partitionIndex: number, marker: TransactionMarker): Promise<null> {
    const runner = this.#runnerAt(partitionIndex)
    return typeof runner === 'string' ? refused(runner) : runner.endTransaction(marker)
  }

  /**
   * Passes one of the broker's own events to the machine that has the key, also while the partition rejects requests. If no machine is
   * loaded, the state that the event is about is gone, and the next one starts from the log.
   */
  notify(key: string, event: (machine: M, nowMs: number) => Step): void {
    const partition = this.topic.partitionOf(key)
    if (partition !== undefined) this.#tenures.get(partition.index)?.runner?.notify(event)
  }

  /** The machine for a read that cannot wait; null where `read` would wait or reject. */
  committedMachine(key: string): M | null {
    const runner = this.#runnerOf(key)
    return typeof runner !== 'string' && runner.isCommitted ? runner.machine : null
  }

  /** The loaded machines. Their state may show records that are not committed. */
  *machines(): Generator<M> {
    for (const { runner } of this.#tenures.values()) if (runner) yield runner.machine
  }

  /** For tests and the simulator: asserts what must be true between two turns of the event loop. */
  verify(): void {
    for (const { runner } of this.#tenures.values()) runner?.verify()
  }

  /** The partitions that this broker leads, loaded or not, in no order. */
  ledPartitions(): number[] {
    return [...this.#tenures.keys()]
  }

  isLoading(partitionIndex: number): boolean {
    const state = this.#tenures.get(partitionIndex)?.state
    return state === 'opening' || state === 'loading'
  }

  /** Answers all waiting requests with NOT_COORDINATOR. Nothing is appended afterwards. Idempotent. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    for (const tenure of [...this.#tenures.values()]) this.#end(tenure)
    await Promise.all(this.#loads)
  }

  #runnerOf(key: string): MachineRunner<M> | ErrorName {
    const partition = this.topic.partitionOf(key)
    // The topic does not exist, so the client has not asked for the coordinator.
    return partition === undefined ? 'NOT_COORDINATOR' : this.#runnerAt(partition.index)
  }

  #runnerAt(index: number): MachineRunner<M> | ErrorName {
    if (this.#isDisposed) return 'COORDINATOR_NOT_AVAILABLE'
    const tenure = this.#tenures.get(index)
    if (tenure === undefined || tenure.state === 'failed') return 'NOT_COORDINATOR'
    // A new coordinator may know members and offsets that this state lacks: "unknown member" would be a wrong answer.
    if (tenure.partition?.leaderRole?.isAbandoned === true) return 'NOT_COORDINATOR'
    return tenure.runner ?? 'COORDINATOR_LOAD_IN_PROGRESS'
  }

  /** Whether the tenure goes on in the new image, perhaps in the next leader epoch. */
  #goesOn(tenure: Tenure<M>): boolean {
    const { index, topicId, leaderEpoch } = tenure
    const topic = this.#image.topicsByName.get(this.#options.topicName)
    const image = topic?.id === topicId ? topic.partitions[index] : undefined
    if (image?.leader !== this.#options.brokerId) return false
    if (image.leaderEpoch === leaderEpoch) return true
    if (image.leaderEpoch !== leaderEpoch + 1 || !this.#hasItsLog(tenure)) return false
    tenure.leaderEpoch = image.leaderEpoch
    return true
  }

  /** Whether this broker still leads with the log that was loaded or is being loaded. */
  #hasItsLog({ index, topicId, state, partition }: Tenure<M>): boolean {
    if (partition === null || (state !== 'active' && state !== 'loading')) return false
    return partition.isLeader && !partition.isOffline && this.#options.partitions.find(topicId, index) === partition
  }

  #begin(index: number, topicId: Uuid, leaderEpoch: number): void {
    const ended = new AbortController()
    const nothing = { runner: null, partition: null, reload: null }
    const tenure: Tenure<M> = { index, topicId, leaderEpoch, ended, state: 'opening', ...nothing }
    this.#tenures.set(index, tenure)
    const partition = this.#options.partitions.find(topicId, index)
    // A partition that waits for a new leader epoch is loaded in that epoch, by another tenure.
    if (partition?.isLeader === true) this.#load(tenure, partition)
  }

  #end(tenure: Tenure<M>): void {
    this.#tenures.delete(tenure.index)
    tenure.ended.abort()
    tenure.reload?.cancel()
    tenure.runner?.end('resigned')
  }

  #load(tenure: Tenure<M>, partition: Partition): void {
    tenure.reload?.cancel()
    tenure.state = 'loading'
    tenure.partition = partition
    this.#options.probes?.reach('coordinator.loading')
    const loaded = this.#tryLoad(tenure, partition).catch((error: unknown) => {
      if (!tenure.ended.signal.aborted) this.#loadFailed(tenure, partition, error)
    })
    this.#loads.add(loaded)
    void loaded.then(() => this.#loads.delete(loaded))
  }

  #loadFailed(tenure: Tenure<M>, partition: Partition, error: unknown): void {
    tenure.state = 'failed'
    const newest = this.#options.partitions.find(tenure.topicId, tenure.index)
    // The log failed and was opened again while it was being read.
    if (newest !== undefined && newest !== partition) return this.#load(tenure, newest)
    this.#loggerOf(tenure).error(
      'Cannot load a coordinator partition, so its groups or transactions stand still: look at the disk, or let another replica lead it',
      { ...taskFields('coordinator-load'), error },
    )
    // Some disk errors pass, for example too many open files. Until the next election no other broker could serve the
    // groups.
    if (error instanceof DiskError && !partition.isOffline) this.#loadLater(tenure, partition, READ_AGAIN_MS)
  }

  #loadLater(tenure: Tenure<M>, partition: Partition, afterMs: number): void {
    tenure.reload = this.#options.timers.after(afterMs, () => this.#load(tenure, partition))
  }

  async #tryLoad(tenure: Tenure<M>, partition: Partition): Promise<void> {
    const beganMs = this.#options.clock.monotonicMs()
    const machine = this.#options.makeMachine(tenure.index)
    const { signal } = tenure.ended
    const shared = { jobs: this.#jobs, semaphore: this.#loadSemaphore }
    const replayed = await replay({ partition, machine, ...shared, signal })
    if (signal.aborted) return
    // The runner would not be told: the partition failed before the runner could listen to it.
    if (partition.isOffline) throw new Error('The log failed while it was read')
    const tookMs = Math.round(this.#options.clock.monotonicMs() - beganMs)
    if (tookMs > SLOW_LOAD_MS) this.#loggerOf(tenure).info('Loaded a coordinator partition', { ...replayed, tookMs })
    this.#activate(tenure, partition, machine)
  }

  #activate(tenure: Tenure<M>, partition: Partition, machine: M): void {
    const runner = new MachineRunner<M>({
      ...this.#options,
      partition,
      machine,
      jobs: this.#jobs,
      logger: this.#loggerOf(tenure),
      onEnd: (end) => this.#ended(tenure, partition, end),
    })
    tenure.runner = runner
    this.#options.probes?.reach('coordinator.loaded')
    runner.begin()
    // The first step of the runner may have ended it.
    if (tenure.runner === runner) tenure.state = 'active'
  }

  #ended(tenure: Tenure<M>, partition: Partition, end: RunnerEnd): void {
    const wasActive = tenure.state === 'active'
    tenure.runner = null
    tenure.state = 'failed'
    // A machine that fails in its first step would fail again on the same log.
    if (end !== 'broken' || !wasActive) return
    tenure.state = 'loading'
    this.#loadLater(tenure, partition, RELOAD_DELAY_MS)
  }

  #loggerOf({ index }: Tenure<M>): Logger {
    return this.#options.logger.child({ topic: this.#options.topicName, partition: index })
  }
}

function refused(error: ErrorName): Promise<never> {
  return Promise.reject(new ProtocolError(error))
}

function reading<M, Reply>(look: (machine: M) => StateRead<Reply>): Operation<M, Reply> {
  return (machine, ticket) => {
    const { reply, requiredHighWatermark } = look(machine)
    return step({ answers: [answer(ticket, reply)], requiredHighWatermark })
  }
}
