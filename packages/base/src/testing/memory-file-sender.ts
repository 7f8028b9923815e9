/**
 * Simulates a FileSender on any disk and network. With a random source, pages leave the cache and sockets accept only
 * some bytes.
 *
 * It also checks its caller: a range must be sent from an open file, and must still have the bytes that it had when it
 * was lent. A real kernel would send whatever the descriptor refers to.
 */
import { assert } from '../assert.ts'
import { DiskError, type DiskFile } from '../disk/disk.ts'
import type { Connection } from '../network/network.ts'
import type { Random } from '../random.ts'
import type { FileRange, FileSender, FileSpan } from '../sending/file-sender.ts'

const EVICTED_ONE_IN = 16
const PARTIAL_ONE_IN = 4
/** The most that a socket accepts in one call. */
const ACCEPTED_BYTES_MAX = 128 * 1024

export class MemoryFileSender implements FileSender {
  readonly rangeBytesMin = 1
  /** Whether the page cache is empty. */
  isCold = false
  /** Whether connections need the bytes, as with TLS. */
  isEncrypting = false
  sentBytes = 0
  readonly #random: Random | null
  readonly #lentBytes = new WeakMap<FileRange, Buffer>()

  constructor({ random }: { readonly random?: Random } = {}) {
    this.#random = random ?? null
  }

  isCached(file: DiskFile, { position, length }: FileSpan): boolean {
    if (this.isCold || this.#random?.below(EVICTED_ONE_IN) === 0) return false
    try {
      return position + length <= file.size()
    } catch (error) {
      if (error instanceof DiskError) return false
      throw error
    }
  }

  isStillCached(file: DiskFile, span: FileSpan): boolean {
    return this.isCached(file, span)
  }

  sendHead(connection: Connection, bytes: Uint8Array): number | null {
    if (this.isEncrypting) return null
    return connection.bufferedBytes > 0 ? 0 : this.#accept(connection, Buffer.from(bytes))
  }

  lent(range: FileRange): void {
    const bytes = bytesOf(range.file, range)
    if (bytes !== null) this.#lentBytes.set(range, bytes)
  }

  send(connection: Connection, range: FileRange, span: FileSpan): number | null {
    const length = Math.min(span.length, ACCEPTED_BYTES_MAX)
    const bytes = bytesOf(range.file, { position: span.position, length })
    const lent = this.#lentBytes.get(range)?.subarray(span.position - range.position)
    const isUnchanged = bytes === null || lent === undefined || bytes.equals(lent.subarray(0, length))
    assert(isUnchanged, `A range of "${range.file.path}" must not be sent after its bytes have changed`)
    if (this.isEncrypting) return null
    if (bytes === null || bytes.length === 0 || connection.bufferedBytes > 0) return 0
    return this.#accept(connection, bytes)
  }

  #accept(connection: Connection, bytes: Buffer): number {
    const taken = this.#random?.below(PARTIAL_ONE_IN) === 0 ? 1 + this.#random.below(bytes.length) : bytes.length
    connection.write([bytes.subarray(0, taken)])
    this.sentBytes += taken
    return taken
  }
}

/** Returns null if the disk has failed. */
function bytesOf(file: DiskFile, { position, length }: FileSpan): Buffer | null {
  const bytes = Buffer.alloc(length)
  try {
    return bytes.subarray(0, file.readSync(bytes, position))
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    assert(error.code !== 'EBADF', `A range must keep its file open until it is sent. ${error.message}`)
    return null
  }
}
