/**
 * Tracks what was sent, stored and handled, and detects violations: a stored record that is never handled, an
 * unexplained redelivery, reordering within a key, and stalls. Each value is `KEY:NUMBER`, and the numbers increase per
 * key.
 */
import type { ConsumerRecord } from '@ottla/client/consumer'

interface Handled {
  readonly atMs: number
  readonly member: string
}

const FAULTS_MAX = 20

export class Ledger {
  /** The violations found. */
  readonly faults: string[] = []
  readonly #nowMs: () => number
  /** The stored values, keyed by `PARTITION@OFFSET`. */
  readonly #stored = new Map<string, string>()
  /** The partition and offset of each value that was acknowledged but has not been handled yet. */
  readonly #open = new Map<string, string>()
  readonly #handled = new Map<string, Handled>()
  /** The highest handled sequence number for each key. */
  readonly #last = new Map<string, number>()
  /** Redelivered records, with the member that first received them. */
  readonly #redelivered: (Handled & { readonly value: string })[] = []
  /**
   * The last time at which each member lost partitions or failed to commit. Its records are then redelivered to other
   * members, possibly before the member detects the loss.
   */
  readonly #excusedMs = new Map<string, number>()
  /**
   * For each partition, the number of unhandled records, and the time since which they have been waiting without
   * progress.
   */
  readonly #waiting = new Map<number, { count: number; sinceMs: number }>()
  /** The longest period during which a partition had pending records and none of them was handled. */
  longestStallMs = 0
  failedSends = 0

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  get storedCount(): number {
    return this.#stored.size
  }

  get handledCount(): number {
    return this.#handled.size
  }

  get redeliveredCount(): number {
    return this.#redelivered.length
  }

  get openCount(): number {
    return this.#open.size
  }

  stored({ partition, offset }: { partition: number; offset: number }, value: string): void {
    const place = `${partition}@${offset}`
    const before = this.#stored.get(place)
    if (before !== undefined) this.#fault(`${before} and ${value} are both acknowledged at ${place}`)
    this.#stored.set(place, value)
    if (this.#handled.has(value)) return
    this.#open.set(value, place)
    const waiting = this.#waiting.get(partition)
    if (waiting === undefined || waiting.count === 0) this.#waiting.set(partition, { count: 1, sinceMs: this.#nowMs() })
    else waiting.count++
  }

  /** Allows redelivery of the records that the member has processed since its last commit. */
  excuse(member: string): void {
    this.#excusedMs.set(member, this.#nowMs())
  }

  handled(member: string, { partition, value: bytes }: ConsumerRecord): void {
    const value = String(bytes)
    const nowMs = this.#nowMs()
    const waiting = this.#waiting.get(partition)
    if (waiting !== undefined) waiting.sinceMs = nowMs
    const before = this.#handled.get(value)
    if (before !== undefined) return void this.#redelivered.push({ value, ...before })
    this.#handled.set(value, { atMs: nowMs, member })
    if (this.#open.delete(value)) waiting!.count--
    const [key, number] = value.split(':') as [string, string]
    const last = this.#last.get(key) ?? -1
    if (Number(number) < last) this.#fault(`${value} came after ${key}:${last}`)
    this.#last.set(key, Math.max(last, Number(number)))
  }

  /** Updates the longest stall. Must be called periodically. */
  checkStalls(): void {
    const nowMs = this.#nowMs()
    for (const { count, sinceMs } of this.#waiting.values())
      if (count > 0) this.longestStallMs = Math.max(this.longestStallMs, nowMs - sinceMs)
  }

  /** Runs the final checks. Call after all members have left. */
  close(): void {
    for (const [value, place] of this.#open) this.#fault(`${value} is stored at ${place}, and was never handled`)
    for (const { value, member, atMs } of this.#redelivered)
      if ((this.#excusedMs.get(member) ?? -1) < atMs)
        this.#fault(`${value} was redelivered without a reason after ${member} received it`)
  }

  /** Compares the ledger with the final log. */
  inLog(records: Iterable<ConsumerRecord>): void {
    const places = new Map<string, string>()
    const last = new Map<string, number>()
    for (const { partition, offset, value: bytes } of records) {
      const [value, place] = [String(bytes), `${partition}@${offset}`]
      const [key, number] = value.split(':') as [string, string]
      const before = places.get(value)
      if (before !== undefined) this.#fault(`${value} is stored twice, at ${before} and ${place}`)
      places.set(value, place)
      if (Number(number) < (last.get(key) ?? -1)) this.#fault(`${value} is stored after ${key}:${last.get(key)}`)
      last.set(key, Number(number))
    }
    for (const [place, value] of this.#stored)
      if (places.get(value) !== place)
        this.#fault(`${value} was acknowledged at ${place}, and is at ${places.get(value)}`)
  }

  #fault(text: string): void {
    if (this.faults.length < FAULTS_MAX) this.faults.push(text)
  }
}
