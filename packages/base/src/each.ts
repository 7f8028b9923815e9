/** Runs an operation on several items concurrently, so that one failure does not hide the outcomes of the others. */

/** The concurrency limit. Without it, thousands of concurrent requests could fill a connection's queue. */
const AT_ONCE_MAX = 32

export interface EachOutcome<Result> {
  /** The successful results, in item order. */
  readonly results: readonly Result[]
  readonly errors: readonly Error[]
}

/** Collects the result or error of each item. Rejects only if the signal aborts. */
export async function forEachAtOnce<Item, Result>(
  items: Iterable<Item>,
  act: (item: Item) => Promise<Result>,
  { signal }: { readonly signal: AbortSignal },
): Promise<EachOutcome<Result>> {
  const left = [...items].entries()
  const outcomes: PromiseSettledResult<Result>[] = []
  const worker = async (): Promise<void> => {
    for (const [index, item] of left) {
      signal.throwIfAborted()
      const [outcome] = await Promise.allSettled([act(item)])
      outcomes[index] = outcome
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE_MAX }, worker))
  signal.throwIfAborted()
  return {
    results: outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : [])),
    errors: outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : [])),
  }
}
