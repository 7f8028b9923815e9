/** Definitions shared by the operators of a task: the records that flow between them, event time, and the task's scope. */
import { inspect } from 'node:util'
import type { RecordHeader } from '@ottla/protocol/records'
import type { Store, TaskContext } from '../topology.ts'
import { CombinedTime, type InputTime } from './combined-time.ts'

/** The record metadata that a handler receives in addition to the value. */
export interface StreamRecord<K> {
  readonly key: K
  /** The event time, in ms since the Unix epoch. */
  readonly timestampMs: number
  /** The headers of the input record. The results of aggregations, timers and joins of two streams or tables have none. */
  readonly headers: readonly RecordHeader[]
  /** Aborts when the task is closed, for example at a rebalance. Pass it to calls that can be cancelled. */
  readonly signal: AbortSignal
}

/** An immutable record that is passed between operators. In a table's changelog, a null value is a tombstone. */
export interface Item extends StreamRecord<unknown> {
  readonly value: unknown
  /** The watermark of the record's source partition when the record was read. It determines whether the record is late. */
  readonly watermarkMs: number
}

export interface Receiver {
  push(item: Item): void
  /**
   * Propagates the watermark. Infinity marks the end of a bounded run. An idle input reports the wall-clock time up to which it is
   * confirmed to be idle, and an active input reports null. The event time can decrease when an idle input becomes active, so an operator
   * that acts on time keeps its own maximum.
   */
  advance(watermarkMs: number, idleAsOfMs: number | null): void
}

export const NO_HEADERS: readonly RecordHeader[] = []

/** An output that has no consumer. */
export const NOWHERE: Receiver = { push() {}, advance() {} }

/** Every item is created with the same fields in the same order, which keeps property access monomorphic. */
export function changed(item: Item, key: unknown, value: unknown): Item {
  const { timestampMs, watermarkMs, headers, signal } = item
  return { key, value, timestampMs, watermarkMs, headers, signal }
}

/** An operator that acts on each record and forwards event time. */
export function relay(next: Receiver, push: (item: Item) => void): Receiver {
  return { push, advance: (watermarkMs, idleAsOfMs) => next.advance(watermarkMs, idleAsOfMs) }
}

export function fanOut(receivers: readonly Receiver[]): Receiver {
  if (receivers.length <= 1) return receivers[0] ?? NOWHERE
  return {
    push(item) {
      for (const receiver of receivers) receiver.push(item)
    },
    advance(watermarkMs, idleAsOfMs) {
      for (const receiver of receivers) receiver.advance(watermarkMs, idleAsOfMs)
    },
  }
}

/** Returns one receiver for each of `pushes`, and reports their combined watermark to `next`. */
export function mergeInputs(
  pushes: readonly ((item: Item) => void)[],
  { scope, next }: { scope: Scope; next: Pick<Receiver, 'advance'> },
): Receiver[] {
  const times = pushes.map((): InputTime => ({ watermarkMs: -Infinity, idleAsOfMs: null }))
  const combinedTime = new CombinedTime()
  return times.map((time, index) => ({
    push: pushes[index]!,
    advance(watermarkMs, idleAsOfMs) {
      time.watermarkMs = watermarkMs
      time.idleAsOfMs = idleAsOfMs
      // While a task that reads only source topics processes a backlog, it does not wait for idle inputs to be confirmed up to the current
      // time. Its timers therefore fire in order with the old records.
      const combined = combinedTime.of(
        times,
        scope.readsRepartition ? scope.nowMs : Math.min(scope.sourceMs, scope.nowMs),
      )
      next.advance(combined.watermarkMs, combined.idleAsOfMs)
    },
  }))
}

export function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function'
}

/** Describes what the application's code has thrown, which may be any value. */
export function reasonOf(thrown: unknown): string {
  if (thrown instanceof Error) return thrown.message
  return typeof thrown === 'string' ? thrown : `${inspect(thrown)} was thrown`
}

/** The services that a task provides to its operators. */
export class Scope {
  readonly context: TaskContext
  /** The operators with unfinished incremental work, which resumes before the next input record. */
  readonly deferred = new Set<{ resume(): void }>()
  /** Operators with asynchronous calls in flight. */
  readonly busy = new Set<{ readonly isFull: boolean }>()
  /** The callbacks that operators run before a commit. The last operator comes first, because operators are created in reverse order. */
  readonly drains: (() => void | Promise<void>)[] = []
  /** The event times of the repartitioned streams that join a versioned table, keyed by the table's store. */
  readonly joinedTimes = new Map<string, InputTime[]>()
  /** The wall-clock time of the last call of `process`. */
  nowMs = 0
  /**
   * The time up to which idle inputs must be confirmed before a merge of source topics overtakes them. It estimates when the newest
   * processed record was written, and also advances with the wall clock while an input is idle.
   */
  sourceMs = -Infinity
  /** Whether an input of the task is a repartition topic. */
  readsRepartition = false
  #failure: { readonly error: unknown } | null = null

  constructor(context: TaskContext) {
    this.context = context
  }

  store(name: string): Store {
    return this.context.stores.get(name)!
  }

  /** A record that an operator has computed. It is never late, because the operator holds back its output watermark. */
  result(key: unknown, value: unknown, timestampMs: number): Item {
    return { key, value, timestampMs, watermarkMs: timestampMs, headers: NO_HEADERS, signal: this.context.signal }
  }

  /** Counts a record that an operator cannot use, such as one without a key. */
  skip(source: string): void {
    this.context.report({ type: 'skipped', source })
  }

  /** Whether any operator has reached its limit of queued asynchronous calls. No new work is started in that case. */
  get isSaturated(): boolean {
    return this.busy.size > 0 && this.busy.values().some(({ isFull }) => isFull)
  }

  get isStopped(): boolean {
    return this.#failure !== null || this.context.signal.aborted
  }

  /** Records the failure of asynchronous work, which `check` then throws. */
  fail(error: unknown): void {
    if (this.isStopped) return
    this.#failure = { error }
    this.context.wake()
  }

  check(): void {
    if (this.#failure !== null) throw this.#failure.error
    this.context.signal.throwIfAborted()
  }
}
