/** Polls in real time until the cluster reaches an expected state. */
import { systemClock, systemTimers } from '@ottla/base/time'

const INTERVAL_MS = 10
const TIMEOUT_MS = 30_000

/**
 * Polls until `obstacles` reports no unmet conditions. On timeout, rejects with an error that lists the remaining
 * conditions.
 */
export async function poll(
  obstacles: () => Promise<readonly string[]>,
  { goal, timeoutMs = TIMEOUT_MS }: { readonly goal: string; readonly timeoutMs?: number },
): Promise<void> {
  const deadlineMs = systemClock.monotonicMs() + timeoutMs
  for (;;) {
    const found = await obstacles()
    if (found.length === 0) return
    if (!(systemClock.monotonicMs() < deadlineMs)) {
      throw new Error(`Timed out after ${timeoutMs} ms waiting for ${goal}: ${found.join('; ')}`)
    }
    await systemTimers.sleep(INTERVAL_MS)
  }
}
