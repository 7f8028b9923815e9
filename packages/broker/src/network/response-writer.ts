/**
 * Writes the responses of one connection to its socket, in order. A small response is written at once. A large one, and
 * one that contains a range of a file, is sent in pieces when the scheduler has time, and only while the socket accepts
 * bytes.
 *
 * A piece of a range is sent in one of three ways, and none of them waits for the disk on the event loop:
 * - from the page cache with sendfile;
 * - copied from the page cache into a slice, just before it is written, if the connection needs the bytes (TLS). Node
 *   cannot wait until a socket is writable, so a small slice also follows a sendfile that has filled the socket: its
 *   write waits, or reports the error;
 * - read into a slice in the thread pool, if its pages were evicted since the range was lent.
 *
 * A response states its size before its ranges are read. So if a range is revoked or unreadable, the connection is
 * closed. The client discards the incomplete response, and fetches again.
 */
import { DiskError } from '@ottla/base/disk'
import type { Connection as Socket } from '@ottla/base/network'
import type { WithProbes } from '@ottla/base/probes'
import { type FileRange, type FileSpan, isFileRange, type MessagePart } from '@ottla/base/sending'
import type { Clock, Scheduler, WorkClass } from '@ottla/base/time'
import { CorruptLogError } from '@ottla/storage'
import { type RangeSending, SLICE_BYTES_MIN } from './range-sending.ts'

/** A response without ranges is written at once up to this size. */
export const DIRECT_BYTES_MAX = 256 * 1024
/**
 * How long pages that were found in the page cache are assumed to stay there. No check can rule out an eviction, so one
 * for each piece would gain little.
 */
export const CACHED_MS_MAX = 10
/**
 * The most that one system call sends, which takes a few tenths of a millisecond. A stalled TLS connection keeps its
 * last piece, and as much again in encrypted form.
 */
export const PIECE_BYTES_MAX = { plain: 1024 * 1024, encrypted: 256 * 1024 } as const

export interface ResponseWriterOptions extends WithProbes {
  readonly socket: Socket
  readonly sends: RangeSending
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly isEncrypted: boolean
  /** Whether the peer is known by now to be a broker. Default: false. */
  readonly isOfBroker?: () => boolean
  /** Called when the writer has closed the connection because the records of a response are no longer available. */
  readonly aborted: (reason: string) => void
}

export class ResponseWriter {
  readonly #socket: Socket
  readonly #sends: RangeSending
  readonly #aborted: (reason: string) => void
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly #pieceBytesMax: number
  readonly #isOfBroker: () => boolean
  /** The parts that are not sent yet. The `written` callback of a response follows its parts. */
  #queue: (MessagePart | (() => void))[] = []
  /** How many bytes of the first part have been sent. */
  #sentOfFirst = 0
  #queuedBytes = 0
  /** The callbacks of responses that have left the queue. They are called when no write or read uses their parts. */
  #finished: (() => void)[] = []
  /** The number of writes and reads in flight. */
  #inFlight = 0
  #isReading = false
  #isSocketFull = false
  #isScheduled = false
  #isEnding = false
  #isClosed = false
  /** The bytes that the kernel has accepted from the `FileSender`, which the socket does not count. */
  #bypassedBytes = 0

  constructor(options: ResponseWriterOptions) {
    const { socket, sends, clock, scheduler, probes, isEncrypted, isOfBroker = () => false, aborted } = options
    this.#isOfBroker = isOfBroker
    this.#socket = socket
    this.#sends = sends
    this.#aborted = aborted
    this.#clock = clock
    this.#scheduler = scheduler
    this.#pieceBytesMax = probes?.knob('limit.piece-bytes') ?? PIECE_BYTES_MAX[isEncrypted ? 'encrypted' : 'plain']
  }

  /** See `Connection`. */
  get bufferedBytes(): number {
    return this.#queuedBytes + this.#socket.bufferedBytes
  }

  get takenBytes(): number {
    return this.#bypassedBytes + this.#socket.takenBytes
  }

