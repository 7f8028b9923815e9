/**
 * For tests: drives a state machine, or a part of one, as the runtime does. It appends and applies the records of each
 * step, sends the responses, runs the timers on a fake clock, and replays the log into a new state machine. All output
 * of the state machine is recorded, so that tests can assert on it.
 */

import assert from 'node:assert/strict'
import { emptyImage, type MetadataImage, type TopicImage, type Uuid } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { CoordinatorEvent } from '../../runtime/events.ts'
import { retryTimerOnRejection } from '../../runtime/machine-runner.ts'
import type {
  BackgroundWork,
  CoordinatorRecord,
  PendingResponse,
  RecordOrigin,
  Step,
  Ticket,
  TimerStart,
} from '../../runtime/state-machine.ts'
import type { Caller, GroupEnvironment } from '../group.ts'
import { GroupMachine, type GroupMachineOptions } from '../group-machine.ts'
import { decodeGroupRecord, type GroupRecord } from '../group-records.ts'
import type { GroupSettings } from '../group-settings.ts'

/** A ticket that records its response. A second response fails the test. */
export class TestTicket<Reply> implements Ticket<Reply> {
  #outcome: { readonly reply: Reply } | { readonly error: ErrorName } | null = null

  readonly resolve = (reply: Reply): void => this.#complete({ reply })
  readonly reject = (error: ProtocolError): void => this.#complete({ error: error.error })

  get isCompleted(): boolean {
    return this.#outcome !== null
  }

