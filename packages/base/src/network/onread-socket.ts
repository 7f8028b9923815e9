/**
 * Reads sockets into one buffer that is reused for each read. This reads two to three times as many bytes per second as `'data'`
 * events, with a third of the CPU time, because it allocates no memory.
 *
 * Node supports this for connections that it opens (`net.connect({ onread })`), but not for connections that a server accepts. For
 * these, this file moves the handle of the accepted socket into a new socket with `onread`. That needs internals of Node
 * (`_handle`, `_parent`, `useUserBuffer`), which only this file uses. If they are missing, it returns null, and the caller reads with
 * `'data'` events.
 */
import { type OnReadOpts, Socket, type SocketConstructorOpts } from 'node:net'

interface Internals {
  _handle: {
    useUserBuffer?: unknown
    readStart?: unknown
    fd?: unknown
    bytesWritten?: unknown
    writeQueueSize?: unknown
  } | null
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
 * Returns the number of bytes that the kernel has accepted from the socket. If Node does not expose partial writes, only complete writes
 * are counted.
 */
export function takenBytesOf(socket: Socket): number {
  const { bytesWritten, writeQueueSize } = (socket as unknown as Internals)._handle ?? {}
  if (typeof bytesWritten === 'number' && typeof writeQueueSize === 'number') return bytesWritten - writeQueueSize
  return socket.bytesWritten - socket.writableLength
}

/**
 * Returns a new socket for the same connection, which passes its input to `onread` after `resume()`. The server must use
 * `pauseOnConnect`, because bytes that were read before would be lost. `accepted` must not be used afterwards, unless the result is
 * null.
 */
export function withReusedBuffer(accepted: Socket, onread: OnReadOpts): Socket | null {
  const internals = accepted as unknown as Internals
  const handle = internals._handle
  if (typeof handle?.useUserBuffer !== 'function' || typeof handle.readStart !== 'function') return null
  internals._handle = null
  const options = { handle, onread, manualStart: true, allowHalfOpen: accepted.allowHalfOpen }
  const socket = new Socket(options as unknown as SocketConstructorOpts)
  // `accepted` has no connection now. Destroy it, so that the server counts its connections correctly.
  accepted.destroy()
  return socket
}
