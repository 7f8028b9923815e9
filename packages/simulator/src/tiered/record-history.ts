/**
 * The client history of one partition: the acknowledged records, and the records that consumers have read. Decides
 * whether a missing record is explained by a deletion or by compaction. Pure.
 */

export interface SentRecord {
  /** A name that identifies the record's value. */
  readonly name: string
  /** Whether a later record may have the same key, so that compaction may remove this one. */
  readonly isSupersedable: boolean
}

/** Offsets that a consumer has skipped without receiving a record. */
interface Gap {
  readonly from: number
  readonly to: number
  /** The value of `deletableTo` at the time when the consumer skipped the offsets. */
  readonly deletableTo: number
  /** The lost segments that the operator had given up by then. */
  readonly givenUp: readonly OffsetRange[]
}

export interface OffsetRange {
  readonly startOffset: number
  readonly endOffset: number
}

/** One pass of a consumer. */
export interface Reading {
  /** The names of the records, by offset. */
  readonly records: Map<number, string>
  readonly gaps: Gap[]
  /** The next offset. */
  position: number
}

export interface Restore {
  readonly backupEndOffset: number
  readonly copiedEndOffset: number
  readonly isHindered: () => boolean
}

export class RecordHistory {
  /** Records below this offset are known to have been deleted. */
  deletedTo = 0
  /** While this is set, any record may be deleted. */
  #isUnbounded = false
  #deletableTo = 0
  readonly #records = new Map<number, SentRecord>()
  /** The offsets of acknowledged records that existed only in the bucket at the time of a restore. */
  #bucketOnly: number[] = []
  #isRestoreHindered = (): boolean => false
  /** The names of the records that compaction may remove, whether they were acknowledged or not. */
  readonly #supersedable = new Set<string>()
  #readings: Reading[] = []
  readonly #anomalies: string[] = []
  #givenUp: readonly OffsetRange[] = []
  #generation = 0

  /** Records below this offset may have been deleted. */
  get deletableTo(): number {
    return this.#isUnbounded ? Number.POSITIVE_INFINITY : this.#deletableTo
  }

  /** The acknowledged records, excluding those that were lost in a restore. */
  get #acknowledged(): Map<number, SentRecord> {
    if (this.#isRestoreHindered()) for (const offset of this.#bucketOnly.splice(0)) this.#records.delete(offset)
    return this.#records
  }

