/**
 * Aggregates over sessions: the records of a key that are at most the gap apart. A session closes when event time passes its end plus the
 * gap and the grace period, and is not merged afterwards.
 *
 *     key                                       value
 *     "v" key id                                OpenSessions
 *     "s" time key id                           the schedule of keys whose sessions may close
 *     "h" key id END time(start) time(end)      the accumulator of a closed session, in an array, while it is retained
 *     "x" time(end) "h"…                        the schedule of retained sessions
 *
 * A key is scheduled no later than the earliest end of its sessions. Extending a session therefore does not change the schedule.
 */
import { END, keyOf, RecentKeys, scan, TIME_LENGTH, timeAt, timeKey } from '../encoding/keys.ts'
import type { ReadonlyStore } from '../topology.ts'
import type { Item } from './item.ts'
import { Schedule, type Scheduled } from './schedule.ts'
import { type Windowed, WindowOperator, type WindowQuery } from './windowed.ts'

const OPEN = 'v'
const CLOSED = 'h'

type Session = [start: number, end: number, accumulator: unknown]
/** The sessions are ordered by their start. */
type OpenSessions = [scheduledMs: number, sessions: Session[]]

export class SessionWindows extends WindowOperator {
  readonly #closing = new Schedule(this.store, 's')
  readonly #retained = new Schedule(this.store, 'x')
  readonly #recent = new RecentKeys((id) => ({ id, key: OPEN + id }))

  push(item: Item): void {
    if (item.key === null) return this.scope.skip(this.name)
    const { sizeMs: gapMs, graceMs } = this.shape
    const { timestampMs } = item
    const { id, key } = this.#recent.of(item.key)
    const openEndMs = this.timeFor(item) - gapMs - graceMs
    const open = (this.store.get(key) as OpenSessions | undefined) ?? [Infinity, []]
    const endMsMin = Math.max(openEndMs, timestampMs - gapMs)
    if (this.#extend(open[1], item, endMsMin)) return this.store.put(key, open)

    const [scheduledMs, sessions] = open
    const touched = sessions.filter(([start, end]) => end >= endMsMin && start <= timestampMs + gapMs)
    if (touched.length === 0 && timestampMs < openEndMs) return this.emitLate(item)

    const merged = this.#merge(touched, item)
    const others = sessions.filter((session) => !touched.includes(session))
    others.splice(others.findLastIndex(([start]) => start <= merged[0]) + 1, 0, merged)
    if (merged[1] < scheduledMs) {
      if (scheduledMs !== Infinity) this.#closing.remove(scheduledMs, id)
      this.#closing.add(merged[1], id)
    }
    this.store.put(key, [Math.min(scheduledMs, merged[1]), others])
    if (this.wantsUpdates) this.#emitUpdates(item.key, { touched, merged })
  }

  /** A fast path without allocations for a record that extends the only session of its key. Returns false for any other record. */
  #extend(sessions: readonly Session[], { timestampMs, value }: Item, endMsMin: number): boolean {
    if (sessions.length !== 1 || this.wantsUpdates) return false
    const session = sessions[0]!
    if (session[1] < endMsMin || session[1] > timestampMs) return false
    session[1] = timestampMs
    session[2] = this.fold.add(session[2], value, timestampMs)
    return true
  }

  #merge(touched: readonly Session[], { timestampMs, value }: Item): Session {
    const merged: Session = [timestampMs, timestampMs, touched.length === 0 ? this.fold.start() : touched[0]![2]]
    for (const session of touched) {
      merged[0] = Math.min(merged[0], session[0])
      merged[1] = Math.max(merged[1], session[1])
      if (session !== touched[0]) merged[2] = this.fold.merge(merged[2], session[2])
    }
    merged[2] = this.fold.add(merged[2], value, timestampMs)
    return merged
  }

  #emitUpdates(key: unknown, { touched, merged }: { touched: readonly Session[]; merged: Session }): void {
    for (const [start, end] of touched) {
      if (start !== merged[0] || end !== merged[1]) this.emitUpdate(key, { start, end, value: null }, end)
    }
    this.emitUpdate(key, { start: merged[0], end: merged[1], value: this.fold.result(merged[2]) }, merged[1])
  }

  protected expire(timeMs: number): boolean {
    const { sizeMs: gapMs, graceMs, retentionMs } = this.shape
    if (!this.takeDue(this.#closing, timeMs - gapMs - graceMs, (entry) => this.#close(entry))) return false
    const expiredMs = this.watermarkMs - gapMs - graceMs - retentionMs
    return this.takeDue(this.#retained, expiredMs, ({ subject }) => this.store.delete(subject))
  }

  #close({ timeMs, subject: id }: Scheduled): void {
    const { sizeMs: gapMs, graceMs, retentionMs } = this.shape
    const [, sessions] = this.store.get(OPEN + id) as OpenSessions
    const open = sessions.filter(([, end]) => end > timeMs)
    if (open.length === 0) this.store.delete(OPEN + id)
    else {
      const scheduledMs = open.reduce((earliest, [, end]) => Math.min(earliest, end), Infinity)
      this.#closing.add(scheduledMs, id)
      this.store.put(OPEN + id, [scheduledMs, open])
    }
    for (const [start, end, accumulator] of sessions) {
      if (end > timeMs) continue
      if (!this.isFuture(start)) this.reach(end + gapMs + graceMs + 1)
      if (retentionMs > 0) {
        const key = CLOSED + id + END + timeKey(start) + timeKey(end)
        this.store.put(key, [accumulator])
        this.#retained.add(end, key)
      }
      this.emitFinal(keyOf(id), { start, end, value: accumulator }, end)
    }
  }

  protected get firstEndMs(): number {
    return this.#closing.firstMs + this.shape.sizeMs
  }
}

export function* readSessions(store: ReadonlyStore, { id, fromMs, toMs }: WindowQuery): Generator<Windowed<unknown>> {
  const prefix = CLOSED + id + END
  for (const [key, entry] of scan(store, { from: prefix + timeKey(fromMs), to: prefix + timeKey(toMs + 1) })) {
    const [value] = entry as [unknown]
    yield { start: timeAt(key, prefix.length), end: timeAt(key, prefix.length + TIME_LENGTH), value }
  }
  for (const [start, end, value] of (store.get(OPEN + id) as OpenSessions | undefined)?.[1] ?? []) {
    if (start >= fromMs && start <= toMs) yield { start, end, value }
  }
}
