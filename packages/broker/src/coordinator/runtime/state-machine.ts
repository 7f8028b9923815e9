/**
 * The contract between a coordinator's runtime and the pure state machines that it runs (../group/README.md). An event
 * goes into a machine, and a Step comes out. A machine uses no clock, socket, disk or timer. This file owns the types
 * and the few functions that build their values.
 *
 * The runtime appends the records of a step as one batch. Then it calls `apply` for each record; the same `apply`
 * replays the log after a fail-over. The answers of the step are sent when the batch is committed. A step without
 * records waits too: its answers may show records of earlier steps that are not committed yet. So a fail-over never
 * takes back what a client was told. The exception is a classic group in a rebalance: its members join again.
 *
 * The log may refuse the records of a step. Then nothing is applied, and `refused` returns the step that is executed
 * instead. Example: the first member joins a new group, and the log refuses the first record of that group. `refused`
 * returns a step that answers the member with the error. The group was never applied, so it does not exist.
 *
 * Offsets are offsets of the partition. A batch is committed when the high watermark has reached its `endOffset`.
 */

import type { ImageChange } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { TransactionGuard } from '../../partition/leader/transaction-guards.ts'

/** A record of an internal topic that has no offset yet. Key and value start with their int16 of type or version. */
export interface CoordinatorRecord {
  readonly key: Buffer
  /** Null for a tombstone. */
  readonly value: Buffer | null
}

/** What a machine needs to know of the batch that holds a record. */
export interface RecordOrigin {
  /** Wall clock, as stored in the record. */
  readonly timestampMs: number
  /** The producer of a transaction that is still open; -1 for a record outside of transactions. */
  readonly producerId: number
  readonly producerEpoch: number
  /** The offset of the first record of the batch. */
  readonly baseOffset: number
  /** The offset behind the record's batch. */
  readonly endOffset: number
}

/** The end of a transaction, read from its marker in the log. */
export interface TransactionEnd {
  readonly producerId: number
  readonly outcome: 'commit' | 'abort'
  readonly endOffset: number
}

/** Resolves or rejects the promise of a caller that waits for a reply. A `Deferred` fits. */
export interface Ticket<Reply> {
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: ProtocolError) => void
}

/** A decided reply. It is sent when the state that it shows is committed. */
export interface Answer {
  readonly ticket: Ticket<never>
  readonly reply: unknown
  give(): void
}

export interface TimerStart {
  /** Unique in the machine. Starting a timer again under the same key replaces it. */
  readonly key: string
  readonly afterMs: number
  /**
   * The time starts when the answers of the step may be sent. A member must not lose time before it can know what to
   * do.
   */
  readonly startsOnceCommitted?: boolean
  /** Called when the time is over. The runner carries out the step like that of a request. */
  readonly fire: (nowMs: number) => Step
}

/** Work that is too long for one turn of the event loop. It runs in slices, and its end is an event for the machine. */
export interface BackgroundWork {
  /** New work replaces older work with the same key. */
  readonly key: string
  /** Each `yield` ends a slice. A slice takes a few milliseconds at most. */
  readonly run: () => Generator<void, (nowMs: number) => Step>
}

/** The transaction that the records of a step belong to: they count once it is committed. */
export interface StepTransaction {
  readonly producerId: number
  readonly epoch: number
  /** By which the log takes its first records: see partition/leader/transaction-guards.ts. */
  readonly guard: TransactionGuard | 'none needed' | undefined
}

export interface Step {
  readonly records: readonly CoordinatorRecord[]
  /** The machine makes the same records again if a power failure takes them: no sync is started for them alone. */
  readonly areRecordsRepeatable: boolean
  readonly transaction: StepTransaction | null
  readonly answers: readonly Answer[]
  readonly timers: readonly TimerStart[]
  /** Keys of timers to cancel before `timers` are started. Unknown keys are ignored. */
  readonly cancelled: readonly string[]
  readonly work: readonly BackgroundWork[]
  /**
   * Called when the log refused the records. Nothing was applied, and the answers, timers and work of this step are
   * dropped. Null: every ticket of `answers` is rejected with the error.
   */
  readonly refused: ((error: ErrorName) => Step) | null
  /**
   * For a step without records: its answers, and its timers with `startsOnceCommitted`, wait for this high watermark.
   * Null: they wait until everything that the machine has applied is committed.
   */
  readonly requiredHighWatermark: number | null
}

