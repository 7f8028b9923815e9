/**
 * The interface for sending a range of a file to a connection without copying it to the socket. node-file-sender.ts
 * implements it with sendfile(2), and memory-file-sender.ts simulates it. Both pass the tests of
 * file-sender-contract.ts.
 *
 * All calls are synchronous. `send` would wait for the disk if a page is not in memory, so the caller asks `isCached`
 * shortly before it.
 */
import type { DiskFile } from '../disk/disk.ts'
import type { Connection } from '../network/network.ts'

/** Consecutive bytes of a file. */
export interface FileSpan {
  /** The position of the first byte in the file. */
  readonly position: number
  readonly length: number
}

/**
 * A part of a message whose bytes are still in a file. Its lender keeps the file open until the message has been sent.
 */
export interface FileRange extends FileSpan {
  readonly file: DiskFile
  /** The monotonic time at which the unsent bytes were last found in the page cache. */
  cachedMs: number
  /** Why the lender has revoked the range, or null. No byte of a revoked range may be sent. */
  readonly revocation: string | null
  /** Set by the sender. It is called when the range is revoked. */
  onRevoked: (() => void) | null
  /** The size of the largest batch. A buffer of this size lets every batch be checked and sent in one piece. */
  readonly batchBytesMax: number
  /**
   * Reads the next unsent bytes from the page cache, and checks them. Returns how many of them must now be sent, or null
   * if `read` must decide. No other bytes of the range may be sent.
   */
  readCached(into: Buffer): number | null
  /** Like `readCached`, in the thread pool. Rejects if the bytes are unreadable or corrupt, and tells the lender. */
  read(into: Buffer): Promise<number>
}

export type MessagePart = Buffer | FileRange

export function isFileRange(part: MessagePart): part is FileRange {
  return !ArrayBuffer.isView(part)
}

export interface FileSender {
  /** The size below which a range is cheaper to copy. */
  readonly rangeBytesMin: number
  /**
   * Whether all these bytes are in the page cache, so that reading them does not wait for the disk. False if that is
   * unknown.
   */
  isCached(file: DiskFile, span: FileSpan): boolean
  /**
   * Like `isCached`, for bytes that were in the page cache before. It is cheaper, but may count pages that are being
   * read again.
   */
  isStillCached(file: DiskFile, span: FileSpan): boolean
  /**
   * Sends bytes that a range follows, in one packet with its first bytes. Returns how many the kernel has accepted,
   * like `send`.
   */
  sendHead(connection: Connection, bytes: Uint8Array): number | null
  /**
   * Sends a span of the range after the bytes that were written to the connection, and returns how many bytes the
   * kernel has accepted. It accepts fewer if the socket's buffer is full, and none if the connection has buffered
   * bytes, or if the file or the socket has failed. An ordinary read and write then wait, or report the error. Returns
   * null if the connection needs the bytes, as with TLS.
   */
  send(connection: Connection, range: FileRange, span: FileSpan): number | null
  /** Called when a range is lent. The fake remembers its bytes, to check later that they have not changed. */
  lent?(range: FileRange): void
}

/** The outcome of the self-test at startup. */
export type OpenedFileSender =
  { readonly sender: FileSender; readonly reason?: undefined } | { readonly sender: null; readonly reason: string }
