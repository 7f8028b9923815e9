/** The heap of the calling thread. */

export function heapBytesMax(): number {
  return process.getBuiltinModule('node:v8').getHeapStatistics().heap_size_limit
}

/**
 * Runs a full garbage collection, which blocks the thread. V8 collects only when a thread allocates, so an idle thread
 * would keep the memory of a large job. Does nothing on runtimes other than Node.
 */
export async function collectGarbage(): Promise<void> {
  try {
    // An eager measurement is the only public way to start a collection without a flag that affects the whole process.
    await process.getBuiltinModule('node:vm').measureMemory({ execution: 'eager' })
  } catch {
    // Deno and Bun lack the function.
  }
}
