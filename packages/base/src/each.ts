/** Runs an operation on many items with bounded concurrency. */

/** The concurrency limit. Without it, thousands of concurrent requests could fill a connection's queue. */
const AT_ONCE_MAX = 32

export interface EachOutcome<Result> {
  /** The successful results, in item order. */
  readonly results: readonly Result[]
  readonly errors: readonly Error[]
}

/** Resolves with the results in the order of the items. Rejects at the first failure, and then starts no further item. */
export async function inParallel<Item, Result>(
  items: Iterable<Item>,
  act: (item: Item) => Promise<Result>,
  { atOnceMax = AT_ONCE_MAX } = {},
): Promise<Result[]> {
  const all = [...items]
  const results: Result[] = []
  let next = 0
  const worker = async (): Promise<void> => {
    try {
      while (next < all.length) {
        const index = next++
        results[index] = await act(all[index]!)
      }
    } finally {
      next = all.length
    }
  }
  await Promise.all(Array.from({ length: Math.min(atOnceMax, all.length) }, worker))
  return results
}

/** Collects the result or error of each item, so that one failure hides no other outcome. Rejects only if the signal aborts. */
export async function forEachAtOnce<Item, Result>(
  items: Iterable<Item>,
  act: (item: Item) => Promise<Result>,
  { signal }: { readonly signal: AbortSignal },
): Promise<EachOutcome<Result>> {
  const outcomes = await inParallel(items, async (item) => {
    signal.throwIfAborted()
    return (await Promise.allSettled([act(item)]))[0]
  })
  signal.throwIfAborted()
  return {
    results: outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : [])),
    errors: outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : [])),
  }
}
