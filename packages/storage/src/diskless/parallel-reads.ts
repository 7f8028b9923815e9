/** Runs the reads of one merge or fetch in parallel. */

const IN_FLIGHT_MAX = 16

export interface ReadFailure {
  /** The number of reads that succeeded before the first failed read. */
  readonly succeeded: number
  readonly error: unknown
}

/**
 * Starts the reads in order, and starts no further read after a failure. Resolves when no read is in flight, so that
 * the buffers can be reused.
 */
export async function readInParallel<Item>(
  items: readonly Item[],
  read: (item: Item) => Promise<unknown>,
): Promise<ReadFailure | null> {
  const left = items.entries()
  const failures: ReadFailure[] = []
  const reader = async (): Promise<void> => {
    for (const [index, item] of left) {
      if (failures.length > 0) return
      await read(item).catch((error: unknown) => failures.push({ succeeded: index, error }))
    }
  }
  await Promise.all(Array.from({ length: Math.min(IN_FLIGHT_MAX, items.length) }, reader))
  return failures.toSorted((one, other) => one.succeeded - other.succeeded)[0] ?? null
}
