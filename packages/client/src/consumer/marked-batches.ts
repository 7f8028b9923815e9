/**
 * Reads raw batches from offset ranges of partitions, and reports for each batch whether its transaction was aborted or
 * is still open.
 *
 * Up to the last stable offset, the broker lists the aborted transactions. Beyond it, only the transaction markers show
 * the outcome, and a marker follows the records of its transaction. That part of the log is therefore read twice, the
 * first time to collect the markers.
 */
import { getOrInsert } from '@ottla/base'
import {
  batchAttributes,
  batchLastOffset,
  batchProducerId,
  isControl,
  isTransactional,
  readControlRecord,
} from '@ottla/protocol/records'
import type { Client } from '../client.ts'
import { type Isolation, listOffsets } from '../offsets.ts'
import { AssignedConsumer } from './assigned-consumer.ts'
import type { FetchOptions } from './fetch-options.ts'
import type { FetchedBatch } from './fetched-batch.ts'

export interface OffsetRange {
  readonly topic: string
  readonly partition: number
  readonly from: number
  readonly until: number
}

/** The state of a batch's transaction, or null if the batch is non-transactional or committed. */
export type UnfinishedState = 'aborted' | 'open' | null

export interface MarkedBatch {
  readonly batch: FetchedBatch
  readonly transaction: UnfinishedState
}

export interface MarkedOptions extends Pick<FetchOptions, 'rack'> {
  readonly signal: AbortSignal
}

/**
 * Yields batches in order within each partition. Rejects like AssignedConsumer. Beyond the current end of a partition,
 * waits for records and for their transactions to complete.
 */
export async function* markedBatches(
  client: Client,
  ranges: readonly OffsetRange[],
  options: MarkedOptions,
): AsyncGenerator<MarkedBatch, void, void> {
  const endsOf = async (some: readonly OffsetRange[], isolation: Isolation): Promise<number[]> => {
    const queries = some.map(({ topic, partition }) => ({ topic, partition, at: 'end' as const }))
    return (await listOffsets(client, queries, { isolation, signal: options.signal })).map(({ offset }) => offset)
  }
  let left = ranges.filter(hasAny)
  for (;;) {
    const stable = await endsOf(left, 'read_committed')
    const decided = left.map((range, i) => ({ ...range, until: Math.min(range.until, stable[i]!) })).filter(hasAny)
    // More transactions may end while these ranges are read, so the loop repeats until no range of completed
    // transactions is left.
    if (decided.length === 0) break
    yield* decidedBatches(client, decided, options)
    left = left.map((range, i) => ({ ...range, from: Math.max(range.from, stable[i]!) })).filter(hasAny)
  }
  const ends = await endsOf(left, 'read_uncommitted')
  const undecided = left.map((range, i) => ({ ...range, until: Math.min(range.until, ends[i]!) })).filter(hasAny)
  if (undecided.length > 0) yield* undecidedBatches(client, undecided, options)
  const coming = left.map((range, i) => ({ ...range, from: Math.max(range.from, ends[i]!) })).filter(hasAny)
  if (coming.length > 0) yield* decidedBatches(client, coming, options)
}

/** Yields the batches of completed transactions, waiting for open transactions to end. */
async function* decidedBatches(
  client: Client,
  ranges: readonly OffsetRange[],
  options: MarkedOptions,
): AsyncGenerator<MarkedBatch, void, void> {
  const settings = { ...options, isolation: 'read_committed', marksAborted: true } as const
  for await (const batch of batchesIn(client, ranges, settings))
    yield { batch, transaction: batch.isAborted ? 'aborted' : null }
}

async function* undecidedBatches(
  client: Client,
  ranges: readonly OffsetRange[],
  options: MarkedOptions,
): AsyncGenerator<MarkedBatch, void, void> {
  const uncommitted = { ...options, isolation: 'read_uncommitted' } as const
  const ends = new TransactionEnds()
  const scanned = ranges.map(({ topic, partition, from }) => ({ topic, partition, from, until: 'end' as const }))
  for await (const batch of batchesIn(client, scanned, { ...uncommitted, showsControl: true }))
    if (isControl(batchAttributes(batch.bytes, 0))) ends.add(batch)
  for await (const batch of batchesIn(client, ranges, uncommitted)) yield { batch, transaction: ends.stateOf(batch) }
}

function hasAny({ from, until }: OffsetRange): boolean {
  return from < until
}

async function* batchesIn(
  client: Client,
  assignments: readonly (Omit<OffsetRange, 'until'> & { readonly until: number | 'end' })[],
  { signal, ...settings }: FetchOptions & { readonly signal: AbortSignal },
): AsyncGenerator<FetchedBatch, void, void> {
  await using consumer = await AssignedConsumer.open(client, { assignments, ...settings }, { signal })
  yield* consumer.batches({ signal })
}

interface End {
  offset: number
  readonly isCommit: boolean
}

/**
 * The transaction markers in a range of the log. Memory use grows with the number of alternations between commit and
 * abort, not with the number of transactions.
 */
class TransactionEnds {
  /**
   * The markers of each partition and producer, in offset order. Of consecutive markers with the same outcome, only the
   * last is kept.
   */
  readonly #ends = new Map<string, End[]>()

  add(control: FetchedBatch): void {
    const record = readControlRecord(control.bytes)
    if (record.kind !== 'end-transaction') return
    const ends = getOrInsert(this.#ends, keyOf(control), () => [])
    const last = ends.at(-1)
    if (last?.isCommit === record.commit) last.offset = record.offset
    else ends.push({ offset: record.offset, isCommit: record.commit })
  }

  stateOf(batch: FetchedBatch): UnfinishedState {
    if (!isTransactional(batchAttributes(batch.bytes, 0))) return null
    const lastOffset = batchLastOffset(batch.bytes, 0)
    const end = this.#ends.get(keyOf(batch))?.find(({ offset }) => offset > lastOffset)
    if (end === undefined) return 'open'
    return end.isCommit ? null : 'aborted'
  }
}

function keyOf({ topic, partition, bytes }: FetchedBatch): string {
  return `${topic} ${partition} ${batchProducerId(bytes, 0)}`
}
