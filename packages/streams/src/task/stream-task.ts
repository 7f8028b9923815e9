/** A task merges its inputs by event time, and schedules the incremental and asynchronous work of its operators. */
import { DecodingError } from '@ottla/client'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { PAGE_ENTRIES } from '../encoding/keys.ts'
import { reasonOf, type Scope } from '../operators/operator.ts'
import type { InputPosition, InputProgress, Task } from '../topology.ts'
import type { Input } from './input.ts'
import { RepartitionInput } from './repartition.ts'

/** How often a saturated task updates the idleness of its inputs. Each update occupies slots in the queues of asynchronous operators. */
const SATURATED_TICK_MS = 100

export class StreamTask implements Task {
  readonly #scope: Scope
  /** The inputs, in the order in which they are processed when their timestamps are equal. */
  readonly #inputs: readonly Input[]
  #lastInput: Input | null = null
  /** Whether the operators have received the end of all inputs. */
  #hasEnded = false
  /** The wall-clock time at which a tick was first skipped, or null if none was skipped since the last tick. */
  #tickSkippedMs: number | null = null

  constructor(scope: Scope, inputs: readonly Input[]) {
    this.#scope = scope
    this.#inputs = inputs.toSorted((left, right) => Number(right.feedsTable) - Number(left.feedsTable))
  }

  add(topic: string, records: readonly ConsumerRecord[], progress: InputProgress): void {
    this.#input(topic).add(records, progress)
    if (records.length > 0) this.#hasEnded = false
  }

  queuedCount(topic: string): number {
    return this.#input(topic).queuedCount
  }

  process({ nowMs, recordsMax }: { nowMs: number; recordsMax: number }): number {
    const { deferred } = this.#scope
    this.#scope.check()
    this.#scope.nowMs = nowMs
    if (this.#lastInput === null) this.#tick(nowMs)
    let count = 0
    while (count < recordsMax && !this.#scope.isSaturated) {
      if (deferred.size > 0) {
        this.#resume()
        count += PAGE_ENTRIES
        continue
      }
      // With a backlog and a slow handler, the task is saturated at the end of every call, so an overdue tick runs before the next record.
      if (Math.abs(nowMs - (this.#tickSkippedMs ?? nowMs)) >= SATURATED_TICK_MS) {
        this.#tick(nowMs)
        continue
      }
      const input = this.#nextInput()
      if (input === null) break
      count += this.#step(input)
    }
    this.#tickSkippedMs ??= nowMs
    // A saturated operator gets no further watermarks, which would queue without bound.
    if (this.#scope.isSaturated) return count
    if (deferred.size === 0) this.#tick(nowMs)
    return Math.max(count, deferred.size)
  }

  async drain(): Promise<void> {
    const scope = this.#scope
    scope.check()
    for (const drain of scope.drains.toReversed()) {
      await drain()
      scope.check()
    }
    for (const input of this.#inputs) if (input instanceof RepartitionInput) input.save(this.isFinished)
    if (scope.deferred.size > 0) scope.context.wake()
  }

  positions(): Map<string, InputPosition> {
    return new Map(this.#inputs.flatMap(({ topic, position }) => (position === null ? [] : [[topic, position]])))
  }

  get isFinished(): boolean {
    return this.#hasEnded && this.#scope.deferred.size === 0
  }

  get isBusy(): boolean {
    return this.#scope.busy.size > 0 || this.#inputs.some(({ isDecoding }) => isDecoding)
  }

  get watermarkMs(): number {
    return Math.min(...this.#inputs.map(({ watermarkMs }) => watermarkMs))
  }

  #input(topic: string): Input {
    const input = this.#inputs.find((one) => one.topic === topic)
    if (input === undefined) throw new Error(`"${topic}" is not an input of task ${this.#scope.context.partition}`)
    return input
  }

  #tick(nowMs: number): void {
    this.#tickSkippedMs = null
    for (const input of this.#inputs) input.tick(nowMs)
    this.#hasEnded = this.#inputs.every(({ hasEnded }) => hasEnded)
  }

  #resume(): void {
    const [operator] = this.#scope.deferred
    this.#scope.deferred.delete(operator!)
    operator!.resume()
  }

  /** The input whose next record is the earliest, or null if that is not known yet. */
  #nextInput(): Input | null {
    let earliest: Input | null = null
    let earliestMs = Infinity
    for (const input of this.#inputs) {
      if (input.isAwaited) return null
      const timeMs = input.queuedCount === 0 ? Infinity : input.peek()
      if (timeMs === null) return null
      if (timeMs >= earliestMs) continue
      earliest = input
      earliestMs = timeMs
    }
    // A join must not see a table update overtake a record that is still in an asynchronous handler, or the reverse.
    const last = this.#lastInput
    const mustWait = this.#scope.busy.size > 0 && earliest !== last && (earliest?.feedsTable || last?.feedsTable)
    return mustWait ? null : earliest
  }

  #step(input: Input): number {
    const { topic, partition, offset } = input.head!
    this.#lastInput = input
    try {
      return input.step()
    } catch (cause) {
      if (cause instanceof DecodingError) throw cause
      const reason = reasonOf(cause)
      throw new Error(`Cannot process the record at offset ${offset} of "${topic}-${partition}": ${reason}`, { cause })
    }
  }
}
