/** Scans a topic: determines which offsets a statement needs, and fetches their committed records into a spool. */
import { type Client, type Isolation, listOffsets, type OffsetSpec } from '@ottla/client'
import { AssignedConsumer, type ConsumerRecord } from '@ottla/client/consumer'
import { boundsOf, type Condition } from './query/condition.ts'
import type { RowWriter } from './rows/row-writer.ts'

export interface OffsetRange {
  readonly partition: number
  readonly from: number
  /** The end offset of the range, exclusive. */
  readonly until: number
}

export interface ScanRange extends OffsetRange {
  /**
   * Records with a later timestamp are not needed as rows. They must still be fetched, because timestamps may be out of
   * order.
   */
  readonly timestampMsMax: number
}

export interface ScanPlan {
  /** The records that become rows, until there are `rowsMax` of them. */
  readonly ranges: readonly ScanRange[]
  readonly rowsMax: number
  /**
   * The offsets to fetch, which include `ranges`. The records that do not become rows only add their types to the
   * columns.
   */
  readonly fetched: readonly OffsetRange[]
  /** The number of records from which the columns are inferred, even if fewer become rows. */
  readonly inspectedMin: number
}

/**
 * From which records the columns are inferred: from the rows, from at least a sample as well, or from the whole topic.
 */
export type Inference = 'rows' | 'sample' | 'topic'

export interface ScanProgress {
  readonly topic: string
  readonly records: number
  readonly bytes: number
  /** The completed fraction of the scan, from 0 to 1. */
  readonly fraction: number
}

export interface Source {
  readonly client: Client
  readonly topic: string
  readonly signal: AbortSignal
}

/** The size of a sample, which gives a table its columns even if the statement needs no rows. */
const SAMPLE_RECORDS = 1_000
const PROGRESS_RECORDS = 4_096
const NO_ROWS: ScanRange = { partition: -1, from: 0, until: 0, timestampMsMax: -Infinity }

/** The offset range of the committed records in each partition. Each range ends before the first open transaction. */
export async function extentOf(source: Source, partitions: readonly number[]): Promise<OffsetRange[]> {
  const offsets = (at: OffsetSpec) =>
    offsetsOf(
      source,
      partitions.map((partition) => ({ partition, at })),
    )
  const [starts, ends] = await Promise.all([offsets('beginning'), offsets('end')])
  return partitions.map((partition, i) => ({ partition, from: starts[i]!, until: ends[i]! }))
}

export async function offsetsOf(
  { client, topic, signal }: Source,
  queries: readonly { partition: number; at: OffsetSpec }[],
  isolation: Isolation = 'read_committed',
): Promise<number[]> {
  const own = queries.map((query) => ({ ...query, topic }))
  return (await listOffsets(client, own, { isolation, signal })).map(({ offset }) => offset)
}

export function fullPlan(extent: readonly OffsetRange[]): ScanPlan {
  const fetched = extent.filter(({ from, until }) => from < until)
  const ranges = fetched.map((range) => ({ ...range, timestampMsMax: Infinity }))
  return { ranges, rowsMax: Infinity, fetched, inspectedMin: 0 }
}

export interface Needs {
  readonly condition: Condition
  readonly rowsMax: number
  readonly inference: Inference
}

/** Narrows the offset ranges to scan. The result still includes every record that satisfies the condition. */
export async function narrowedPlan(
  source: Source,
  { extent, condition, rowsMax, inference }: Needs & { readonly extent: readonly OffsetRange[] },
): Promise<ScanPlan> {
  const all = fullPlan(extent).fetched
  const bounded = all.flatMap((range) => {
    const bounds = boundsOf(condition, range.partition)
    return bounds === null ? [] : [{ ...range, ...bounds }]
  })
  const timed = bounded.filter(({ timestampMsMin }) => timestampMsMin > 0)
  const queries = timed.map(({ partition, timestampMsMin }) => ({ partition, at: { timestampMs: timestampMsMin } }))
  // A broker returns the first offset at or after the timestamp, or −1 if there is none. No earlier record can satisfy
  // the condition.
  const firsts = new Map((await offsetsOf(source, queries)).map((offset, i) => [timed[i]!.partition, offset]))
  const ranges = bounded
    .filter(({ partition }) => firsts.get(partition) !== -1)
    .map(({ partition, from, until, offsetMin, offsetMax, timestampMsMax }) => ({
      partition,
      from: Math.max(from, offsetMin, firsts.get(partition) ?? 0),
      until: Math.min(until, offsetMax + 1),
      timestampMsMax,
    }))
    .filter(({ from, until }) => from < until)
  if (inference === 'topic') return { ranges, rowsMax, fetched: all, inspectedMin: Infinity }
  if (inference === 'rows') return { ranges, rowsMax, fetched: ranges, inspectedMin: 0 }
  const sample = all
    .slice(0, 1)
    .map((range) => ({ ...range, from: Math.max(range.from, range.until - SAMPLE_RECORDS) }))
  return { ranges, rowsMax, fetched: ranges.length > 0 ? ranges : sample, inspectedMin: SAMPLE_RECORDS }
}

