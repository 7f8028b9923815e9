/**
 * Stores and reads the records of one diskless partition: passes batches to the shared object writer, and resolves references on reads.
 * Once the leader has merged the records into tiered storage, the shared objects may be deleted while this broker still has the references.
 * This broker then reads the merged segments instead.
 */
import { hasFailed, ObjectStoreError } from '@ottla/base/objects'
import { BATCH_OVERHEAD, batchBaseOffset, batchLastOffset, nextBatchAt } from '@ottla/protocol/records'
import {
  BlockLease,
  CorruptLogError,
  EMPTY_LEASE,
  formatReference,
  LATE_LEASE,
  type ReadLease,
  type ReadRequest,
  RemoteLogError,
  readableBytes,
  SKIPPED_LEASE,
} from '@ottla/storage'
import { type ObjectWriter, ReferencedBatches } from '@ottla/storage/diskless'
import type { RemoteLog } from '../remote/remote-log.ts'
import type { RemoteParts } from '../remote/remote-parts.ts'
import { TimedReads } from '../remote/timed-reads.ts'
import type { DisklessPartition, DisklessRecords, StoringBatch } from '../storage/diskless-records.ts'

/** The maximum number of bytes per read from the local log, which is enough for a few hundred object references. */
const REFERENCES_BYTES_MAX = 32 * 1024

export interface DisklessParts extends RemoteParts {
  readonly writer: ObjectWriter
}

type MergedLog = Pick<RemoteLog, 'reader' | 'errors'>

export class DisklessLog implements DisklessRecords {
  readonly #partition: DisklessPartition
  readonly #parts: DisklessParts
  readonly #remote: MergedLog
  readonly #timed: TimedReads
  readonly #id: string

  /** `remote` holds the records that were merged from shared objects into tiered storage. Those objects are deleted later. */
  constructor(partition: DisklessPartition, parts: DisklessParts, { remote }: { readonly remote: MergedLog }) {
    this.#partition = partition
    this.#parts = parts
    this.#remote = remote
    this.#timed = new TimedReads(parts)
    this.#id = `${partition.topicId} ${partition.index}`
  }

  get whenWritable(): Promise<void> | null {
    return this.#parts.writer.whenWritable
  }

