/**
 * For tests: a coordinator with a small state machine, over real partitions on an in-memory disk, with a fake clock.
 * `restart` starts a new broker on the same disk, after a crash or a shutdown.
 */
import assert from 'node:assert/strict'
import type { Random } from '@ottla/base'
import type { ImageChange } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { partitionOfKey } from '@ottla/protocol/persisted/key-partition.ts'
import { BatchBuilder, type BatchFields, type Codec } from '@ottla/protocol/records'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import { Coordinator } from '../coordinator/runtime/coordinator.ts'
import {
  type CoordinatorRecord,
  type Machine,
  type Operation,
  type RecordOrigin,
  respond,
  respondWithError,
  type Step,
  step,
  type Ticket,
  type TransactionEnd,
} from '../coordinator/runtime/state-machine.ts'
import type { Partition } from '../partition/partition.ts'
import { noCluster } from './no-cluster.ts'
import { NOW_MS, PartitionsFixture, type TestTopic } from './partitions-fixture.ts'

export const TOPIC = '__toy_state'
export const COMMIT_TIMEOUT_MS = 5000

/**
 * A state machine that stores a map of strings. The records of a transaction take effect when it commits. The requests
 * in `waiting` stay pending until the state machine is unloaded.
 */
export class ToyMachine implements Machine {
  readonly values = new Map<string, string>()
  readonly pending = new Map<number, Map<string, string>>()
  readonly origins: RecordOrigin[] = []
  readonly waiting: Ticket<string>[] = []
  /** The events that the state machine has received, in order. */
  readonly events: string[] = []
  /** The steps that `loaded` and `imageChanged` return. */
  readonly onLoaded: () => Step
  onImage: (change: ImageChange) => Step = () => step()
  #onApply: (key: string) => void

  constructor(options: { onLoaded?: () => Step; onApply?: (key: string) => void } = {}) {
    this.onLoaded = options.onLoaded ?? (() => step())
    this.#onApply = options.onApply ?? (() => {})
  }

  apply({ key, value }: CoordinatorRecord, origin: RecordOrigin): void {
    this.#onApply(String(key))
    this.events.push(`apply ${key}=${value}`)
    this.origins.push(origin)
    const values = origin.producerId < 0 ? this.values : this.#pendingOf(origin.producerId)
    if (value === null) values.delete(String(key))
    else values.set(String(key), String(value))
  }

  markerAppended({ producerId, outcome }: TransactionEnd): void {
    this.events.push(`${outcome} ${producerId}`)
    if (outcome === 'commit') for (const [key, value] of this.#pendingOf(producerId)) this.values.set(key, value)
    this.pending.delete(producerId)
  }

  highWatermarkMoved(): void {}

  verify(): void {}

  loaded(nowMs: number): Step {
    this.events.push(`loaded at ${nowMs - NOW_MS}`)
    return this.onLoaded()
  }

  unloaded(): Step {
    this.events.push('unloaded')
    return step({
      responses: this.waiting.map((ticket) => respondWithError(ticket, new ProtocolError('NOT_COORDINATOR'))),
    })
  }

  imageChanged(change: ImageChange): Step {
    this.events.push(`image ${change.before.revision} to ${change.image.revision}`)
    return this.onImage(change)
  }

  #pendingOf(producerId: number): Map<string, string> {
    const values = this.pending.get(producerId) ?? new Map<string, string>()
    this.pending.set(producerId, values)
    return values
  }
}

export type ToyOperation<Reply = string> = Operation<ToyMachine, Reply>

export function recordOf(key: string, value: string | null): CoordinatorRecord {
  return { key: Buffer.from(key), value: value === null ? null : Buffer.from(value) }
}

/** Appends the records, and responds with the previous state. */
export function put(...pairs: readonly (readonly [string, string | null])[]): ToyOperation {
  return (machine, ticket) => {
    machine.events.push('decide')
    const records = pairs.map(([key, value]) => recordOf(key, value))
    return step({ records, responses: [respond(ticket, textOf(machine))] })
  }
}

export function textOf({ values }: ToyMachine): string {
  return Array.from(values, ([key, value]) => `${key}=${value}`).join(' ')
}

/** The outcome of a request: `waiting`, the response, or the name of the error. */
export interface TrackedRequest {
  outcome: string
}

export interface FixtureOptions {
  readonly seed?: number
  readonly syncDelayMs?: (random: Random) => number
  readonly configs?: { readonly [name: string]: string }
  readonly codec?: Codec
  readonly appendsUnderMinIsr?: boolean
}

export interface TopicState {
  readonly id?: string
  readonly partitions?: number
  /** The leader of every partition; −1 for none. */
  readonly leader?: number
  readonly leaderEpoch?: number
  readonly replicas?: readonly number[]
  /** The ISR. Default: only this broker. */
  readonly isr?: readonly number[]
  readonly minInSyncReplicas?: number
}

export class CoordinatorFixture {
  readonly #broker: PartitionsFixture
  readonly #options: FixtureOptions
  /** The state machines that the current broker has created, in order of creation. */
  machines: { readonly index: number; readonly machine: ToyMachine }[] = []
  makeMachine: (index: number) => ToyMachine = () => new ToyMachine()
  readonly session = { epoch: 1, isLive: true, isExpired: false }
  readonly imageFreshness = { currentAtMs: Number.POSITIVE_INFINITY, refresh: () => {} }
  coordinator!: Coordinator<ToyMachine>

