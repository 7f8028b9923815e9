/**
 * Allocates large buffers into which the kernel copies data from sockets and files.
 *
 * A large Node Buffer starts 16 bytes after a page boundary. The kernel's data often starts at a page boundary, as does
 * each 4 KB of a file. With this relative alignment, a 2021 AMD EPYC copies at a third of its normal speed or less. So
 * these buffers start further into the page.
 */

/** The padding before the buffer. Any size from 32 bytes to almost a page works equally well. */
const UNUSED_BYTES = 1024

export function allocateForReads(bytes: number): Buffer<ArrayBuffer> {
  return readMemoryIn(Buffer.allocUnsafeSlow(UNUSED_BYTES + bytes).buffer)
}

/** Reconstructs a Buffer allocated by `allocateForReads` from its underlying memory. */
export function readMemoryIn(memory: ArrayBufferLike): Buffer<ArrayBuffer> {
  return Buffer.from(memory as ArrayBuffer, UNUSED_BYTES)
}
