/**
 * Frees the memory of a buffer at once, instead of at the next garbage collection. V8 collects its whole heap each time that about
 * 60 MB of buffers were allocated. That took up to a third of the broker's CPU time, for a heap of 15 MB.
 */

/** Leaves the buffer empty. Use it only if nothing else refers to the buffer or to another view of its memory. */
export function freeBuffer(buffer: Buffer): void {
  const memory = buffer.buffer as ArrayBuffer
  // Small buffers share the memory of Node's buffer pool.
  const isOwner = buffer.length === memory.byteLength || buffer.length >= Buffer.poolSize / 2
  if (isOwner && buffer.length > 0) memory.transfer(0)
}