  /** Fails the test unless there is a successful response. */
  get reply(): Reply {
    assert.ok(this.#outcome !== null, 'The ticket must be completed')
    assert.ok('reply' in this.#outcome, `The outcome is a successful response, not ${JSON.stringify(this.#outcome)}`)
    return this.#outcome.reply
  }

  /** The error that rejected the ticket, or null if there is none. */
  get error(): ErrorName | null {
    return this.#outcome !== null && 'error' in this.#outcome ? this.#outcome.error : null
  }

  #complete(outcome: { readonly reply: Reply } | { readonly error: ErrorName }): void {
    assert.equal(this.#outcome, null, 'A ticket must be completed only once')
    this.#outcome = outcome
  }
}

export interface Subject {
  apply(record: CoordinatorRecord, origin: RecordOrigin): void
}

export interface LoggedRecord {
  readonly record: CoordinatorRecord
  readonly origin: RecordOrigin
}

const NO_TRANSACTION = { producerId: -1, producerEpoch: -1 }
/** The origin of a record that is committed immediately. */
const COMMITTED = { baseOffset: 0, endOffset: 0 }
/** Makes a test fail instead of hang if a timer restarts itself without a delay. */
const TIMERS_PER_ADVANCE_MAX = 50_000
export const START_MS = 1_700_000_000_000

export class Transcript<S extends Subject> {
  /** The object under test. Each call of `restart` replaces it. */
  subject: S
  nowMs = START_MS
  /** All appended records. */
  readonly log: LoggedRecord[] = []
  /** The events of the steps that the log has accepted. */
  readonly events: CoordinatorEvent[] = []
  readonly #make: () => S
  readonly #timers = new Map<string, { readonly atMs: number; readonly start: TimerStart }>()
  /** The timers that start once their step's responses have been sent. */
  readonly #untold = new Map<string, TimerStart>()
  readonly #work = new Map<string, BackgroundWork>()
  #rejectNext: ErrorName | null = null
  /**
   * The steps appended since `holdCommits`, each with its log position. Null while records are committed immediately.
   */
  #uncommitted: { readonly from: number; readonly responses: readonly PendingResponse[] }[] | null = null

  constructor(make: () => S) {
    this.#make = make
    this.subject = make()
  }

  /** Runs an event, and executes its step immediately. Returns the ticket that was passed to the event. */
  submit<Reply>(event: (subject: S, ticket: Ticket<Reply>, nowMs: number) => Step): TestTicket<Reply> {
    const ticket = new TestTicket<Reply>()
    this.run(event(this.subject, ticket, this.nowMs))
    return ticket
  }

  /** Executes a step. Returns its records, decoded. */
  run(step: Step): GroupRecord[] {
    const { producerId, epoch: producerEpoch } = step.transaction ?? { producerId: -1, epoch: -1 }
    const rejected = this.#rejection(step)
    if (rejected !== null) {
      this.#nextError(step, rejected)
      return []
    }
    const from = this.log.length
    for (const record of step.records) this.append(record, { producerId, producerEpoch })
    for (const key of step.cancelled) {
      this.#timers.delete(key)
      this.#untold.delete(key)
    }
    for (const event of step.events) this.events.push(event)
    for (const start of step.timers) this.#start(start)
    for (const work of step.work) this.#work.set(work.key, work)
    if (this.#uncommitted === null) for (const result of step.responses) result.give()
    else this.#uncommitted.push({ from, responses: step.responses })
    return decoded(step.records)
  }

  /** Stalls the high watermark, so that records are appended but not committed, and no responses are sent. */
  holdCommits(): void {
    this.#uncommitted ??= []
  }

  releaseCommits(): void {
    const steps = this.#uncommitted ?? []
    this.#uncommitted = null
    for (const start of this.#untold.values()) this.#start(start)
    this.#untold.clear()
    for (const { responses } of steps) for (const result of responses) result.give()
  }

  #start(start: TimerStart): void {
    this.#timers.delete(start.key)
    this.#untold.delete(start.key)
    if (this.#uncommitted !== null && start.startsOnceCommitted === true) this.#untold.set(start.key, start)
    else this.#timers.set(start.key, { atMs: this.nowMs + start.afterMs, start })
  }

  /**
   * Appends a record that the state machine did not write itself, such as a transactional record or a record from an
   * earlier coordinator.
   */
  append(record: CoordinatorRecord, transaction = NO_TRANSACTION): void {
    const origin = { timestampMs: this.nowMs, ...transaction, ...COMMITTED }
    this.log.push({ record, origin })
    this.subject.apply(record, origin)
  }

  /** Makes the log reject the next step that has records. */
  rejectNext(error: ErrorName | null): void {
    this.#rejectNext = error
  }

  /** Advances the clock. Timers fire in order, each at its scheduled time. */
  advance(ms: number): void {
    const untilMs = this.nowMs + ms
    for (let fired = 0; ; fired++) {
      assert.ok(fired < TIMERS_PER_ADVANCE_MAX, 'The timers must let the clock advance')
      const due = [...this.#timers.values()].filter(({ atMs }) => atMs <= untilMs).sort((a, b) => a.atMs - b.atMs)[0]
      if (due === undefined) break
      this.#timers.delete(due.start.key)
      this.nowMs = Math.max(this.nowMs, due.atMs)
      this.run(retryTimerOnRejection(due.start.fire(this.nowMs), due.start))
    }
    this.nowMs = untilMs
  }

  /** The running timers, each with its remaining milliseconds. */
  get timers(): ReadonlyMap<string, number> {
    return new Map([...this.#timers].map(([key, { atMs }]) => [key, atMs - this.nowMs]))
  }

  /** The running timers. A test can retain one and fire it after it has become stale. */
  get started(): readonly TimerStart[] {
    return Array.from(this.#timers.values(), ({ start }) => start)
  }

  /** The keys of background work that has not run yet. */
  get pendingWork(): readonly string[] {
    return [...this.#work.keys()]
  }

  /** Runs all pending work to completion, and returns the number of time slices. */
  finishWork(): number {
    let pieces = 0
    for (const [key, { run }] of this.#work) {
      this.#work.delete(key)
      const pieceByPiece = run()
      for (let next = pieceByPiece.next(); ; next = pieceByPiece.next()) {
        pieces++
        if (!next.done) continue
        this.run(next.value(this.nowMs))
        break
      }
    }
    return pieces
  }

  /** The records since `from`, decoded. */
  records(from = 0): GroupRecord[] {
    return decoded(this.log.slice(from).map(({ record }) => record))
  }

  /**
   * Simulates a failover: a fresh subject replays the log, and timers and work are discarded. Only the first
   * `surviving` uncommitted steps are replayed. The caller runs the subject's `loaded`.
   */
  restart(surviving = Number.MAX_SAFE_INTEGER): S {
    const steps = this.#uncommitted ?? []
    this.#uncommitted = null
    this.log.length = steps[surviving]?.from ?? this.log.length
    for (const { responses } of steps) {
      for (const { ticket } of responses) ticket.reject(new ProtocolError('NOT_COORDINATOR'))
    }
    this.#timers.clear()
    this.#untold.clear()
    this.#work.clear()
    this.subject = this.#make()
    for (const { record, origin } of this.log) this.subject.apply(record, origin)
    return this.subject
  }

  #rejection(step: Step): ErrorName | null {
    if (step.records.length === 0) return null
    const error = this.#rejectNext
    this.#rejectNext = null
    return error
  }

  #nextError(step: Step, error: ErrorName): void {
    if (step.rejected !== null) this.run(step.rejected(error))
    else for (const { ticket } of step.responses) ticket.reject(new ProtocolError(error))
  }
}

export function decoded(records: readonly CoordinatorRecord[]): GroupRecord[] {
  return records.map((record) => {
    const known = decodeGroupRecord(record)
    assert.ok(known !== null, 'The record is of a known type')
    return known
  })
}

/** Kafka's defaults. */
export const DEFAULTS: GroupSettings = {
  minSessionTimeoutMs: 6000,
  maxSessionTimeoutMs: 1_800_000,
  initialRebalanceDelayMs: 3000,
  maxSize: 2_147_483_647,
  offsetMetadataBytesMax: 4096,
  offsetsRetentionMs: 604_800_000,
  consumerProtocolEnabled: true,
  consumerSessionTimeoutMs: 45_000,
  consumerHeartbeatIntervalMs: 5000,
  consumerMaxSize: 2_147_483_647,
  consumerAssignors: ['uniform', 'range'],
  consumerMigrationPolicy: 'bidirectional',
  consumerRegexRefreshMs: 600_000,
  shareGroupsEnabled: true,
  shareSessionTimeoutMs: 45_000,
  shareHeartbeatIntervalMs: 5000,
  shareMaxSize: 200,
  streams: {
    isEnabled: true,
    sessionTimeoutMs: 45_000,
    heartbeatIntervalMs: 5000,
    maxSize: 2_147_483_647,
    initialRebalanceDelayMs: 3000,
    standbyReplicas: 0,
    rackAwareTags: [],
    taskOffsetIntervalMs: 60_000,
    acceptableRecoveryLag: 10_000,
  },
}

/** Kafka's default settings on an empty cluster. Tests may replace the settings and the image. UUIDs are sequential. */
export class TestEnvironment implements GroupEnvironment {
  currentImage: MetadataImage = emptyImage
  changedSettings: Partial<GroupSettings> = {}
  #uuids = 0

  image(): MetadataImage {
    return this.currentImage
  }

  settings(): GroupSettings {
    return { ...DEFAULTS, ...this.changedSettings }
  }

  requiredHighWatermark(): number {
    return 0
  }

  newUuid(): string {
    this.#uuids++
    return `00000000-0000-4000-8000-${String(this.#uuids).padStart(12, '0')}`
  }
}

/** By default, the machine never removes empty groups, however far a test advances the clock. */
export function newGroupMachine(
  environment: GroupEnvironment,
  options: Partial<GroupMachineOptions> = {},
): GroupMachine {
  const defaults = { expiryCheckIntervalMs: () => Number.MAX_SAFE_INTEGER, initializeShares: () => {} }
  return new GroupMachine({ environment, ...defaults, ...options })
}

/** An image with these topics and partition counts, and one broker, 1, that leads all partitions. */
export function imageWith(topics: { readonly [name: string]: number }, revision = 1): MetadataImage {
  const all = Object.entries(topics).map(([name, count]) => topicImage(name, count, revision))
  return {
    ...emptyImage,
    revision,
    topicsById: new Map(all.map((topic) => [topic.id, topic])),
    topicsByName: new Map(all.map((topic) => [topic.name, topic])),
  }
}

/** The id that `imageWith` gives the topic. */
export function topicIdOf(name: string): Uuid {
  assert.ok(Buffer.byteLength(name) <= 16, 'The topic name must not exceed 16 bytes')
  return Buffer.concat([Buffer.from(name), Buffer.alloc(16)], 16).toString('base64url') as Uuid
}

function topicImage(name: string, partitionCount: number, revision: number): TopicImage {
  const partitions = Array.from({ length: partitionCount }, (_, index) => ({
    index,
    replicas: [1],
    isr: [1],
    leader: 1,
    leaderEpoch: 0,
    partitionEpoch: 0,
  }))
  return { id: topicIdOf(name), name, internal: false, configs: new Map(), partitions, revision }
}

export function testCaller(parts: Partial<Caller> = {}): Caller {
  return {
    principal: 'User:ann',
    clientId: 'client',
    clientHost: '/127.0.0.1',
    connectionId: 1,
    apiVersion: 9,
    mayDescribeTopic: () => true,
    ...parts,
  }
}
