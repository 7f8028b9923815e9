/**
 * Decides how many batches one merge includes, and prefetches the small batches from the object store before the upload
 * starts.
 *
 * The timeout of an upload grows with its size. That leaves enough time for large reads, which are therefore streamed
 * into the upload, but not for thousands of small reads. A merge ends at its limits, or before the first read that
 * fails. The batches read until then are uploaded, so each attempt makes progress.
 */
import { ObjectSourceError } from '@ottla/base/objects'
import type { WithProbes } from '@ottla/base/probes'
import { batchesIn } from '@ottla/protocol/records'
import { type BatchLocation, followsInObject, isReference, locationOf } from '../segment/diskless-reference.ts'
import { readInParallel } from './parallel-reads.ts'
import { type ReadObject, ReferencedBatches } from './referenced-batches.ts'

/** The maximum number of object store requests for one merged segment. Each source object requires one request. */
const READS_MAX = 1024
/**
 * Reads of at least this size are streamed instead of prefetched. Such a read adds a quarter of a second to the timeout
 * of the upload, and several of them run in parallel.
 */
export const STREAMED_BYTES_MIN = 64 * 1024
/** The maximum size of the prefetched batches, which stay in memory until the upload ends. */
const PREFETCHED_BYTES_MAX = 16 * 1024 * 1024

export interface PrefetchOptions extends WithProbes {
  readonly read: ReadObject
  /** Whether this part of an object is cached, so that `read` needs no object store request. */
  readonly isCached: (location: BatchLocation) => boolean
  readonly clusterId: string
}

export interface Prefetched {
  /** A non-empty prefix of the given batches. */
  readonly batches: readonly Buffer[]
  /** The prefetched batches, keyed by their reference batch. */
  readonly loaded: ReadonlyMap<Buffer, Buffer>
}

/** The references from index `from` up to `to`, whose batches are adjacent in one object. */
interface Run extends BatchLocation {
  readonly from: number
  to: number
  size: number
}

/** Rejects with ObjectSourceError if the first batch cannot be read, as the upload would. */
export async function prefetch(batches: readonly Buffer[], options: PrefetchOptions): Promise<Prefetched> {
  const { read, clusterId } = options
  const { small, count } = plan(batches, options)
  const loaded = new Map<Buffer, Buffer>()
  const failure = await readInParallel(small, async ({ from, to, size }) => {
    const references = batches.slice(from, to)
    const content = Buffer.allocUnsafeSlow(size)
    await new ReferencedBatches(references, { objects: { read }, clusterId }).read(content, 0)
    for (const [at, batch] of [...batchesIn(content)].entries()) loaded.set(references[at]!, batch)
  })
  const readable = failure === null ? count : small[failure.succeeded]!.from
  if (failure !== null && readable === 0) {
    const cause = failure.error as Error
    throw new ObjectSourceError(`Cannot read the records to merge: ${cause.message}`, { cause })
  }
  return { batches: batches.slice(0, readable), loaded }
}

/**
 * Returns how many batches fit within the limits, and which runs of adjacent batches are prefetched before the upload.
 */
function plan(batches: readonly Buffer[], { isCached, probes }: PrefetchOptions): { small: Run[]; count: number } {
  const readsMax = probes?.knob('diskless.merge-reads-max') ?? READS_MAX
  const small: Run[] = []
  let [reads, bytes] = [0, 0]
  for (const run of runsOf(batches)) {
    if (isCached(run)) continue
    const isSmall = run.size < STREAMED_BYTES_MIN
    if (isSmall) bytes += run.size
    if (++reads > readsMax || bytes > PREFETCHED_BYTES_MAX) return { small, count: run.from }
    if (isSmall) small.push(run)
  }
  return { small, count: batches.length }
}

function* runsOf(batches: readonly Buffer[]): Generator<Run> {
  let run: Run | null = null
  for (const [index, batch] of batches.entries()) {
    const location = isReference(batch, 0) ? locationOf(batch, 0) : null
    if (run !== null && location !== null && followsInObject(run, location)) {
      run.to++
      run.size += location.size
      continue
    }
    if (run !== null) yield run
    run = location === null ? null : { ...location, from: index, to: index + 1 }
  }
  if (run !== null) yield run
}
