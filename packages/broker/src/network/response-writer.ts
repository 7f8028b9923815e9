/**
 * Writes the responses of one connection to its socket, in order. A small response is written at once. A large one, and
 * one that contains a range of a file, is sent in pieces when the scheduler has time, and only while the socket accepts
 * bytes.
 *
 * Each piece of a range is read into a slice, which checks its batches, and is then sent at once:
 * - with sendfile, which spares the copy to the socket;
 * - from the slice, if the connection needs the bytes (TLS). So is the rest of a piece that has filled the socket,
 *   because the check holds only for this moment, and only a write waits until the socket is writable;
 * - from the slice too, if the thread pool had to read it, so that the event loop does not wait for the disk.
 *
 * A response states its size before its ranges are read. So if a range is revoked, unreadable or corrupt, the
 * connection is closed. The client discards the incomplete response, and fetches again.
 */
import { DiskError } from '@ottla/base/disk'
import type { Connection as Socket } from '@ottla/base/network'
import type { WithProbes } from '@ottla/base/probes'
import { type FileRange, isFileRange, type MessagePart } from '@ottla/base/sending'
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
 * The most that one system call sends, which takes a few tenths of a millisecond, unless one batch of a range is
 * larger. A stalled TLS connection keeps its last piece, and as much again in encrypted form.
 */
export const PIECE_BYTES_MAX = { plain: 1024 * 1024, encrypted: 256 * 1024 } as const
/** A piece of a range is no larger unless one batch is, because a stalled connection keeps its slice. */
export const RANGE_PIECE_BYTES = 256 * 1024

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
    const position = range.position + this.#sentOfFirst
    const { slice, into } = this.#takeSlice(range)
    const length = this.#isCached(range, position) ? range.readCached(into) : null
    if (length === null) return this.#sendFromDisk(range, { slice, into })
    const taken = this.#sends.files!.send(this.#socket, range, { position, length }) ?? 0
    this.#bypassedBytes += taken
    this.#sends.rangeBytes.sendfile.add(taken)
    this.#sends.rangeBytes.copy.add(length - taken)
    this.#advance(range, length)
    if (taken === length) return this.#sends.slices.give(slice)
    this.#inFlight++
    this.#socket.write([into.subarray(taken, length)], () => this.#releaseSlice(slice))
  }

  #isCached(range: FileRange, position: number): boolean {
    const { files } = this.#sends
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - range.cachedMs <= CACHED_MS_MAX) return true
    if (!files!.isStillCached(range.file, { position, length: range.length - this.#sentOfFirst })) return false
    range.cachedMs = nowMs
    return true
  }

  #sendFromDisk(range: FileRange, { slice, into }: Slice): void {
    this.#isReading = true
    this.#inFlight++
    const ended = (length: number | null): void => {
      this.#isReading = false
      if (length === null) this.#abort('they cannot be read')
      if (length === null || this.#isClosed) return this.#releaseSlice(slice)
      this.#sends.rangeBytes.disk.add(length)
      this.#advance(range, length)
      this.#socket.write([into.subarray(0, length)], () => this.#releaseSlice(slice))
    }
    range.read(into).then(ended, (error: unknown) => {
      if (!(error instanceof DiskError || error instanceof CorruptLogError)) throw error
      ended(null)
    })
  }

  /** The piece is a multiple of the largest batch, so that batches of one size are not cut, and read twice. */
  #takeSlice({ length, batchBytesMax }: FileRange): Slice {
    const count = Math.max(1, Math.floor(Math.min(this.#pieceBytesMax, RANGE_PIECE_BYTES) / batchBytesMax))
    const bytes = Math.min(length - this.#sentOfFirst, count * batchBytesMax)
    const slice = this.#sends.slices.take(bytes)
    return { slice, into: slice.subarray(0, bytes) }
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
  readonly into: Buffer
}

function areBuffers(parts: readonly MessagePart[]): parts is readonly Buffer[] {
  return !parts.some(isFileRange)
}
