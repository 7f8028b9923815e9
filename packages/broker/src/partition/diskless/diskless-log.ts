/**
 * Stores and reads the records of one diskless partition: passes batches to the shared object writer, and resolves
 * references on reads. Once the leader has merged the records into tiered storage, the shared objects may be deleted
 * while this broker still has the references. This broker then reads the merged segments instead.
 */
import { hasFailed, ObjectStoreError } from '@ottla/base/objects'
import { BATCH_OVERHEAD, batchBaseOffset, batchLastOffset, endOffsetOf, nextBatchAt } from '@ottla/protocol/records'
import {
  BlockLease,
  CorruptLogError,
  formatReference,
  noRecords,
  type ReadLease,
  type ReadRequest,
  RemoteLogError,
  readableBytes,
} from '@ottla/storage'
import { type ObjectWriter, ReferencedBatches } from '@ottla/storage/diskless'
import type { DisklessPartition, DisklessRecords, StoringBatch } from '../remote/diskless-records.ts'
import { type Downloaded, DownloadSource, selectBatches, type Wanted } from '../remote/remote-downloads.ts'
import type { RemoteLog } from '../remote/remote-log.ts'
import type { RemoteParts } from '../remote/remote-parts.ts'
import type { MergeThrottle } from './merge-throttle.ts'

/** The maximum number of bytes per read from the local log, which is enough for a few hundred object references. */
const REFERENCES_BYTES_MAX = 32 * 1024

export interface DisklessParts extends RemoteParts {
  readonly writer: ObjectWriter
  readonly throttle: MergeThrottle
}

type MergedLog = Pick<RemoteLog, 'reader' | 'errors' | 'knownSegments'>

export class DisklessLog implements DisklessRecords {
  readonly #partition: DisklessPartition
  readonly #parts: DisklessParts
  readonly #remote: MergedLog
  readonly #downloads: DownloadSource
  readonly #id: string

  /**
   * `remote` holds the records that were merged from shared objects into tiered storage. Those objects are deleted
   * later.
   */
  constructor(partition: DisklessPartition, parts: DisklessParts, { remote }: { readonly remote: MergedLog }) {
    this.#partition = partition
    this.#parts = parts
    this.#remote = remote
    this.#downloads = new DownloadSource(partition, {
      downloads: parts.downloads,
      load: (wanted) => this.#downloadOrCopy(wanted),
      hasMore: (offset) => offset < partition.highWatermark,
      quota: null,
    })
    this.#id = `${partition.topicId} ${partition.index}`
  }

  get whenWritable(): Promise<void> | null {
    return this.#parts.writer.whenWritable
  }

  admit(): number | null {
    return this.#parts.throttle.admit(this.#partition, this.#remote.knownSegments?.at(-1)?.endOffset ?? 0)
  }

  store({ bytes, onResult }: StoringBatch): boolean {
    const header = Buffer.from(bytes.subarray(0, BATCH_OVERHEAD))
    return this.#parts.writer.add({
      partition: this.#id,
      bytes,
      onResult: (outcome) => onResult(outcome instanceof Error ? outcome : formatReference(header, outcome)),
    })
  }

  read(request: ReadRequest): ReadLease | Promise<ReadLease> {
    return this.#downloads.has(request) ? this.#downloads.read(request) : this.#readCached(request)
  }

  /** Recent records are in memory, and need no download. */
  async #readCached(request: ReadRequest): Promise<ReadLease> {
    const { readBlocks, chunks } = this.#parts
    const { source, lease } = await this.#referencesAt(request)
    if (source.size === 0) return lease.kind === 'records' ? noRecords('end') : lease
    // Check the first byte, so that a read does not wait for memory only to find that it needs a download.
    if (!source.isCached(chunks)) return await this.#downloads.read(request)
    const block = await readBlocks.takeBlock(source.size, request.whenFull ?? 'exceed')
    if (block === null) return noRecords('skipped')
    const bytes = source.readCached(block.subarray(0, source.size), chunks)
    if (bytes > 0) return new BlockLease(readBlocks, block, block.subarray(0, bytes), lease.epochMax)
    readBlocks.giveBlock(block)
    return await this.#downloads.read(request)
  }

  /**
   * Returns the lease already released. It holds one small block only during the file read, so it need not wait for
   * memory.
   */
  async #referencesAt(request: ReadRequest): Promise<{ source: ReferencedBatches; lease: ReadLease }> {
    const { offset, maxOffset } = request
    const lease = await this.#partition.log.read({
      offset,
      maxOffset,
      maxBytes: REFERENCES_BYTES_MAX,
      minOneBatch: true,
    })
    try {
      return { source: this.#sourceOf(within(lease, request).map((batch) => Buffer.from(batch))), lease }
    } finally {
      lease.release()
    }
  }

  async #downloadOrCopy(wanted: Wanted): Promise<Downloaded> {
    try {
      return await this.#download(wanted)
    } catch (error) {
      const copy = hasFailed(error, 'absent') && (await this.#remote.reader.downloadCopy(wanted))
      if (copy) return copy
      throw this.#wrapError(error)
    }
  }

  async #download({ offset, bytes }: Wanted): Promise<Downloaded> {
    const { log, highWatermark: maxOffset } = this.#partition
    const { clock, fetchWaitMs } = this.#parts
    // The log may have changed while the download was queued.
    const isInLog = log.isUsable && offset >= log.logStartOffset && offset <= log.logEndOffset
    const found = isInLog ? await this.#referencesAt({ offset, maxOffset, maxBytes: bytes, minOneBatch: true }) : null
    if (found === null || found.source.size === 0) return { records: null, endOffset: offset }
    const into = Buffer.allocUnsafeSlow(found.source.size)
    // The batches may be in hundreds of objects, and the waiting fetch should get the first of them.
    const endMs = clock.monotonicMs() + fetchWaitMs() / 2
    const records = into.subarray(0, await found.source.readFirst(into, () => clock.monotonicMs() >= endMs))
    return { records, endOffset: endOffsetOf(records) }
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

  /**
   * Returns null if the batch has not been merged into tiered storage. Like other lookups by timestamp, the read is not
   * throttled.
   */
  async #copyOf(reference: Buffer): Promise<Buffer | null> {
    const offset = batchBaseOffset(reference, 0)
    const copy = await this.#remote.reader.downloadCopy({ offset, bytes: 1, needsAborted: false })
    const request = { offset, maxBytes: 1, minOneBatch: true, maxOffset: batchLastOffset(reference, 0) + 1 }
    return copy?.records ? selectBatches(copy.records, request) : null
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

/**
 * Returns the leading batches of the lease that fit the request's limits. They are valid until the lease is released.
 */
function within({ parts }: ReadLease, { maxBytes, minOneBatch, maxOffset }: Omit<ReadRequest, 'offset'>): Buffer[] {
  const batches: Buffer[] = []
  let bytes = 0
  for (const part of parts) {
    for (let at = 0; at < part.length;) {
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
