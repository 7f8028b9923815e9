/**
 * Admits the new connections of one listener in arrival order, within the connection rate limits. Queued connections
 * are not read, so their clients see only higher latency.
 */
import type { Connection as Socket } from '@ottla/base/network'
import type { Timer, Timers } from '@ottla/base/time'

/**
 * Maximum number of connections whose closing is delayed to slow down reconnects. Further connections are closed
 * immediately.
 */
const CLOSED_LATER_MAX = 1000

export interface AcceptQueueOptions {
  readonly timers: Timers
  /** Returns the maximum number of connections that may wait behind the head of the queue. */
  readonly waitingMax: () => number
  /** Records a new connection and returns its throttle time. */
  readonly waitMs: () => number
  /** Called when a connection is admitted. It must install the connection's handlers. */
  readonly enter: (socket: Socket) => void
  /** Called when the queue is full. */
  readonly refuse: (socket: Socket) => void
}

export class AcceptQueue implements Disposable {
  readonly #options: AcceptQueueOptions
  readonly #waiting: WaitingSocket[] = []
  /** The timer that runs while the connection at the head of `#waiting` is throttled. */
  #delay: Timer | null = null
  readonly #closedLater = new Map<Socket, Timer>()

  constructor(options: AcceptQueueOptions) {
    this.#options = options
  }

  arrive(socket: Socket): void {
    const { waitMs, enter, refuse, waitingMax } = this.#options
    if (this.#delay !== null) {
      if (this.#waiting.length > waitingMax()) return refuse(socket)
      this.#waiting.push(new WaitingSocket(socket))
      return
    }
    const ms = waitMs()
    if (ms === 0) return enter(socket)
    this.#waiting.push(new WaitingSocket(socket))
    this.#admitAfter(ms)
  }

  closeAfter(socket: Socket, ms: number): void {
    const close = (): void => {
      this.#closedLater.delete(socket)
      socket.destroy()
    }
    socket.pause()
    socket.handlers = { onData: () => {}, onClose: () => this.#forget(socket) }
    if (this.#closedLater.size >= CLOSED_LATER_MAX) return close()
    this.#closedLater.set(socket, this.#options.timers.after(ms, close))
  }

  #admitAfter(ms: number): void {
    this.#delay = this.#options.timers.after(ms, () => {
      this.#delay = null
      this.#admit(this.#waiting.shift()!)
      while (this.#waiting.length > 0) {
        const nextMs = this.#options.waitMs()
        if (nextMs > 0) return this.#admitAfter(nextMs)
        this.#admit(this.#waiting.shift()!)
      }
    })
  }

  #admit({ socket, isClosed }: WaitingSocket): void {
    if (isClosed) return
    this.#options.enter(socket)
    if (!this.#closedLater.has(socket)) socket.resume()
  }

  #forget(socket: Socket): void {
    this.#closedLater.get(socket)?.cancel()
    this.#closedLater.delete(socket)
  }

  /** Closes all queued connections. */
  [Symbol.dispose](): void {
    this.#delay?.cancel()
    for (const { socket } of this.#waiting.splice(0)) socket.destroy()
    for (const socket of [...this.#closedLater.keys()]) {
      this.#forget(socket)
      socket.destroy()
    }
  }
}

/** A queued connection that is not being read yet. On a TLS listener, its handshake is delayed too. */
class WaitingSocket {
  readonly socket: Socket
  isClosed = false

  constructor(socket: Socket) {
    this.socket = socket
    socket.pause()
    socket.handlers = {
      onData: () => {},
      onClose: () => {
        this.isClosed = true
      },
    }
  }
}