/**
 * The reply to a request that only reads. It is sent when the high watermark has reached `requiredHighWatermark`. Null: it
 * waits until everything that the machine has applied is committed.
 */
export interface StateRead<Reply> {
  readonly reply: Reply
  readonly requiredHighWatermark: number | null
}

/** Handles one request in the machine. The reply is an answer to `ticket`, in the returned step or in a later one. */
export type Operation<M, Reply> = (machine: M, ticket: Ticket<Reply>, nowMs: number) => Step

/** A replicated state machine over one partition of an internal topic. */
export interface Machine {
  /**
   * Called for every record: in the replay, and directly after the records of a step were appended. Ignores unknown
   * types.
   */
  apply(record: CoordinatorRecord, origin: RecordOrigin): void
  markerAppended(end: TransactionEnd): void
  /** Tells the machine the high watermark. The runtime calls it before every event. */
  highWatermarkMoved(offset: number): void
  /**
   * The replay has ended, and this broker is the coordinator now. The step starts the timers of everything that was
   * loaded; all sessions start anew.
   */
  loaded(nowMs: number): Step
  /** This broker is the coordinator no more. The step answers all waiting requests with NOT_COORDINATOR. */
  unloaded(): Step
  /** The broker has a new metadata image. */
  imageChanged(change: ImageChange, nowMs: number): Step
  /**
   * The high watermark at which everything is committed that replies about this key show. Replies whose steps have no records,
   * and name no other offset, wait for it. A machine without this method lets them wait for its whole state.
   */
  requiredHighWatermark?(key: string): number
  /** For tests and the simulator: asserts what must be true between two events. May look at the whole state. */
  verify(): void
}

const NOTHING: Step = {
  records: [],
  areRecordsRepeatable: false,
  transaction: null,
  answers: [],
  timers: [],
  cancelled: [],
  work: [],
  refused: null,
  requiredHighWatermark: null,
}

/** A step with the given parts. All other parts are empty. */
export function step(parts: Partial<Step> = {}): Step {
  return { ...NOTHING, ...parts }
}

export function answer<Reply>(ticket: Ticket<Reply>, reply: Reply): Answer {
  return { ticket: ticket as Ticket<never>, reply, give: () => ticket.resolve(reply) }
}

/** An answer that fails the whole request with an error. The handler gives the error the form of its API. */
export function answerError(ticket: Ticket<never>, error: ProtocolError): Answer {
  return { ticket, reply: error, give: () => ticket.reject(error) }
}

/**
 * A value for `refused`: the callers get the error, but the timers start, because the request proved that its member is
 * alive.
 */
export function refusedAlive({ answers }: Pick<Step, 'answers'>, timers: readonly TimerStart[]): Step['refused'] {
  return (error) =>
    step({ answers: answers.map(({ ticket }) => answerError(ticket, new ProtocolError(error))), timers })
}

/**
 * Joins several steps into one. If two steps use the same timer, the later step counts. `refused` is the first that is
 * set. The parameter is an array, because a machine may have more groups than a function call may have arguments.
 */
export function together(steps: readonly Step[]): Step {
  if (steps.length === 1) return steps[0]!
  const timers = new Map<string, TimerStart>()
  const cancelled = new Set<string>()
  for (const each of steps) {
    for (const key of each.cancelled) {
      timers.delete(key)
      cancelled.add(key)
    }
    for (const timer of each.timers) timers.set(timer.key, timer)
  }
  return {
    records: steps.flatMap(({ records }) => records),
    areRecordsRepeatable: steps.every(
      ({ records, areRecordsRepeatable }) => areRecordsRepeatable || records.length === 0,
    ),
    transaction: null,
    answers: steps.flatMap(({ answers }) => answers),
    timers: [...timers.values()],
    cancelled: [...cancelled],
    work: steps.flatMap(({ work }) => work),
    refused: steps.find(({ refused }) => refused !== null)?.refused ?? null,
    requiredHighWatermark: highestRequired(
      steps.filter(({ answers, timers }) => answers.length > 0 || timers.some(startsOnceCommitted)),
    ),
  }
}

function startsOnceCommitted({ startsOnceCommitted }: TimerStart): boolean {
  return startsOnceCommitted === true
}

function highestRequired(answering: readonly Step[]): number | null {
  let all = 0
  for (const { requiredHighWatermark } of answering) {
    if (requiredHighWatermark === null) return null
    all = Math.max(all, requiredHighWatermark)
  }
  return all
}
