/**
 * Tracks one broker address on one connection lane (see connections.ts): its connection, any pending connection
 * attempt, and the number of failed attempts.
 */
import { type Address, addressText } from './bootstrap.ts'
import type { BrokerConnection } from './connection.ts'
import { ConnectionClosedError } from './errors.ts'
import type { FrameMemory } from './frame-reader.ts'

/**
 * A broker that has not responded for this long, in ms, is considered unresponsive. The client then prefers other
 * brokers, and refreshes its metadata from them.
 */
export const UNRESPONSIVE_MS = 2_000

/** An endpoint has at most one connection. `failures` counts the failed connection attempts since the last success. */
export class BrokerEndpoint {
  readonly address: Address
  /** Allocates the response buffers of this connection. If undefined, each response gets a new buffer. */
  readonly frameMemory: FrameMemory | undefined
  connection: BrokerConnection | null = null
  opening: Promise<BrokerConnection> | null = null
  /** The start time and abort controller of the current connection attempt. */
  openingSinceMs = 0
  openingAbort = new AbortController()
  failures = 0
  notBeforeMs = 0
  /** Whether the connection's lane was closed on purpose. If so, no event is emitted for the disconnect. */
  isUnneeded = false

  constructor(address: Address, frameMemory?: FrameMemory) {
    this.address = address
    this.frameMemory = frameMemory
  }

  get isOpen(): boolean {
    return this.connection !== null && !this.connection.isClosed
  }

  /** Whether a request or a connection attempt has been pending for UNRESPONSIVE_MS. */
  isUnresponsive(nowMs: number): boolean {
    if (this.opening !== null) return nowMs - this.openingSinceMs >= UNRESPONSIVE_MS
    return this.isOpen && this.connection!.unresponsiveMs >= UNRESPONSIVE_MS
  }

  /**
   * Closes the connection and aborts any connection attempt. Pending requests fail, and may be retried on another
   * broker.
   */
  giveUp(reason: string): void {
    this.openingAbort.abort(new ConnectionClosedError(`Cannot connect to ${addressText(this.address)}: ${reason}`))
    this.connection?.giveUp(reason)
  }
}
