/**
 * Stores the timers of `process`. The earliest timers of a key are a sorted list in its entry. In a backlog they can be
 * any number, so the later ones are spilled.
 *
 *     key                    value
 *     "s" time key id        the schedule of all timers
 *     "t" key id END time    a spilled timer
 *
 * Invariant: a key has spilled timers only while its list is full, and they are later than those in the list.
 */
import { firstIndex } from '@ottla/base'
import { END, prefixRange, scan, timeAt, timeKey } from '../encoding/keys.ts'
import type { Store } from '../topology.ts'
import { Schedule } from './schedule.ts'

/** This is a part of the stored format. */
export const LISTED_TIMERS_MAX = 10_000
const SPILLED = 't'

/** What one call of a handler does to the timers of its key. */
export interface TimerChanges {
  /** Applies before `times`. */
  cancelsAll: boolean
  /** Whether the timer of each time is set or cancelled. */
  readonly times: Map<number, boolean>
}

interface Key {
  readonly id: string
  readonly listed: number[]
}

export class StoredTimers {
  readonly schedule: Schedule
  readonly #store: Store
  readonly #onSpill: (section: string) => void

  constructor(store: Store, onSpill: (section: string) => void) {
    this.#onSpill = onSpill
    this.#store = store
    this.schedule = new Schedule(store, 's')
  }

  /** Modifies the list, and returns whether the caller must store it again. */
  apply(key: Key, { cancelsAll, times }: TimerChanges): boolean {
    let isChanged = cancelsAll && key.listed.length > 0
    if (isChanged) this.#cancelAll(key)
    for (const [timeMs, isSet] of times)
      if (isSet ? this.#set(key, timeMs) : this.#cancel(key, timeMs)) isChanged = true
    return isChanged
  }

  #set({ id, listed }: Key, timeMs: number): boolean {
    const index = indexOf(listed, timeMs)
    if (listed[index] === timeMs) return false
    this.schedule.add(timeMs, id)
    listed.splice(index, 0, timeMs)
    if (listed.length > LISTED_TIMERS_MAX) {
      this.#store.put(SPILLED + id + END + timeKey(listed.pop()!), 0)
      this.#onSpill(SPILLED)
    }
    return index < LISTED_TIMERS_MAX
  }

  #cancel({ id, listed }: Key, timeMs: number): boolean {
    const index = indexOf(listed, timeMs)
    if (index === LISTED_TIMERS_MAX && Number.isInteger(timeMs)) {
      this.schedule.remove(timeMs, id)
      this.#store.delete(SPILLED + id + END + timeKey(timeMs))
    }
    if (listed[index] !== timeMs) return false
    this.schedule.remove(timeMs, id)
    if (listed.length === LISTED_TIMERS_MAX) listed.push(...this.#takeSpilled({ id, listed }, 1).take(1))
    listed.splice(index, 1)
    return true
  }

  #cancelAll({ id, listed }: Key): void {
    if (listed.length === LISTED_TIMERS_MAX)
      for (const timeMs of this.#takeSpilled({ id, listed })) this.schedule.remove(timeMs, id)
    for (const timeMs of listed.splice(0)) this.schedule.remove(timeMs, id)
  }

  *#takeSpilled({ id, listed }: Key, pageEntries?: number): Generator<number> {
    const { from, to } = prefixRange(SPILLED + id + END)
    for (const [key] of scan(this.#store, { from: from + timeKey(listed.at(-1)! + 1), to }, pageEntries)) {
      this.#store.delete(key)
      yield timeAt(key, from.length)
    }
  }
}

function indexOf(listed: readonly number[], timeMs: number): number {
  return firstIndex((index) => listed[index]! >= timeMs, { to: listed.length })
}
