/**
 * One end of a connection of the MemoryNetwork. Owns the bytes that this end has written and the peer has not read.
 * Like a kernel it has two queues: writes that wait for buffer space, and bytes in flight. At most IN_FLIGHT_BYTES_MAX
 * are in flight while the peer is paused.
 */
import { assert } from '../assert.ts'
import type { Random } from '../random.ts'
import type { Timers } from '../time/timers.ts'
import { type Connection, type ConnectionHandlers, NetworkError } from './network.ts'

const IN_FLIGHT_BYTES_MAX = 256 * 1024
const READ_BYTES_MAX = 64 * 1024
/**
 * On average, one in this many reads is a short read. The other reads return all available bytes, as is usual with TCP.
 */
const PARTIAL_READ_ONE_IN = 4
/**
 * The value that overwrites the read buffer after `onData` returns, so that a handler that retains the buffer fails in
 * tests.
 */
const STALE_BYTE = 0xdd

export interface ConnectionPair {
  readonly timers: Timers
  readonly random: Random | null
  readonly isPartitioned: (fromHost: string, toHost: string) => boolean
  /** The fixed latency from one host to the other. */
  readonly distanceMs: (fromHost: string, toHost: string) => number
  /** The additional delay for bytes sent at the current time. */
  readonly delayMs: (fromHost: string, toHost: string) => number
  readonly closed: (connection: MemoryConnection) => void
}

/**
 * A batch of writes in transit. It is delivered once its network delay has elapsed and all earlier writes have been
 * delivered.
 */
interface InTransitBatch {
  /** The index of the last write in this batch, counted from the start of the connection. */
  writes: number
  /** Whether this batch has an extra delay, so that later writes need a separate `InTransitBatch`. */
  readonly isLong: boolean
  isOver: boolean
}

interface Write {
  readonly parts: readonly Uint8Array[]
  /** The bytes of this write that have not been sent yet. Null until the first byte is sent. */
  rest: Buffer | null
  readonly written: (() => void) | undefined
}

export class MemoryConnection implements Connection {
  readonly localHost: string
  readonly remoteAddress: string
  readonly remotePort: number
  handlers: ConnectionHandlers = UNOWNED
  readonly #pair: ConnectionPair
  readonly #distanceMs: number
  #peer!: MemoryConnection
  readonly #writes: Write[] = []
  #bufferedBytes = 0
  #writtenBytes = 0
  /** Bytes that have been sent but not yet read by the peer. */
  readonly #inFlight: Buffer[] = []
  #inFlightBytes = 0
  /** The total number of writes, and the number of writes whose network delay has elapsed. */
  #writesMade = 0
  #writesDue = 0
  readonly #inTransit: InTransitBatch[] = []
  #isPaused = false
  /** Whether this end has stopped sending. The peer sees EOF after the last byte. */
  #isEnded = false
  /** Whether this end has stopped sending and the peer has read everything. */
  #isFinished = false
  #isClosed = false
  /** Whether this end was reset: its bytes in flight are lost, and the peer sees a reset. */
  #hasReset = false
  constructor(pair: ConnectionPair, names: { localHost: string; remoteHost: string; remotePort: number }) {
    this.#pair = pair
    this.localHost = names.localHost
    this.remoteAddress = names.remoteHost
    this.remotePort = names.remotePort
    this.#distanceMs = pair.distanceMs(this.localHost, this.remoteAddress)
  }