export function offsetCountOf(ranges: readonly OffsetRange[]): number {
  return ranges.reduce((sum, { from, until }) => sum + until - from, 0)
}

export interface ScanOptions {
  readonly plan: ScanPlan
  readonly writer: RowWriter
  readonly onProgress: (progress: ScanProgress) => void
}

export class Scan {
  readonly #source: Source
  readonly #options: ScanOptions
  /** The remaining range of each partition. `from` advances as records are read. */
  readonly #ranges: Map<number, Omit<OffsetRange, 'from'> & { from: number }>
  readonly #rowRanges: ReadonlyMap<number, ScanRange>
  readonly #offsetCount: number
  #offsetsRead = 0
  #records = 0
  /** The number of records that were decoded, as rows or only for their types. */
  #inspected = 0
  #reportedRecords = 0
  #bytes = 0

  constructor(source: Source, options: ScanOptions) {
    this.#source = source
    this.#options = options
    this.#ranges = new Map(options.plan.fetched.map((range) => [range.partition, { ...range }]))
    this.#rowRanges = new Map(options.plan.ranges.map((range) => [range.partition, range]))
    this.#offsetCount = offsetCountOf(options.plan.fetched)
  }

  /**
   * Runs the scan. Resolves with the ranges of rows that were deleted (for example by retention) before they could be
   * read.
   */
  async run(): Promise<OffsetRange[]> {
    const deleted: OffsetRange[] = []
    for (;;) {
      try {
        await this.#fetch()
        return deleted
      } catch (error) {
        const isOutOfRange = (error as { error?: unknown }).error === 'OFFSET_OUT_OF_RANGE'
        const skipped = isOutOfRange ? await this.#skipDeleted() : []
        if (skipped.length === 0) throw error
        deleted.push(...skipped.flatMap((range) => this.#rowsIn(range)))
      }
    }
  }

  #rowsIn({ partition, from, until }: OffsetRange): OffsetRange[] {
    const rows = this.#rowRanges.get(partition) ?? NO_ROWS
    const common = { partition, from: Math.max(from, rows.from), until: Math.min(until, rows.until) }
    return common.from < common.until ? [common] : []
  }

  #unread() {
    return [...this.#ranges.values()].filter(({ from, until }) => from < until)
  }

  async #fetch(): Promise<void> {
    const { client, topic, signal } = this.#source
    const { plan, writer } = this.#options
    const assignments = this.#unread().map(({ partition, from, until }) => ({ topic, partition, from, until }))
    if (assignments.length === 0) return
    await using consumer = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' }, { signal })
    for await (const batch of consumer.batches({ signal })) {
      const range = this.#ranges.get(batch.partition)!
      const records = batch.records()
      await this.#write(records, this.#rowRanges.get(batch.partition) ?? NO_ROWS)
      this.#offsetsRead += batch.nextOffset - range.from
      range.from = batch.nextOffset
      this.#report(records.length, batch.sizeBytes)
      if (writer.rowCount >= plan.rowsMax && this.#inspected >= plan.inspectedMin) return
      if (writer.rejectedCount > SAMPLE_RECORDS && writer.registryFailure !== null) return
    }
  }

  async #write(records: readonly ConsumerRecord[], rows: ScanRange): Promise<void> {
    for (let next = 0; next < records.length;) {
      const loading = this.#writeOne(records[next]!, rows)
      if (loading === null) next++
      else {
        await loading
        this.#source.signal.throwIfAborted()
      }
    }
  }

  #writeOne(record: ConsumerRecord, { from, until, timestampMsMax }: ScanRange): Promise<unknown> | null {
    const { plan, writer } = this.#options
    const { offset, timestampMs } = record
    const isRow = offset >= from && offset < until && timestampMs <= timestampMsMax && writer.rowCount < plan.rowsMax
    if (!isRow && this.#inspected >= plan.inspectedMin) return null
    const loading = isRow ? writer.write(record) : writer.inspect(record)
    if (loading === null) this.#inspected++
    return loading
  }

  #report(records: number, bytes: number): void {
    this.#records += records
    this.#bytes += bytes
    if (this.#records - this.#reportedRecords < PROGRESS_RECORDS && bytes < PROGRESS_RECORDS) return
    this.#reportedRecords = this.#records
    const fraction = this.#offsetsRead / this.#offsetCount
    this.#options.onProgress({ topic: this.#source.topic, records: this.#records, bytes: this.#bytes, fraction })
  }

  async #skipDeleted(): Promise<OffsetRange[]> {
    const unread = this.#unread()
    const queries = unread.map(({ partition }) => ({ partition, at: 'beginning' as const }))
    const starts = await offsetsOf(this.#source, queries)
    const skipped: OffsetRange[] = []
    for (const [i, range] of unread.entries()) {
      const until = Math.min(starts[i]!, range.until)
      if (until <= range.from) continue
      skipped.push({ partition: range.partition, from: range.from, until })
      this.#offsetsRead += until - range.from
      range.from = until
    }
    return skipped
  }
}