  /** The offset after the last acknowledged record. */
  get endOffset(): number {
    return Math.max(-1, ...this.#acknowledged.keys()) + 1
  }

  /** From now on, consumers may skip these lost segments, as after `ottla bucket rebuild --skip-lost`. */
  allowSkipping(segments: readonly OffsetRange[]): void {
    this.#givenUp = [...this.#givenUp, ...segments]
  }

  allowDeletion(beforeOffset: number): void {
    this.#deletableTo = Math.max(this.#deletableTo, beforeOffset)
  }

  /**
   * Allows any record to be deleted until the returned function is called. Its argument is an upper bound on the
   * deleted offsets.
   */
  allowAnyDeletion(): (beforeOffset: number) => void {
    this.#isUnbounded = true
    return (beforeOffset) => {
      this.#isUnbounded = false
      this.allowDeletion(beforeOffset)
    }
  }

  /** Registers a sent record, and returns the function to call when it is acknowledged. */
  send(record: SentRecord): (offset: number) => void {
    const generation = this.#generation
    if (record.isSupersedable) this.#supersedable.add(record.name)
    return (offset) => {
      if (generation !== this.#generation) return
      const earlier = this.#acknowledged.get(offset)
      if (earlier !== undefined) this.#anomalies.push(`lost: offset ${offset} was acknowledged for two records`)
      this.#acknowledged.set(offset, record)
    }
  }

  /**
   * Handles a restore from a backup. Records that are neither in the backup nor in the bucket are lost, and their
   * offsets may be reused. Once `isHindered` is true, the same applies to records that are only in the bucket. Requests
   * and reads in flight are ignored.
   */
  rollBack({ backupEndOffset, copiedEndOffset, isHindered }: Restore): void {
    this.#anomalies.push(...this.#readings.flatMap((reading) => this.#checkReading(reading)))
    this.#readings = []
    this.#generation++
    this.deletedTo = 0
    const endOffset = Math.max(backupEndOffset, copiedEndOffset)
    for (const offset of this.#acknowledged.keys()) if (offset >= endOffset) this.#records.delete(offset)
    const isBucketOnly = (offset: number): boolean => offset >= backupEndOffset || this.#bucketOnly.includes(offset)
    this.#bucketOnly = [...this.#records.keys()].filter(isBucketOnly)
    this.#isRestoreHindered = isHindered
  }

  beginReading(position: number): Reading {
    const reading = { records: new Map(), gaps: [], position }
    this.#readings.push(reading)
    return reading
  }

  read(reading: Reading, { offset, name }: { readonly offset: number; readonly name: string }): void {
    const { position } = reading
    if (offset < position) this.#anomalies.push(`reordered: a consumer at ${position} has read offset ${offset}`)
    if (offset > position)
      reading.gaps.push({ from: position, to: offset, deletableTo: this.deletableTo, givenUp: this.#givenUp })
    reading.records.set(offset, name)
    reading.position = offset + 1
  }

  /**
   * Returns the anomalies of all reads. `last` must have read the whole partition, from `startOffset` on, after all
   * faults have ended.
   */
  check(last: Reading, startOffset: number): string[] {
    const lost = this.#required(startOffset, Number.POSITIVE_INFINITY).filter((offset) => !last.records.has(offset))
    return [
      ...(lost.length > 0 ? [`lost: the acknowledged records at ${rangesOf(lost)} cannot be read`] : []),
      ...this.#checkStart(startOffset),
      ...this.anomalies,
    ]
  }

  /**
   * Returns the offsets at which two leaders served different records. Differences are allowed if a requested deletion
   * removed more records on the second leader, or if they result from each replica compacting its own log.
   */
  differences(first: Reading, second: Reading): number[] {
    const [secondStart = Number.POSITIVE_INFINITY] = second.records.keys()
    const deletedTo = Math.min(secondStart, this.deletableTo)
    return [...new Set([...first.records.keys(), ...second.records.keys()])].filter((offset) => {
      const [before, after] = [first.records.get(offset), second.records.get(offset)]
      if (before !== undefined && after !== undefined) return before !== after
      return !this.#supersedable.has((before ?? after)!) && !(after === undefined && offset < deletedTo)
    })
  }

  /** The anomalies found so far. */
  get anomalies(): string[] {
    return [...new Set([...this.#anomalies, ...this.#readings.flatMap((reading) => this.#checkReading(reading))])]
  }

  #checkStart(startOffset: number): string[] {
    if (startOffset < this.deletedTo) {
      return [`deletion undone: the log starts at ${startOffset}, but was deleted up to ${this.deletedTo}`]
    }
    if (startOffset <= this.deletableTo) return []
    return [`lost: the log starts at ${startOffset}, but only records below ${this.deletableTo} may be deleted`]
  }

  #checkReading({ records, gaps }: Reading): string[] {
    const skipped = gaps.flatMap(({ from, to, deletableTo, givenUp }) =>
      this.#required(Math.max(from, deletableTo), to).filter(
        (offset) => !givenUp.some(({ startOffset, endOffset }) => offset >= startOffset && offset < endOffset),
      ),
    )
    const changed = [...records].filter(([offset, name]) => (this.#acknowledged.get(offset)?.name ?? name) !== name)
    const offsets = changed.map(([offset]) => offset)
    return [
      ...(skipped.length > 0 ? [`skip: a consumer has skipped ${rangesOf(skipped)} without an error`] : []),
      ...(changed.length > 0 ? [`changed: a consumer has read different records at ${rangesOf(offsets)}`] : []),
    ]
  }

  /** The offsets in the range whose records compaction must retain. */
  #required(from: number, to: number): number[] {
    return [...this.#acknowledged]
      .filter(([offset, { isSupersedable }]) => offset >= from && offset < to && !isSupersedable)
      .map(([offset]) => offset)
  }
}

/** Formats offsets as ranges, for example `1-3, 7`. */
export function rangesOf(offsets: readonly number[]): string {
  const ranges: [first: number, last: number][] = []
  for (const offset of offsets.toSorted((left, right) => left - right)) {
    const last = ranges.at(-1)
    if (last?.[1] === offset - 1) last[1] = offset
    else ranges.push([offset, offset])
  }
  return ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`)).join(', ')
}
