/** Reads committed records of many partitions through one fetcher. Each partition is read at its own pace. */
import { Notifier } from '@ottla/base'
import type { Client } from '@ottla/client'
import { type FetchedBatch, Fetcher, type FetchOptions, PartitionPosition } from '@ottla/client/consumer'
import { asError } from './errors.ts'

/**
 * The maximum fetch wait, in ms. A partition that needs records is delayed this long if the in-flight fetch covers only
 * idle partitions.
 */
const FETCH_WAIT_MS = 100

export interface ReaderOptions {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly offset: number
  readonly untilOffset?: number
}

export class PartitionReaders {
  /** Notified after each fetch response. */
  readonly changes: Notifier
  readonly #fetcher: Fetcher
  readonly #readers = new Map<unknown, PartitionReader>()

  constructor(client: Client, options: Pick<FetchOptions, 'onOutOfRange'> & { readonly changes?: Notifier }) {
    const { changes = new Notifier(), onOutOfRange = 'error' } = options
    this.changes = changes
    this.#fetcher = new Fetcher(client, {
      onOutOfRange,
      isolation: 'read_committed',
      fetchWaitMs: FETCH_WAIT_MS,
      reportsProgress: true,
      onPartitionError: (position, error) => {
        this.#readers.get(position)?.fail(error)
        changes.notifyAll()
      },
    })
    void this.#fetchContinuously()
  }

  open({ topicId, untilOffset = Number.POSITIVE_INFINITY, ...start }: ReaderOptions): PartitionReader {
    const position = new PartitionPosition({ ...start, untilOffset })
    position.topicId = topicId
    const reader = new PartitionReader(position, {
      fetcher: this.#fetcher,
      collect: () => this.#collect(),
      onClose: () => this.#readers.delete(position),
    })
    this.#readers.set(position, reader)
    this.#fetcher.readSideBySide(this.#readers.size)
    this.#fetcher.add([position])
    return reader
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#fetcher[Symbol.asyncDispose]()
  }

  /**
   * Runs the fetch loop. While a reader is waiting, partitions that have no buffered batches are still fetched, even if
   * batches from other partitions have filled the fetch buffer.
   */
  async #fetchContinuously(): Promise<void> {
    try {
      for (;;) {
        this.#collect()
        this.changes.notifyAll()
        await this.#fetcher.changed({})
      }
    } catch (error) {
      for (const reader of this.#readers.values()) reader.fail(asError(error))
      this.changes.notifyAll()
    }
  }

  #collect(): void {
    for (let batch = this.#fetcher.poll(); batch !== undefined; batch = this.#fetcher.poll()) {
      this.#readers.get(batch.position)!.held = batch
    }
  }
}

interface ReaderHost {
  readonly fetcher: Fetcher
  collect(): void
  onClose(): void
}

export class PartitionReader {
  readonly position: PartitionPosition
  /** The next batch. The fetcher buffers later batches until this one is released. */
  held: FetchedBatch | null = null
  readonly #host: ReaderHost
  #offset: number
  #error: Error | null = null
  #confirmedMs = Number.NEGATIVE_INFINITY
  /**
   * The pending confirmation: its time, the number of fetch responses that it requires, and the high watermark at that
   * point.
   */
  #unconfirmed: { timeMs: number; responseCount: number; endOffset?: number } = {
    timeMs: Number.NEGATIVE_INFINITY,
    responseCount: 0,
  }

  constructor(position: PartitionPosition, host: ReaderHost) {
    this.position = position
    this.#host = host
    this.#offset = position.offset
  }

  /** All committed records below this offset were returned. It also advances over markers and aborted records. */
  get nextOffset(): number {
    return this.#isDrained ? Math.min(this.position.offset, this.position.untilOffset) : this.#offset
  }

  /** Whether the reader is at the last stable offset. This cannot be determined while the leader is unreachable. */
  get isCaughtUp(): boolean {
    const { offset, lastStableOffset, failures } = this.position
    return this.#isDrained && failures === 0 && lastStableOffset >= 0 && offset >= lastStableOffset
  }

  /** Whether an open transaction blocks records beyond the last stable offset. */
  get isBlocked(): boolean {
    return this.position.lastStableOffset < this.position.highWatermark
  }

  /**
   * Returns the `nowMs` of an earlier call, once a fetch that was sent after that call has completed. Then `isCaughtUp`
   * covers all records up to that time. This takes two responses, because the first may belong to a fetch that was
   * already in flight. An open transaction hides the records from its start onwards, so the confirmation also waits
   * until the last stable offset has passed them.
   */
  confirm(nowMs: number): number {
    const { responseCount, highWatermark, lastStableOffset } = this.position
    if (responseCount < this.#unconfirmed.responseCount) return this.#confirmedMs
    this.#unconfirmed.endOffset = Math.min(this.#unconfirmed.endOffset ?? highWatermark, highWatermark)
    if (lastStableOffset >= this.#unconfirmed.endOffset) {
      this.#confirmedMs = this.#unconfirmed.timeMs
      this.#unconfirmed = { timeMs: nowMs, responseCount: responseCount + 2 }
    }
    return this.#confirmedMs
  }

  /** Returns null if no batch is buffered. Throws if the partition cannot be read. */
  next(): FetchedBatch | null {
    if (this.#error !== null) throw this.#error
    const batch = this.held
    if (batch === null) return null
    this.held = null
    this.#offset = batch.nextOffset
    this.#host.fetcher.release(batch)
    this.#host.collect()
    return batch
  }

  fail(error: Error): void {
    this.#error ??= error
  }

  close(): void {
    this.#host.fetcher.remove([this.position])
    this.#host.onClose()
  }

  /** After an error, the fetcher has dropped batches that the reader has not returned. */
  get #isDrained(): boolean {
    return this.#error === null && !this.#host.fetcher.holds(this.position)
  }
}
