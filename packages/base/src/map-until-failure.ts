/** Runs steps concurrently that fail together, such as the parts of an upload. */
import { setMaxListeners } from 'node:events'

/**
 * Resolves with the results in item order. The first failure aborts the other actions, and is thrown after they have
 * ended.
 */
export async function mapUntilFailure<Item, Result>(
  items: readonly Item[],
  act: (item: Item, signal: AbortSignal) => Promise<Result>,
  { atOnceMax, signal }: { readonly atOnceMax: number; readonly signal: AbortSignal },
): Promise<Result[]> {
  const failed = new AbortController()
  const ended = AbortSignal.any([signal, failed.signal])
  // Each action in flight listens to the signal, and Node would warn of a leak.
  setMaxListeners(0, ended)
  const left = items.entries()
  const results: Result[] = []
  const worker = async (): Promise<void> => {
    try {
      for (const [index, item] of left) {
        ended.throwIfAborted()
        results[index] = await act(item, ended)
      }
    } catch (error) {
      failed.abort(error)
    }
  }
  await Promise.all(Array.from({ length: atOnceMax }, worker))
  failed.signal.throwIfAborted()
  return results
}
