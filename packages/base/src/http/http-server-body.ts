/**
 * Takes the bodies of requests. A client may take as long as its line needs, but not longer than at SLOWEST_RATE. What nobody reads is
 * taken, too, and dropped: otherwise the client could not send its rest, and its next request on the connection would get no answer.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { type Clock, systemClock } from '../time/clock.ts'
import { systemTimers } from '../time/node-timers.ts'
import type { Timers } from '../time/timers.ts'

export interface BodyTime {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly timers: Pick<Timers, 'after'>
}

export const REAL_TIME: BodyTime = { clock: systemClock, timers: systemTimers }

/** For a connection that begins slowly, or stands still for a moment. */
const GRACE_MS = 10_000
const SLOWEST_BYTES_PER_SECOND = 16 * 1024
/** For what comes behind the answer. */
const REST_MS_MAX = 60_000
const CHECK_MS = 2_000

/** Resolves with null if the body has more bytes. The rest is dropped then. */
export async function bodyOf(message: IncomingMessage, bytesMax: number): Promise<Buffer | null> {
  const parts: Buffer[] = []
  let size = 0
  for await (const part of message.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    size += part.length
    if (size > bytesMax) return null
    parts.push(part)
  }
  return Buffer.concat(parts)
}

export function isTooSlow(bytes: number, elapsedMs: number): boolean {
  return bytes < ((elapsedMs - GRACE_MS) / 1000) * SLOWEST_BYTES_PER_SECOND
}

/** Answers 408 to a client that sends its body too slowly, and closes the connection if the rest does not come after the answer. */
export function watchBody(message: IncomingMessage, response: ServerResponse, { clock, timers }: BodyTime): void {
  const { headers, socket } = message
  if (headers['transfer-encoding'] === undefined && Number(headers['content-length'] ?? 0) === 0) return
  const [startMs, startBytes] = [clock.monotonicMs(), socket.bytesRead]
  let answeredMs: number | null = null
  const check = (): void => {
    if (message.complete || socket.destroyed) return
    const nowMs = clock.monotonicMs()
    const isLate = isTooSlow(socket.bytesRead - startBytes, nowMs - startMs)
    if (isLate && !response.headersSent) response.writeHead(408, { connection: 'close' }).end()
    if (isLate || (answeredMs !== null && nowMs - answeredMs > REST_MS_MAX)) socket.destroySoon()
    else timers.after(CHECK_MS, check)
  }
  response.once('finish', () => {
    answeredMs = clock.monotonicMs()
    message.resume()
  })
  timers.after(CHECK_MS, check)
}
