/**
 * Lets the new connections of one listener in, one after the other and no faster than the limits allow. Those that wait are not
 * read, so their clients notice only that the answer takes longer.
 */
import type { Connection as Socket } from '@ottla/base/network'
import type { Timer, Timers } from '@ottla/base/time'

/** Connections that are closed later, so that their clients do not come back at once. Further ones are closed at once. */
const CLOSED_LATER_MAX = 1000

export interface EntranceOptions {
  readonly timers: Timers
  /** How many connections may wait behind the one whose turn it is. */
  readonly waitingMax: () => number
  /** Counts a connection, and returns how long it must wait. */
  readonly waitMs: () => number
  /** Must set the handlers of the connection. */
  readonly enter: (socket: Socket) => void
  /** Too many connections wait. */
  readonly refuse: (socket: Socket) => void
}

export class Entrance implements Disposable {
  readonly #options: EntranceOptions
  readonly #waiting: WaitingSocket[] = []
  /** Runs while the first of `#waiting` has its turn. */
  #turn: Timer | null = null
  readonly #closedLater = new Map<Socket, Timer>()

  constructor(options: EntranceOptions) {
    this.#options = options
  }

  arrive(socket: Socket): void {
    const { waitMs, enter, refuse, waitingMax } = this.#options
    if (this.#turn !== null) {
      if (this.#waiting.length > waitingMax()) return refuse(socket)
      this.#waiting.push(new WaitingSocket(socket))
      return
    }
    const ms = waitMs()
    if (ms === 0) return enter(socket)
    this.#waiting.push(new WaitingSocket(socket))
    this.#letInAfter(ms)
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

  #letInAfter(ms: number): void {
    this.#turn = this.#options.timers.after(ms, () => {
      this.#turn = null
      this.#letIn(this.#waiting.shift()!)
      while (this.#waiting.length > 0) {
        const nextMs = this.#options.waitMs()
        if (nextMs > 0) return this.#letInAfter(nextMs)
        this.#letIn(this.#waiting.shift()!)
      }
    })
  }

  #letIn({ socket, isClosed }: WaitingSocket): void {
    if (isClosed) return
    this.#options.enter(socket)
    if (!this.#closedLater.has(socket)) socket.resume()
  }

  #forget(socket: Socket): void {
    this.#closedLater.get(socket)?.cancel()
    this.#closedLater.delete(socket)
  }

  /** Closes all connections that wait. */
  [Symbol.dispose](): void {
    this.#turn?.cancel()
    for (const { socket } of this.#waiting.splice(0)) socket.destroy()
    for (const socket of [...this.#closedLater.keys()]) {
      this.#forget(socket)
      socket.destroy()
    }
  }
}

/** A connection that nobody reads yet. With TLS even the handshake waits. */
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
