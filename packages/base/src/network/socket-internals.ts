/**
 * The only file that uses internals of Node's sockets. Each function has a fallback for a runtime that lacks them.
 * tests/compat/package/node-versions.test.ts checks that every supported Node version has them.
 */
import type { Socket } from 'node:net'
import { Readable } from 'node:stream'
import type { TLSSocket } from 'node:tls'

interface Internals {
  [key: symbol]: unknown
  _handle: {
    useUserBuffer?: unknown
    verifyError?: () => Error | null
    fd?: unknown
    bytesWritten?: unknown
    writeQueueSize?: unknown
  } | null
}

export interface ReusedReads {
  /** Returns the buffer for the next read. Called once at the start, and after each read. */
  readonly nextBuffer: () => Buffer
  /**
   * Called when `length` bytes have been read into the start of `buffer`. Returns whether the socket continues to read.
   */
  readonly onRead: (length: number, buffer: Buffer) => boolean
}

/** Returns the socket's file descriptor, or null if Node does not expose it. */
export function descriptorOf(socket: Socket): number | null {
  const number = (socket as unknown as Internals)._handle?.fd
  return typeof number === 'number' && number >= 0 ? number : null
}

/** Returns the accepted TCP socket that underlies a TLS socket, or the socket itself if there is none. */
export function carrierOf(socket: Socket): Socket {
  return (socket as unknown as { readonly _parent?: Socket | null })._parent ?? socket
}

/**
 * Returns the number of bytes that the kernel has accepted from the socket. If Node does not expose partial writes,
 * only complete writes are counted.
 */
export function takenBytesOf(socket: Socket): number {
  const { bytesWritten, writeQueueSize } = (socket as unknown as Internals)._handle ?? {}
  if (typeof bytesWritten === 'number' && typeof writeQueueSize === 'number') return bytesWritten - writeQueueSize
  return socket.bytesWritten - socket.writableLength
}

/** Bun and Deno implement `node:tls` themselves. */
export const CAN_OVERRIDE_VERIFICATION = !('bun' in process.versions || 'deno' in process.versions)

/**
 * Lets `admits` overrule OpenSSL's rejection of the peer's certificate, for which Node has no option. Call it on a TLS
 * socket's `secure` event, before Node's own listener. If the runtime lacks the hook, the rejection stands.
 */
export function overrideVerification(socket: Socket, admits: () => boolean): void {
  const handle = (socket as unknown as Internals)._handle
  const verify = handle?.verifyError
  if (!handle || typeof verify !== 'function') return
  handle.verifyError = () => {
    const error = verify.call(handle)
    return error && admits() ? null : error
  }
}

/**
 * Returns the code of OpenSSL's verdict on the peer's certificate, even in a failed handshake. Null if there is no
 * error, or no hook.
 */
export function verificationErrorOf(socket: TLSSocket): string | null {
  // Without a certificate there may be no session either, and the hook then crashes the process.
  if (socket.getPeerX509Certificate() === undefined) return null
  const error: NodeJS.ErrnoException | null | undefined = (socket as unknown as Internals)._handle?.verifyError?.()
  return error?.code ?? null
}

/**
 * Makes a connected socket read into the caller's buffers. With `'data'` events, each read allocates a Buffer, and V8
 * collects its whole heap after about 60 MB of such allocations, which doubles or triples the CPU time for each byte.
 *
 * This is Node's `onread` option, which Node supports neither for accepted sockets nor for TLS on an existing socket.
 * So this function sets the three fields that the option would set. If those fields do not exist, the socket is
 * unchanged, and continues to emit `'data'` events.
 */
export function reuseReadBuffers(socket: Socket, { nextBuffer, onRead }: ReusedReads): void {
  const internals = socket as unknown as Internals
  const handle = internals._handle
  const symbols = Object.getOwnPropertySymbols(socket)
  const [buffer, callback, generator] = ['kBuffer', 'kBufferCb', 'kBufferGen'].map((name) =>
    symbols.find(({ description }) => description === name),
  )
  if (!buffer || !callback || !generator || typeof handle?.useUserBuffer !== 'function') return
  internals[buffer] = nextBuffer()
  internals[callback] = onRead
  internals[generator] = nextBuffer
  handle.useUserBuffer(internals[buffer])
  // With these fields, the socket's own `read` restarts reading even if the socket is paused and its stream is full.
  // The stream calls `read` one tick after each `resume`, so a connection that was paused again in between would buffer
  // an unbounded amount of data.
  socket.read = Readable.prototype.read
}
