/**
 * The base of all coordinators. Each type of coordinator has an internal topic, and a state machine for each partition
 * of that topic that this broker leads. Callers pass a key, such as a group id, and `internal-topic.ts` maps it to a
 * partition. This file tracks which partitions are loaded, and since which leader epoch. `replay.ts` loads a machine,
 * and `machine-runner.ts` runs it.
 *
 * A coordinator shard exists while this broker leads a partition without interruption. It is dropped when another
 * broker may have led the partition, or when the topic is deleted. The state is then discarded, and reloaded from the
 * log when this broker is elected again. An existing shard is reloaded in only three cases: after a bug in its state
 * machine, after a failed read of its log, and after a failed or moved log is reopened.
 *
 * A shard survives a leader epoch bump if this broker is also the leader in the new epoch, for example when another
 * replica was removed. Every election increments the epoch by one, so no other broker has led in between. This broker
 * wrote the log itself, and a leader's log is never truncated, so the machine's state still matches the log. Parked
 * responses may be sent in the new epoch, because its high watermark passes a record only when all in-sync replicas
 * have replicated this log up to that record.
 */

import { type LimitUse, SampledLimit, Semaphore } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { emptyImage, imageChange, type MetadataImage, type Uuid } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { Codec } from '@ottla/protocol/records'
import type { TransactionMarker } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import type { CoordinatorEvent } from './events.ts'
import { InternalTopic, type InternalTopicOptions } from './internal-topic.ts'
import { MachineRunner, type RunnerEnd } from './machine-runner.ts'
import { ALL_PARKED_STEPS_MAX, PARKED_STEPS_MAX } from './parked-responses.ts'
import { replay } from './replay.ts'
import { type Machine, type Operation, respond, type StateRead, type Step, step } from './state-machine.ts'

/** A partition load that takes longer than this is logged, because clients had to wait for it. */
const SLOW_LOAD_MS = 1000
/** The delay before a state machine is reloaded after a bug, because the same bug may recur immediately. */
const RELOAD_DELAY_MS = 1000
/** The backoff before retrying a failed log read. Each attempt begins at the start of the log. */
const READ_RETRY_MS = 5000
/**
 * The maximum number of concurrent partition loads. Each holds a block of its log in memory, and more concurrency would
 * not speed up decoding.
 */
const LOADS_MAX = 4

/** The parts of the broker that a coordinator depends on. */
export interface CoordinatorParts extends WithProbes, Omit<InternalTopicOptions, 'topicName'> {
  readonly clock: Clock
  readonly timers: Timers
  /** Receives each event that has taken effect. */
  readonly onEvent?: ((event: CoordinatorEvent) => void) | undefined
}

export interface CoordinatorOptions<M extends Machine> extends CoordinatorParts {
  readonly topicName: string
  readonly makeMachine: (partitionIndex: number) => M
  /** Returns the current settings. It is called on each use, because settings can change at runtime. */
  readonly settings: () => CoordinatorSettings
}

export interface CoordinatorSettings {
  /**
   * How long a response waits for the state that it reflects to be committed: `offsets.commit.timeout.ms` or its
   * equivalent.
   */
  readonly commitTimeoutMs: number
  /** `offsets.topic.compression.codec` or its equivalent. */
  readonly codec: Codec
  /** Whether records are appended while the partition is under min ISR: see machine-runner.ts. */
  readonly appendsUnderMinIsr: boolean
}