  store({ bytes, onResult }: StoringBatch): boolean {
    const header = Buffer.from(bytes.subarray(0, BATCH_OVERHEAD))
    return this.#parts.writer.add({
      partition: this.#id,
      bytes,
      onResult: (outcome) => onResult(outcome instanceof Error ? outcome : formatReference(header, outcome)),
    })
  }

  read(request: ReadRequest): Promise<ReadLease> {
    const { log } = this.#partition
    const { truncations, isUsable } = log
    return this.#timed.run(request.offset, async () => {
      // The log may have changed during the wait for an earlier read. The caller must then validate its offset again.
      const isStale =
        request.offset < log.logStartOffset || log.truncations !== truncations || log.isUsable !== isUsable
      return isStale ? LATE_LEASE : await this.#readOrCopy(request)
    })
  }

  isFailing(offset: number): boolean {
    return this.#timed.isFailing(offset)
  }

  async #readOrCopy(request: ReadRequest): Promise<ReadLease> {
    try {
      return await this.#read(request)
    } catch (error) {
      const copy = hasFailed(error, 'absent') ? await this.#remote.reader.readCopy(request) : null
      if (copy !== null) return copy
      throw this.#wrapError(error)
    }
  }

  async #read(request: ReadRequest): Promise<ReadLease> {
    const lease = await this.#partition.log.read({ ...request, maxBytes: REFERENCES_BYTES_MAX, minOneBatch: true })
    const { epochMax } = lease
    // Release the references' block first. Reads that hold one block while they wait for another can deadlock the response budget.
    const source = this.#sourceOf(copyAndRelease(lease, request))
    if (source.size === 0) return lease === SKIPPED_LEASE ? lease : EMPTY_LEASE
    const { readBlocks, clock, fetchWaitMs } = this.#parts
    const block = await readBlocks.takeBlock(source.size, request.whenFull ?? 'exceed')
    if (block === null) return SKIPPED_LEASE
    try {
      // Data that arrives after `fetchWaitMs` is too late for this request, and may be evicted from the cache before the next request.
      const endMs = clock.monotonicMs() + fetchWaitMs() / 2
      const bytes = await source.readFirst(block.subarray(0, source.size), () => clock.monotonicMs() >= endMs)
      return new BlockLease(readBlocks, block, block.subarray(0, bytes), epochMax)
    } catch (error) {
      readBlocks.giveBlock(block)
      throw error
    }
  }

  #sourceOf(batches: readonly Buffer[]): ReferencedBatches {
    const { chunks, clusterId } = this.#parts
    return new ReferencedBatches(batches, { objects: chunks, clusterId: clusterId() })
  }

  async load(reference: Buffer): Promise<Buffer> {
    try {
      return await this.#loadOriginal(reference)
    } catch (error) {
      const copy = hasFailed(error, 'absent') ? await this.#copyOf(reference) : null
      if (copy !== null) return copy
      throw this.#wrapError(error)
    }
  }

  async *resolveAll(lease: ReadLease): AsyncIterable<Buffer> {
    for (const reference of within(lease, { maxBytes: Infinity, minOneBatch: true, maxOffset: Infinity })) {
      yield await this.#loadOriginal(reference).catch((error: unknown) => {
        if (hasFailed(error, 'absent') || error instanceof CorruptLogError) return reference
        throw this.#wrapError(error)
      })
    }
  }

  async #loadOriginal(reference: Buffer): Promise<Buffer> {
    const source = this.#sourceOf([reference])
    const batch = Buffer.allocUnsafeSlow(source.size)
    await source.read(batch, 0)
    return batch
  }

  /** Returns null if the batch has not been merged into tiered storage. Like other lookups by timestamp, the read is not throttled. */
  async #copyOf(reference: Buffer): Promise<Buffer | null> {
    const offset = batchBaseOffset(reference, 0)
    const readRequest = { offset, maxBytes: 1, minOneBatch: true, maxOffset: batchLastOffset(reference, 0) + 1 }
    const lease = await this.#remote.reader.readCopy({ ...readRequest, exceedsQuota: true })
    if (lease === LATE_LEASE) throw new RemoteLogError(`Timed out reading offset ${offset} from the object store`)
    try {
      return lease === null || lease.bytes === 0 ? null : Buffer.concat(lease.parts)
    } finally {
      lease?.release()
    }
  }

  #wrapError(error: unknown): unknown {
    const isOfStore = error instanceof ObjectStoreError || error instanceof CorruptLogError
    if (!isOfStore) return error
    const { topicName, index } = this.#partition
    this.#remote.errors.log(error)
    const reason = `Cannot read the records of "${topicName}-${index}" from the object store: ${error.message}`
    return new RemoteLogError(reason, { cause: error })
  }
}

/** Like `within`, but returns copies and releases the lease. */
function copyAndRelease(lease: ReadLease, request: ReadRequest): Buffer[] {
  try {
    return within(lease, request).map((batch) => Buffer.from(batch))
  } finally {
    lease.release()
  }
}

/** Returns the leading batches of the lease that fit the request's limits. They are valid until the lease is released. */
function within({ parts }: ReadLease, { maxBytes, minOneBatch, maxOffset }: Omit<ReadRequest, 'offset'>): Buffer[] {
  const batches: Buffer[] = []
  let bytes = 0
  for (const part of parts) {
    for (let at = 0; at < part.length; ) {
      const next = nextBatchAt(part, at)
      bytes += readableBytes(part, at)
      const isFirst = batches.length === 0 && minOneBatch
      if ((bytes > maxBytes && !isFirst) || batchBaseOffset(part, at) >= maxOffset) return batches
      batches.push(part.subarray(at, next))
      at = next
    }
  }
  return batches
}