  /** Like `Connection.write`. `bytes` is the size of all parts. */
  write(parts: readonly MessagePart[], bytes: number, written?: () => void): void {
    const isSmall = bytes <= Math.min(DIRECT_BYTES_MAX, this.#pieceBytesMax)
    const isDirect = isSmall && this.#queue.length === 0 && !this.#isClosed
    if (isDirect && areBuffers(parts)) return this.#socket.write(parts, written)
    for (const part of parts) this.#queue.push(part)
    if (written !== undefined) this.#queue.push(written)
    this.#queuedBytes += bytes
    if (this.#isClosed) return this.close()
    for (const range of parts.filter(isFileRange)) {
      range.onRevoked = () => this.#abort(range.revocation!)
      if (range.revocation !== null) return range.onRevoked()
    }
    this.#proceed()
  }

  /** Closes the socket after all responses have been sent. */
  end(): void {
    this.#isEnding = true
    this.#proceed()
  }

  /** Called when the socket has closed. Drops what was not sent. */
  close(): void {
    this.#isClosed = true
    this.#queue = this.#queue.filter((entry) => typeof entry === 'function')
    this.#queuedBytes = 0
    this.#proceed()
  }

  #abort(reason: string): void {
    if (this.#isClosed) return
    this.#socket.destroy()
    this.#aborted(reason)
    this.close()
  }

  /** Followers must keep up beside any number of producers and consumers, so their responses are no bulk work. */
  get #workClass(): WorkClass {
    return this.#isOfBroker() ? 'replication' : 'responses'
  }

  readonly #send = (): void => {
    while (this.#canSend()) {
      const first = this.#queue[0] as MessagePart
      if (isFileRange(first)) this.#sendRange(first)
      else if (!this.#sendHead()) this.#sendBuffers()
      if (!this.#scheduler.hasTime(this.#workClass)) break
    }
    this.#isScheduled = false
    this.#proceed()
  }

  /**
   * If the socket has buffered bytes, a write of this class must be in flight before it waits, because only that
   * reports progress.
   */
  #canSend(): boolean {
    while (typeof this.#queue[0] === 'function') this.#finished.push(this.#queue.shift() as () => void)
    return this.#queue.length > 0 && !this.#isReading && (this.#inFlight === 0 || this.#socket.bufferedBytes === 0)
  }

  #proceed(): void {
    if (this.#canSend() && !this.#isScheduled) {
      this.#isScheduled = true
      this.#scheduler.add(this.#workClass, this.#send)
    }
    if (this.#isEnding && this.#queue.length === 0 && !this.#isClosed) this.#socket.end()
    if (this.#inFlight === 0) for (const written of this.#finished.splice(0)) written()
  }

  readonly #settled = (): void => {
    this.#inFlight--
    this.#proceed()
  }

  /** Writes the buffers at the head of the queue with one call. */
  #sendBuffers(): void {
    const bytesMax = this.#pieceBytesMax
    const pieces: Buffer[] = []
    let bytes = 0
    for (let part = this.#queue[0]; ArrayBuffer.isView(part) && bytes < bytesMax; part = this.#queue[0]) {
      const piece = part.subarray(this.#sentOfFirst, this.#sentOfFirst + bytesMax - bytes)
      pieces.push(piece)
      bytes += piece.length
      this.#advance(part, piece.length)
    }
    this.#inFlight++
    this.#socket.write(pieces, this.#settled)
  }

  /** Returns whether the first buffer is the small head of a range, and the kernel has accepted some of it. */
  #sendHead(): boolean {
    const [head, next] = [this.#queue[0] as Buffer, this.#queue[1]]
    if (typeof next !== 'object' || !isFileRange(next) || head.length > SLICE_BYTES_MIN) return false
    const taken = this.#sends.files!.sendHead(this.#socket, head.subarray(this.#sentOfFirst)) ?? 0
    this.#bypassedBytes += taken
    this.#advance(head, taken)
    return taken > 0
  }

  #sendRange(range: FileRange): void {
    const files = this.#sends.files!
    const position = range.position + this.#sentOfFirst
    const bytesMax = this.#isSocketFull ? SLICE_BYTES_MIN : this.#pieceBytesMax
    const span = { position, length: Math.min(range.length - this.#sentOfFirst, bytesMax) }
    const isCached = this.#isCached(range, position)
    const taken = isCached && !this.#isSocketFull ? files.send(this.#socket, range, span) : null
    this.#isSocketFull = taken !== null && taken < span.length
    if (!isCached) return this.#sendEvicted(range, span)
    if (taken === null) return this.#sendCopy(range, span)
    this.#bypassedBytes += taken
    this.#sends.rangeBytes.sendfile.add(taken)
    this.#advance(range, taken)
  }

  #isCached(range: FileRange, position: number): boolean {
    const { files } = this.#sends
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - range.cachedMs <= CACHED_MS_MAX) return true
    if (!files!.isStillCached(range.file, { position, length: range.length - this.#sentOfFirst })) return false
    range.cachedMs = nowMs
    return true
  }

  #sendCopy(range: FileRange, span: FileSpan): void {
    const { slice, piece } = this.#takeSlice(span)
    // If the read fails or is short, the lender reads again, and explains the failure.
    if (readOrNull(range, piece, span.position) !== piece.length) {
      this.#sends.slices.give(slice)
      return this.#sendEvicted(range, span)
    }
    this.#sends.rangeBytes.copy.add(piece.length)
    this.#inFlight++
    this.#writeSlice(range, { slice, piece })
  }

  #sendEvicted(range: FileRange, span: FileSpan): void {
    const { slice, piece } = this.#takeSlice(span)
    this.#isReading = true
    this.#inFlight++
    const ended = (error: Error | null): void => {
      this.#isReading = false
      // A revocation has closed the writer, so the errors of a truncated file are not reported.
      if (error !== null && !this.#isClosed) {
        range.failed(error)
        this.#abort('they cannot be read')
      }
      if (this.#isClosed) return this.#releaseSlice(slice)
      this.#sends.rangeBytes.disk.add(piece.length)
      this.#writeSlice(range, { slice, piece })
    }
    range.readEvicted(piece, span.position).then(
      () => ended(null),
      (error: unknown) => {
        if (!(error instanceof DiskError || error instanceof CorruptLogError)) throw error
        ended(error)
      },
    )
  }

  #takeSlice({ length }: FileSpan): Slice {
    const slice = this.#sends.slices.take(length)
    return { slice, piece: slice.subarray(0, length) }
  }

  #writeSlice(range: FileRange, { slice, piece }: Slice): void {
    this.#advance(range, piece.length)
    this.#socket.write([piece], () => this.#releaseSlice(slice))
  }

  #releaseSlice(slice: Buffer): void {
    this.#sends.slices.give(slice)
    this.#settled()
  }

  #advance(first: MessagePart, bytes: number): void {
    this.#queuedBytes -= bytes
    this.#sentOfFirst += bytes
    if (this.#sentOfFirst < first.length) return
    this.#sentOfFirst = 0
    this.#queue.shift()
  }
}

interface Slice {
  readonly slice: Buffer
  /** The part of the slice that is used. */
  readonly piece: Buffer
}

function areBuffers(parts: readonly MessagePart[]): parts is readonly Buffer[] {
  return !parts.some(isFileRange)
}

function readOrNull({ file }: FileRange, into: Buffer, position: number): number | null {
  try {
    return file.readSync(into, position)
  } catch (error) {
    if (error instanceof DiskError) return null
    throw error
  }
}
