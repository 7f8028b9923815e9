/**
 * Begins the TLS handshakes of accepted connections, a few in each turn of the event loop. The server's part takes some milliseconds, and all
 * clients of a broker may come back at the same moment.
 *
 * A connection takes its turn when the whole first message of the client is there. Otherwise many clients could open connections, and then
 * send the rest at once.
 */

import type { Socket } from 'node:net'
import { realTime } from '../../time/clock.ts'
import { systemTimers } from '../../time/node-timers.ts'
import { PerTurnQueue } from '../../time/per-turn-queue.ts'
import { readHello } from './client-hello.ts'

export const HANDSHAKES_PER_TURN_MAX = 4

export interface AwaitedHandshake {
  readonly begin: () => void
  /** The client has left before, or has sent nothing in time. The socket is closed. */
  readonly failed: (error: Error) => void
}

export class HandshakeQueue {
  readonly #silenceMsMax: number
  readonly #turns = new PerTurnQueue({ perTurnMax: HANDSHAKES_PER_TURN_MAX, timers: systemTimers })

  constructor(options: { readonly silenceMsMax: number }) {
    this.#silenceMsMax = options.silenceMsMax
  }

  /** `socket` is paused, and nothing was read from it. */
  add(socket: Socket, { begin, failed }: AwaitedHandshake): void {
    // A client may reset the connection. Then it closes, too.
    socket.on('error', () => {})
    let code = 'ECONNRESET'
    const silence = realTime.setTimeout(() => {
      code = 'ERR_TLS_HANDSHAKE_TIMEOUT'
      socket.destroy()
    }, this.#silenceMsMax)
    const left = (): void => {
      realTime.clearTimeout(silence)
      failed(Object.assign(new Error('The client has not begun the handshake'), { code }))
    }
    socket.once('close', left)
    readHello(socket, (hello) => {
      realTime.clearTimeout(silence)
      this.#turns.add(() => {
        // It can end while it waits.
        if (socket.destroyed || socket.readableEnded) return void socket.destroy()
        socket.off('close', left)
        socket.unshift(hello)
        begin()
      })
    })
  }
}
