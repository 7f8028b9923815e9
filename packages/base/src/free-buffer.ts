/**
 * Frees the memory of a buffer immediately, instead of at the next garbage collection. V8 runs a full collection after
 * about every 60 MB of buffer allocations. These collections took up to a third of the broker's CPU time, with a heap
 * of only 15 MB.
 */

/**
 * Detaches the buffer, so that its length becomes 0. Use this only if nothing else refers to the buffer or to another
 * view of its memory.
 */
export function freeBuffer(buffer: Buffer): void {
  const memory = buffer.buffer as ArrayBuffer
  // Small buffers may be slices of Node's shared buffer pool, which must not be freed.
  const isOwner = buffer.length === memory.byteLength || buffer.length >= Buffer.poolSize / 2
  if (isOwner && buffer.length > 0) memory.transfer(0)
}
