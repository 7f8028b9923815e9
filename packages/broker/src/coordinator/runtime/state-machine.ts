/**
 * The contract between a coordinator's runtime and the pure state machines that it runs (../group/README.md). A machine
 * receives an event and returns a Step. It uses no clock, socket, disk or timer. This file defines the types and the
 * few functions that construct their values.
 *
 * The runtime appends the records of a step as one batch, and then calls `apply` for each record; the same `apply`
 * replays the log after a failover. The step's responses are sent when the batch is committed. A step without records
 * waits too, because its responses may reflect uncommitted records of earlier steps. A failover therefore never reverts
 * state that a client has seen. The exception is a classic group in a rebalance, whose members rejoin.
 *
 * The log may reject the records of a step. Then nothing is applied, and `rejected` returns the step to execute
 * instead. For example, the first member joins a new group, and the log rejects the group's first record. `rejected`
 * returns a step that sends the error to the member. The group was never applied, so it does not exist.
 *
 * All offsets here are offsets in the partition. A batch is committed when the high watermark has reached its
 * `endOffset`.
 */

import type { ImageChange } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { TransactionGuard } from '../../partition/leader/transaction-guards.ts'
import type { CoordinatorEvent } from './events.ts'

/**
 * A record for an internal topic, before it is appended. The key starts with an int16 type, and the value with an int16
 * version.
 */
export interface CoordinatorRecord {
  readonly key: Buffer
  /** Null for a tombstone. */
  readonly value: Buffer | null
}

/** Information about the batch that contains a record. */
export interface RecordOrigin {
  /** Wall-clock time, as stored in the record. */
  readonly timestampMs: number
  /** The producer id if the record belongs to an open transaction, or -1 for a non-transactional record. */
  readonly producerId: number
  readonly producerEpoch: number
  /** The offset of the first record of the batch. */
  readonly baseOffset: number
  /** The offset after the record's batch. */
  readonly endOffset: number
}

/** The end of a transaction, read from its marker in the log. */
export interface TransactionEnd {
  readonly producerId: number
  readonly outcome: 'commit' | 'abort'
  readonly endOffset: number
}

/** Resolves or rejects the promise of a caller that waits for a response. A `Deferred` satisfies this interface. */
export interface Ticket<Reply> {
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: ProtocolError) => void
}

/** A response that has been computed but not sent yet. It is sent when the state that it reflects is committed. */
export interface PendingResponse {
  readonly ticket: Ticket<never>
  readonly reply: unknown
  give(): void
}

export interface TimerStart {
  /** Unique within the state machine. Starting a timer replaces any timer with the same key. */
  readonly key: string
  readonly afterMs: number
  /**
   * If true, the timer starts only when the step's responses may be sent. A member's timeout must not start before the
   * member has received the response that requires an action.
   */
  readonly startsOnceCommitted?: boolean
  /** Called when the timer expires. The runner executes the returned step in the same way as a request's step. */
  readonly fire: (nowMs: number) => Step
}

/**
 * Background work that takes too long for one event loop turn. It runs in time slices, and its completion is an event
 * for the machine.
 */
export interface BackgroundWork {
  /** The key of the work. New work replaces older work with the same key. */
  readonly key: string
  /** Each `yield` ends a slice. A slice takes a few milliseconds at most. */
  readonly run: () => Generator<void, (nowMs: number) => Step>
}

/** The transaction that the records of a step belong to. They take effect when it commits. */
export interface StepTransaction {
  readonly producerId: number
  readonly epoch: number
  /**
   * The verification guard required to append the transaction's first records. See
   * partition/leader/transaction-guards.ts.
   */
  readonly guard: TransactionGuard | 'none needed' | undefined
}

export interface Step {
  readonly records: readonly CoordinatorRecord[]
  /**
   * If true, the records do not trigger an fsync, because the state machine can regenerate them after a power failure.
   */
  readonly areRecordsRepeatable: boolean
  readonly transaction: StepTransaction | null
  readonly responses: readonly PendingResponse[]
  readonly timers: readonly TimerStart[]
  /** Keys of timers to cancel before `timers` are started. Unknown keys are ignored. */
  readonly cancelled: readonly string[]
  readonly work: readonly BackgroundWork[]
  /** Reported once the records are committed. */
  readonly events: readonly CoordinatorEvent[]
  /**
   * Called if the log rejects the records. Nothing was applied, and the responses, timers, work and events of this step
   * are discarded. If null, every ticket in `responses` is rejected with the error.
   */
  readonly rejected: ((error: ErrorName) => Step) | null
  /**
   * For a step without records, the high watermark that its responses and its `startsOnceCommitted` timers wait for. If
   * null, they wait until everything that the machine has applied is committed.
   */
  readonly requiredHighWatermark: number | null
}

