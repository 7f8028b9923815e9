/**
 * Maps over items with bounded concurrency, so that thousands of groups do not overflow the connection's request queue.
 */

const AT_A_TIME_MAX = 32

/** Runs `work` for each item with bounded concurrency, and returns the results in input order. */
export async function inParallel<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = []
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < items.length) {
      const index = next++
      results[index] = await work(items[index]!)
    }
  }
  await Promise.all(Array.from({ length: Math.min(AT_A_TIME_MAX, items.length) }, worker))
  return results
}