  constructor(options: FixtureOptions = {}) {
    this.#options = options
    this.#broker = new PartitionsFixture({ seed: `fixture ${options.seed ?? 1}`, syncDelayMs: options.syncDelayMs })
    this.#broker.cluster = { ...noCluster(), session: this.session, imageFreshness: this.imageFreshness }
  }

  get time() {
    return this.#broker.time
  }
  get random() {
    return this.#broker.random
  }
  get disk() {
    return this.#broker.disk
  }
  get logger() {
    return this.#broker.logger
  }
  get partitions() {
    return this.#broker.partitions
  }

  /** Creates a fixture with one partition, and waits until the partition is loaded. */
  static async open(options: FixtureOptions & { makeMachine?: (index: number) => ToyMachine } = {}) {
    const fixture = new CoordinatorFixture(options)
    if (options.makeMachine) fixture.makeMachine = options.makeMachine
    await fixture.restart()
    return fixture
  }

  /**
   * Starts a new broker on the same disk. Unless it was stopped, the previous broker is abandoned, as after kill -9.
   */
  start(): void {
    this.machines = []
    this.#broker.start({ onOpened: (partition) => coordinator.opened(partition) })
    const { time, logger, partitions } = this
    const coordinator = new Coordinator<ToyMachine>({
      topicName: TOPIC,
      controller: {} as ControllerClient,
      config: () => this.#broker.config,
      image: () => this.#broker.image,
      brokerId: 1,
      partitions,
      clock: time,
      timers: time,
      logger,
      makeMachine: (index) => this.#newMachine(index),
      settings: () => {
        const { codec = 'none', appendsUnderMinIsr = true } = this.#options
        return { commitTimeoutMs: COMMIT_TIMEOUT_MS, codec, appendsUnderMinIsr }
      },
    })
    this.coordinator = coordinator
  }

  async restart(topic: TopicState = {}): Promise<void> {
    this.start()
    this.publish(topic)
    await this.time.until(this.partitions.opened())
    await this.time.until(this.partitions.renameStrays())
    await this.loaded()
  }

  async stop(): Promise<void> {
    await this.time.until(this.coordinator[Symbol.asyncDispose]())
    await this.#broker.stop()
  }

  publish(topic: TopicState | null = {}): void {
    this.#broker.publish(topic === null ? [] : [testTopic(topic, this.#options.configs ?? {})])
    this.coordinator.publish(this.#broker.image)
  }

  /** Waits until no partition is loading. */
  async loaded(): Promise<void> {
    await this.time.untilTrue(() =>
      this.coordinator.ledPartitions().every((index) => !this.coordinator.isLoading(index)),
    )
  }

  settle(): Promise<void> {
    return this.time.settle()
  }

  submit<Reply>(operation: ToyOperation<Reply>, index = 0): TrackedRequest {
    return tracked(this.coordinator.submit(this.#keyIn(index), operation))
  }

  read(index = 0, method: 'read' | 'readLatest' = 'read'): TrackedRequest {
    return tracked(
      this.coordinator[method](this.#keyIn(index), (machine) => ({
        reply: textOf(machine),
        requiredHighWatermark: null,
      })),
    )
  }

  /** Returns a key that maps to this partition. */
  #keyIn(index: number): string {
    const count = this.#broker.image.topicsByName.get(TOPIC)?.partitions.length ?? 1
    for (let key = 0; ; key++) if (partitionOfKey(String(key), count) === index) return String(key)
  }

  /** Returns the partition's most recently created state machine. */
  machine(index = 0): ToyMachine {
    const made = this.machines.findLast((candidate) => candidate.index === index)
    assert.ok(made, `A machine was created for partition ${index}`)
    return made.machine
  }

  partition(index = 0, id = 'A'): Partition {
    return this.#broker.find(id, index)
  }

  /**
   * Appends a batch that the coordinator did not write. Control batches go directly to the log, because a client may
   * not send them.
   */
  async appendBatch(batch: Buffer, index = 0): Promise<void> {
    const { log, leaderEpoch } = this.partition(index)
    log.append(batch, 0, { leaderEpoch, appendTimeMs: this.time.wallMs() })
    await this.time.until(log.whenSynced())
  }

  errors(): string[] {
    return this.logger.lines.filter(({ level }) => level === 'error').map(({ message }) => message)
  }

  #newMachine(index: number): ToyMachine {
    const machine = this.makeMachine(index)
    this.machines.push({ index, machine })
    return machine
  }
}

export function batchOf(records: readonly CoordinatorRecord[], fields: BatchFields & { codec?: Codec } = {}): Buffer {
  const builder = new BatchBuilder({ codec: fields.codec ?? 'none' })
  for (const record of records) builder.append({ timestampMs: NOW_MS, ...record })
  return Buffer.from(builder.build(fields))
}

function tracked(promise: Promise<unknown>): TrackedRequest {
  const result: TrackedRequest = { outcome: 'waiting' }
  promise.then(
    (reply) => {
      result.outcome = String(reply)
    },
    (error: unknown) => {
      result.outcome = errorOf(error)
    },
  )
  return result
}

function errorOf(error: unknown): ErrorName | string {
  return error instanceof ProtocolError ? error.error : String(error)
}

function testTopic({ minInSyncReplicas = 1, ...topic }: TopicState, configs: TestTopic['configs']): TestTopic {
  const all = { 'min.insync.replicas': String(minInSyncReplicas), ...configs }
  return { id: 'A', name: TOPIC, internal: true, leader: 1, isr: [1], ...topic, configs: all }
}