/**
 * The response to a read-only request. It is sent when the high watermark has reached `requiredHighWatermark` or, if
 * that is null, when everything that the machine has applied is committed.
 */
export interface StateRead<Reply> {
  readonly reply: Reply
  readonly requiredHighWatermark: number | null
}

/**
 * Handles one request in the state machine, which responds through `ticket`, in the returned step or in a later one.
 */
export type Operation<M, Reply> = (machine: M, ticket: Ticket<Reply>, nowMs: number) => Step

/** A replicated state machine over one partition of an internal topic. */
export interface Machine {
  /**
   * Called for every record, both during replay and right after the records of a step are appended. Ignores unknown
   * record types.
   */
  apply(record: CoordinatorRecord, origin: RecordOrigin): void
  markerAppended(end: TransactionEnd): void
  /** Notifies the state machine of the high watermark. The runtime calls this before every event. */
  highWatermarkMoved(offset: number): void
  /**
   * Called when replay has finished and this broker is the coordinator. The step starts the timers for all loaded
   * state, so all sessions restart.
   */
  loaded(nowMs: number): Step
  /** Called when this broker is no longer the coordinator. The step fails all pending requests with NOT_COORDINATOR. */
  unloaded(): Step
  /** Called when the broker has a new metadata image. */
  imageChanged(change: ImageChange, nowMs: number): Step
  /**
   * Returns the high watermark that responses for this key must wait for, so that they expose only committed state.
   * This applies to steps that have no records and do not set `requiredHighWatermark`. If a state machine omits this
   * method, responses wait until its whole state is committed.
   */
  requiredHighWatermark?(key: string): number
  /** For tests and the simulator: asserts the invariants that hold between events. May scan the whole state. */
  verify(): void
}

const NOTHING: Step = {
  records: [],
  areRecordsRepeatable: false,
  transaction: null,
  responses: [],
  timers: [],
  cancelled: [],
  work: [],
  events: [],
  rejected: null,
  requiredHighWatermark: null,
}

/** Creates a step with the given fields. All other fields are empty. */
export function step(parts: Partial<Step> = {}): Step {
  return { ...NOTHING, ...parts }
}

export function respond<Reply>(ticket: Ticket<Reply>, reply: Reply): PendingResponse {
  return { ticket: ticket as Ticket<never>, reply, give: () => ticket.resolve(reply) }
}

/** A response that fails the whole request with an error. The request handler formats the error for its API. */
export function respondWithError(ticket: Ticket<never>, error: ProtocolError): PendingResponse {
  return { ticket, reply: error, give: () => ticket.reject(error) }
}

/**
 * Returns a `rejected` callback that sends the error to the callers but still starts the timers, because the request
 * shows that the member is alive.
 */
export function rejectAndStartTimers(
  { responses }: Pick<Step, 'responses'>,
  timers: readonly TimerStart[],
): Step['rejected'] {
  return (error) =>
    step({ responses: responses.map(({ ticket }) => respondWithError(ticket, new ProtocolError(error))), timers })
}

/**
 * Merges several steps into one. If two steps use the same timer, the later step takes precedence. `rejected` comes
 * from the first step that sets it. The parameter is an array, because a machine may have more groups than the maximum
 * number of function arguments.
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
    responses: steps.flatMap(({ responses }) => responses),
    timers: [...timers.values()],
    cancelled: [...cancelled],
    work: steps.flatMap(({ work }) => work),
    events: steps.flatMap(({ events }) => events),
    rejected: steps.find(({ rejected }) => rejected !== null)?.rejected ?? null,
    requiredHighWatermark: highestRequired(
      steps.filter(({ responses, timers }) => responses.length > 0 || timers.some(startsOnceCommitted)),
    ),
  }
}

function startsOnceCommitted({ startsOnceCommitted }: TimerStart): boolean {
  return startsOnceCommitted === true
}

function highestRequired(responding: readonly Step[]): number | null {
  let all = 0
  for (const { requiredHighWatermark } of responding) {
    if (requiredHighWatermark === null) return null
    all = Math.max(all, requiredHighWatermark)
  }
  return all
}