interface CoordinatorShard<M extends Machine> {
  readonly index: number
  readonly topicId: Uuid
  /** The latest leader epoch in which this broker leads the shard's partition. */
  leaderEpoch: number
  readonly ended: AbortController
  /**
   * `opening`: the log is not open yet. `failed`: requests are rejected. The partition is reloaded when its log is
   * reopened, or when the disk becomes readable again.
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
  readonly #loadSemaphore = new Semaphore({ permitsMax: LOADS_MAX })
  readonly #shards = new Map<number, CoordinatorShard<M>>()
  readonly #loads = new Set<Promise<void>>()
  readonly #allParked: SampledLimit
  #image: MetadataImage = emptyImage
  #isDisposed = false

  constructor(options: CoordinatorOptions<M>) {
    this.#options = options
    this.topic = new InternalTopic(options)
    this.#allParked = new SampledLimit({
      name: 'uncommitted_responses',
      max: ALL_PARKED_STEPS_MAX,
      clock: options.clock,
      sum: () => this.#shards.values().reduce((sum, { runner }) => sum + (runner?.parkedCount ?? 0), 0),
    })
  }

  /**
   * Applies a new metadata image, after the partitions have applied it. Synchronously unloads partitions whose
   * leadership was lost, notifies the state machines, and starts loading newly led partitions.
   */
  publish(image: MetadataImage): void {
    if (this.#isDisposed) return
    const before = this.#image
    this.#image = image
    for (const shard of [...this.#shards.values()]) if (!this.#continues(shard)) this.#end(shard)
    const change = imageChange(before, image)
    for (const { runner } of [...this.#shards.values()]) runner?.imageChanged(change)
    const topic = image.topicsByName.get(this.#options.topicName)
    for (const { index, leader, leaderEpoch } of topic?.partitions ?? []) {
      if (leader === this.#options.brokerId && !this.#shards.has(index)) this.#begin(index, topic!.id, leaderEpoch)
    }
  }

  /**
   * Must be called whenever the log of one of this broker's partitions is opened (`onOpened` of Partitions), after the
   * image that contains the partition was published.
   */
  opened(partition: Partition): void {
    const shard = this.#shards.get(partition.index)
    if (shard?.topicId !== partition.topicId || !partition.isLeader) return
    // The replica has moved to another log directory, so whatever still uses its closed log is abandoned.
    if (shard.partition !== null && shard.partition !== partition && !shard.partition.isOffline) {
      this.#end(shard)
      return this.#begin(shard.index, shard.topicId, shard.leaderEpoch)
    }
    // If the state is `loading`, the old, failed log is still being read; `#loadFailed` then continues with the new
    // log.
    if (shard.state === 'opening' || shard.state === 'failed') this.#load(shard, partition)
  }

  /**
   * Passes a request to the machine that owns the key, in this event loop turn. Resolves with the response once all
   * state that it reflects is committed. Rejects with the machine's ProtocolError, or with COORDINATOR_NOT_AVAILABLE
   * (the broker is shutting down, has too many parked responses, or could not commit in time; the records may still be
   * committed later), NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS or UNKNOWN_SERVER_ERROR.
   */
  submit<Reply>(key: string, operation: Operation<M, Reply>): Promise<Reply> {
    const runner = this.#options.probes?.buggify('coordinator.not-coordinator')
      ? 'NOT_COORDINATOR'
      : this.#runnerOf(key)
    return typeof runner === 'string' ? rejected(runner) : runner.submit(operation, key)
  }

  /** Like `submit`, for a read-only request. */
  read<Reply>(key: string, query: (machine: M) => StateRead<Reply>): Promise<Reply> {
    return this.submit(key, reading(query))
  }

  /**
   * Like `read`, but the reply includes everything that any coordinator had committed before the call, even if this
   * coordinator was deposed.
   */
  async readLatest<Reply>(key: string, query: (machine: M) => StateRead<Reply>): Promise<Reply> {
    const runner = this.#runnerOf(key)
    if (typeof runner === 'string') throw new ProtocolError(runner)
    if (!(await runner.confirmLeadership())) throw new ProtocolError('NOT_COORDINATOR')
    return this.read(key, query)
  }

  /** Like `readLatest`, for a whole partition of the topic. */
  async readLatestAt<Reply>(partitionIndex: number, query: (machine: M) => StateRead<Reply>): Promise<Reply> {
    const runner = this.#runnerAt(partitionIndex)
    if (typeof runner === 'string') throw new ProtocolError(runner)
    const isLatest = (await runner.confirmLeadership()) && this.#runnerAt(partitionIndex) === runner
    if (!isLatest) throw new ProtocolError('NOT_COORDINATOR')
    return runner.submit(reading(query))
  }

  /**
   * Reads from all partitions that this broker leads. A partition whose leadership moves during the call is skipped,
   * because the client also queries the new leader. A partition whose log is offline is skipped too, so that its error
   * does not fail the read of the other partitions.
   */
  async readAll<Reply>(query: (machine: M) => StateRead<readonly Reply[]>): Promise<Reply[]> {
    const topicId = this.topic.image?.id
    const isOnline = (index: number) => topicId !== undefined && !this.#options.partitions.isOffline(topicId, index)
    const replies = this.ledPartitions()
      .filter(isOnline)
      .map((index) => {
        const runner = this.#runnerAt(index)
        const reply = typeof runner === 'string' ? rejected(runner) : runner.submit(reading(query))
        return reply.catch((error: unknown): Reply[] => {
          if (error instanceof ProtocolError && error.error === 'NOT_COORDINATOR') return []
          throw error
        })
      })
    return (await Promise.all(replies)).flat()
  }

  /**
   * Writes the marker that ends a producer's transaction to a partition of the topic, and resolves once the marker is
   * committed. Rejects with the same errors as `submit`.
   */
  endTransaction(partitionIndex: number, marker: TransactionMarker): Promise<null> {
    const runner = this.#runnerAt(partitionIndex)
    return typeof runner === 'string' ? rejected(runner) : runner.endTransaction(marker)
  }

  /**
   * Passes an internal event of the broker to the machine that owns the key, even while the partition rejects requests.
   * If no machine is loaded, the event is dropped, because the next machine rebuilds its state from the log.
   */
  notify(key: string, event: (machine: M, nowMs: number) => Step): void {
    const partition = this.topic.partitionOf(key)
    if (partition !== undefined) this.#shards.get(partition.index)?.runner?.notify(event)
  }

  /** Returns the state machine for a read that cannot wait, or null if `read` would wait or reject. */
  committedMachine(key: string): M | null {
    const runner = this.#runnerOf(key)
    return typeof runner !== 'string' && runner.isCommitted ? runner.machine : null
  }

  /** Returns the state machine whether or not its state is committed, or null if none is loaded for the key. */
  protected loadedMachine(key: string): M | null {
    const runner = this.#runnerOf(key)
    return typeof runner === 'string' ? null : runner.machine
  }

  /** The parked responses of all partitions, and of the one that has the most. */
  limits(): LimitUse[] {
    const used = this.#shards.values().reduce((most, { runner }) => Math.max(most, runner?.parkedCount ?? 0), 0)
    return [this.#allParked.use, { name: 'uncommitted_responses_per_partition', used, max: PARKED_STEPS_MAX }]
  }

  /** The loaded state machines. Their state may include uncommitted records. */
  *machines(): Generator<M> {
    for (const { runner } of this.#shards.values()) if (runner) yield runner.machine
  }

  /** For tests and the simulator: asserts the invariants that hold between event loop turns. */
  verify(): void {
    for (const { runner } of this.#shards.values()) runner?.verify()
  }

  /** The partitions that this broker leads, whether loaded or not, in no particular order. */
  ledPartitions(): number[] {
    return [...this.#shards.keys()]
  }

  isLoading(partitionIndex: number): boolean {
    const state = this.#shards.get(partitionIndex)?.state
    return state === 'opening' || state === 'loading'
  }

  /** Fails all pending requests with NOT_COORDINATOR. Nothing is appended afterwards. Idempotent. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    for (const shard of [...this.#shards.values()]) this.#end(shard)
    await Promise.all(this.#loads)
  }

  #runnerOf(key: string): MachineRunner<M> | ErrorName {
    const partition = this.topic.partitionOf(key)
    // If the internal topic does not exist, the client cannot have sent FindCoordinator yet. NOT_COORDINATOR makes the
    // client send that request.
    return partition === undefined ? 'NOT_COORDINATOR' : this.#runnerAt(partition.index)
  }

  #runnerAt(index: number): MachineRunner<M> | ErrorName {
    if (this.#isDisposed) return 'COORDINATOR_NOT_AVAILABLE'
    const shard = this.#shards.get(index)
    if (shard === undefined || shard.state === 'failed') return 'NOT_COORDINATOR'
    // Another broker may be the coordinator by now, with members and offsets that this state lacks, so even an "unknown
    // member" error could be wrong.
    if (shard.partition?.leaderRole?.isAbandoned === true) return 'NOT_COORDINATOR'
    return shard.runner ?? 'COORDINATOR_LOAD_IN_PROGRESS'
  }

  /** Whether this broker's leadership of the shard continues in the new image, possibly in the next leader epoch. */
  #continues(shard: CoordinatorShard<M>): boolean {
    const { index, topicId, leaderEpoch } = shard
    const topic = this.#image.topicsByName.get(this.#options.topicName)
    const image = topic?.id === topicId ? topic.partitions[index] : undefined
    if (image?.leader !== this.#options.brokerId) return false
    if (image.leaderEpoch === leaderEpoch) return true
    if (image.leaderEpoch !== leaderEpoch + 1 || !this.#isLeaderOfSameLog(shard)) return false
    shard.leaderEpoch = image.leaderEpoch
    return true
  }

  /** Whether this broker is still the leader, with the same log that was loaded or is being loaded. */
  #isLeaderOfSameLog({ index, topicId, state, partition }: CoordinatorShard<M>): boolean {
    if (partition === null || (state !== 'active' && state !== 'loading')) return false
    return partition.isLeader && !partition.isOffline && this.#options.partitions.find(topicId, index) === partition
  }

  #begin(index: number, topicId: Uuid, leaderEpoch: number): void {
    const ended = new AbortController()
    const nothing = { runner: null, partition: null, reload: null }
    const shard: CoordinatorShard<M> = { index, topicId, leaderEpoch, ended, state: 'opening', ...nothing }
    this.#shards.set(index, shard)
    const partition = this.#options.partitions.find(topicId, index)
    // A partition that is still waiting for a new leader epoch is loaded later, when this broker becomes its leader in
    // that epoch.
    if (partition?.isLeader === true) this.#load(shard, partition)
  }

  #end(shard: CoordinatorShard<M>): void {
    this.#shards.delete(shard.index)
    shard.ended.abort()
    shard.reload?.cancel()
    shard.runner?.end('resigned')
  }

  #load(shard: CoordinatorShard<M>, partition: Partition): void {
    shard.reload?.cancel()
    shard.state = 'loading'
    shard.partition = partition
    this.#options.probes?.reach('coordinator.loading')
    const loaded = this.#tryLoad(shard, partition).catch((error: unknown) => {
      if (!shard.ended.signal.aborted) this.#loadFailed(shard, partition, error)
    })
    this.#loads.add(loaded)
    void loaded.then(() => this.#loads.delete(loaded))
  }

  #loadFailed(shard: CoordinatorShard<M>, partition: Partition, error: unknown): void {
    shard.state = 'failed'
    const newest = this.#options.partitions.find(shard.topicId, shard.index)
    // The log failed and was reopened while it was being read.
    if (newest !== undefined && newest !== partition) return this.#load(shard, newest)
    this.#loggerOf(shard).error(
      'Failed to load a coordinator partition; its groups or transactions are unavailable. Check the disk, or move leadership to another replica',
      { event: 'coordinator.load-failed', ...taskFields('coordinator-load'), error },
    )
    // Some disk errors are transient, such as too many open files. Retry, because no other broker can serve the groups
    // until the next election.
    if (error instanceof DiskError && !partition.isOffline) this.#loadLater(shard, partition, READ_RETRY_MS)
  }

  #loadLater(shard: CoordinatorShard<M>, partition: Partition, afterMs: number): void {
    shard.reload = this.#options.timers.after(afterMs, () => this.#load(shard, partition))
  }

  async #tryLoad(shard: CoordinatorShard<M>, partition: Partition): Promise<void> {
    const beganMs = this.#options.clock.monotonicMs()
    const machine = this.#options.makeMachine(shard.index)
    const { signal } = shard.ended
    const shared = { scheduler: this.#options.timers.scheduler, semaphore: this.#loadSemaphore }
    const replayed = await replay({ partition, machine, ...shared, signal })
    if (signal.aborted) return
    // The runner would never be notified of a failure that occurred before the runner subscribed to the partition.
    if (partition.isOffline) throw new Error('The log went offline while it was being read')
    const tookMs = Math.round(this.#options.clock.monotonicMs() - beganMs)
    if (tookMs > SLOW_LOAD_MS)
      this.#loggerOf(shard).info('Loaded a coordinator partition', {
        event: 'coordinator.loaded',
        ...replayed,
        tookMs,
      })
    this.#activate(shard, partition, machine)
  }

  #activate(shard: CoordinatorShard<M>, partition: Partition, machine: M): void {
    const runner = new MachineRunner<M>({
      ...this.#options,
      partition,
      machine,
      allParked: this.#allParked,
      logger: this.#loggerOf(shard),
      onEnd: (end) => this.#ended(shard, partition, end),
    })
    shard.runner = runner
    this.#options.probes?.reach('coordinator.loaded')
    runner.begin()
    // The runner's first step may already have stopped the runner.
    if (shard.runner === runner) shard.state = 'active'
  }

  #ended(shard: CoordinatorShard<M>, partition: Partition, end: RunnerEnd): void {
    const wasActive = shard.state === 'active'
    shard.runner = null
    shard.state = 'failed'
    // Do not reload a state machine that failed in its first step, because it would fail again on the same log.
    if (end !== 'broken' || !wasActive) return
    shard.state = 'loading'
    this.#loadLater(shard, partition, RELOAD_DELAY_MS)
  }

  #loggerOf({ index }: CoordinatorShard<M>): Logger {
    return this.#options.logger.child({ topic: this.#options.topicName, partition: index })
  }
}

function rejected(error: ErrorName): Promise<never> {
  return Promise.reject(new ProtocolError(error))
}

function reading<M, Reply>(query: (machine: M) => StateRead<Reply>): Operation<M, Reply> {
  return (machine, ticket) => {
    const { reply, requiredHighWatermark } = query(machine)
    return step({ responses: [respond(ticket, reply)], requiredHighWatermark })
  }
}
