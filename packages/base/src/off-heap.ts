/**
 * Works around a crash of Node 26. A new unpooled Buffer of up to 64 bytes is stored in V8's heap, and native methods
 * such as `copy`, `write` and `equals` first move it out. If that starts a garbage collection which deoptimizes the
 * caller, the process aborts with "Lazy deopt after a fast API call with return value is unsupported".
 */

/** Like `Buffer.allocUnsafeSlow`, for a buffer that may be that small and is passed to such a method. */
export function allocateOffHeap(bytes: number): Buffer<ArrayBuffer> {
  // Creating a view moves the bytes out of the heap safely.
  return Buffer.allocUnsafeSlow(bytes).subarray()
}
