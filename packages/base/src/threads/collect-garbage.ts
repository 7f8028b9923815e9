/** Lets a thread return the memory of a large job. V8 collects only when a thread allocates, so an idle thread would keep it. */

/** Runs a full garbage collection of this thread's heap, which blocks the thread. Does nothing on runtimes other than Node. */
export async function collectGarbage(): Promise<void> {
  try {
    // An eager measurement is the only public way to start a collection without a flag that affects the whole process.
    await process.getBuiltinModule('node:vm').measureMemory({ execution: 'eager' })
  } catch {
    // Deno and Bun lack the function.
  }
}