  join(peer: MemoryConnection): void {
    this.#peer = peer
    peer.#peer = this
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  get takenBytes(): number {
    return this.#writtenBytes - this.#bufferedBytes
  }

  write(parts: readonly Uint8Array[], written?: () => void): void {
    assert(parts.length > 0, 'A write requires at least one buffer')
    if (this.#isEnded || this.#isClosed) {
      if (written !== undefined) this.#pair.timers.endOfTurn(written)
      return
    }
    const bytes = parts.reduce((sum, part) => sum + part.length, 0)
    this.#writes.push({ parts, rest: null, written })
    this.#writesMade++
    this.#bufferedBytes += bytes
    this.#writtenBytes += bytes
    this.schedule()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#peer.schedule()
  }

  end(): void {
    this.#isEnded = true
    // From now on, read and discard the peer's bytes, so that this end notices when the peer closes.
    if (!this.handlers.readsAfterEnd?.()) this.resume()
    this.schedule()
  }

  /** Closes this end. Bytes in flight still arrive, but writes that are waiting for buffer space are lost. */
  destroy(): void {
    if (this.#isClosed) return
    if (this.#inTransit.some(({ isLong }) => isLong)) this.#sendWhatFits()
    this.#isEnded = true
    this.#close(null)
    this.schedule()
  }

  /** Fails the connection with a timeout on this end only. Bytes that this end has written still arrive. */
  giveUp(): void {
    if (this.#isClosed) return
    this.#sendWhatFits()
    this.#isEnded = true
    this.#close(new NetworkError(`Connection to ${this.remoteAddress} timed out`, 'ETIMEDOUT'))
    this.schedule()
  }

  /** Simulates a process crash at this end: none of its callbacks is called again, and the peer sees a reset. */
  crash(): void {
    this.handlers = NOOP_HANDLERS
    this.#writes.length = 0
    this.reset()
  }

  reset(): void {
    if (this.#isClosed) return
    this.#hasReset = true
    this.#close(null)
    this.#peer.schedule()
  }

  /** Simulates a network fault in which both ends see a reset and bytes in flight are lost. */
  resetBoth(): void {
    for (const end of [this, this.#peer]) {
      end.#inFlight.length = 0
      end.#inFlightBytes = 0
      end.#close(new NetworkError(`Connection to ${end.remoteAddress} was reset`, 'ECONNRESET'))
    }
  }

  /**
   * Schedules delivery in both directions, even if one end has since closed. Called after a network partition heals.
   */
  scheduleBoth(): void {
    this.schedule()
    this.#peer.schedule()
  }

  /** Delivers bytes to the peer in order, at the end of the event loop iteration or after the network delay. */
  schedule(): void {
    const last = this.#inTransit.at(-1)
    if (last !== undefined && (!last.isLong || last.writes === this.#writesMade)) {
      last.writes = this.#writesMade
      return
    }
    const { timers, delayMs } = this.#pair
    const latencyMs = this.#distanceMs + delayMs(this.localHost, this.remoteAddress)
    const journey: InTransitBatch = { writes: this.#writesMade, isLong: latencyMs > 0, isOver: false }
    this.#inTransit.push(journey)
    const arrive = (): void => {
      journey.isOver = true
      this.#run()
    }
    if (latencyMs > 0) timers.after(latencyMs, arrive)
    else timers.endOfTurn(arrive)
  }

  #run(): void {
    while (this.#inTransit[0]?.isOver) this.#writesDue = this.#inTransit.shift()!.writes
    if (this.#hasReset) return
    if (this.#peer.#hasReset) {
      // The reset comes from the peer, so it cannot arrive while traffic from the peer is blocked by a network
      // partition.
      if (this.#pair.isPartitioned(this.remoteAddress, this.localHost)) return
      this.#close(new NetworkError(`Connection to ${this.remoteAddress} was reset`, 'ECONNRESET'))
      return
    }
    if (this.#pair.isPartitioned(this.localHost, this.remoteAddress)) return
    this.#sendWhatFits(this.#writesMade - this.#writesDue)
    this.#deliver()
    if (this.#writes.length > 0 && this.#inFlightBytes < IN_FLIGHT_BYTES_MAX) this.schedule()
    // A paused peer does not detect the close until it resumes reading.
    const isNoticed = this.#peer.#isClosed || !this.#peer.#isPaused
    if (this.#isEnded && isNoticed && this.#writes.length === 0 && this.#inFlight.length === 0) this.#finish()
  }

  /** Sends all writes except the newest `underWay` writes, whose network delay has not elapsed. */
  #sendWhatFits(underWay = 0): void {
    while (this.#writes.length > underWay) {
      const write = this.#writes[0]!
      const content = write.rest ?? Buffer.concat(write.parts)
      const freeBytes = IN_FLIGHT_BYTES_MAX - this.#inFlightBytes
      const taken = content.subarray(0, freeBytes)
      if (taken.length > 0) this.#inFlight.push(taken)
      this.#inFlightBytes += taken.length
      this.#bufferedBytes -= taken.length
      write.rest = content.subarray(freeBytes)
      if (write.rest.length > 0) return
      this.#writes.shift()
      write.written?.()
    }
  }

  #deliver(): void {
    const peer = this.#peer
    while (this.#inFlight.length > 0 && (peer.#isClosed || !peer.#isPaused)) {
      const isReading = !peer.#isClosed && (!peer.#isEnded || peer.handlers.readsAfterEnd?.() === true)
      const readBuffer = (isReading && peer.handlers.readInto?.()) || null
      const piece = this.#takePiece(this.#inFlight[0]!, readBuffer?.length ?? READ_BYTES_MAX)
      this.#inFlightBytes -= piece.length
      if (!isReading) continue
      if (readBuffer !== null) {
        piece.copy(readBuffer)
        peer.handlers.onData(readBuffer.subarray(0, piece.length))
        continue
      }
      // Deliver a copy, because the buffer is overwritten after the call and the original may be part of a larger
      // buffer.
      const view = Buffer.from(piece)
      peer.handlers.onData(view)
      view.fill(STALE_BYTE)
    }
  }

  #takePiece(first: Buffer, capacityBytes: number): Buffer {
    const bytesMax = Math.min(first.length, READ_BYTES_MAX, capacityBytes)
    const { random } = this.#pair
    const bytes = random === null || random.below(PARTIAL_READ_ONE_IN) > 0 ? bytesMax : 1 + random.below(bytesMax)
    if (bytes === first.length) this.#inFlight.shift()
    else this.#inFlight[0] = first.subarray(bytes)
    return first.subarray(0, bytes)
  }

  /** Called when the peer has read everything. The peer then finishes its own writes, and both ends close. */
  #finish(): void {
    const peer = this.#peer
    this.#isFinished = true
    if (peer.#isFinished) {
      this.#close(null)
      peer.#close(null)
      return
    }
    peer.#isEnded = true
    peer.schedule()
  }

  #close(error: Error | null): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#pair.closed(this)
    const dropped = this.#writes.splice(0)
    this.#bufferedBytes = 0
    this.#pair.timers.endOfTurn(() => {
      for (const { written } of dropped) written?.()
      assert(this.handlers !== UNOWNED, `The connection to ${this.remoteAddress} has no handlers`)
      this.handlers.onClose(error)
    })
  }
}

const UNOWNED: ConnectionHandlers = {
  onData: () => assert(false, 'Received data before the connection handlers were set'),
  onClose: () => {},
}

const NOOP_HANDLERS: ConnectionHandlers = { onData: () => {}, onClose: () => {} }
