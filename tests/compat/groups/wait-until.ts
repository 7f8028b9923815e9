/** Waits for a state of a group by asking for it again and again, up to a deadline. */
import { systemClock, systemTimers } from '@ottla/base/time'

/** A state that has not come by then will not come. This is a guard, not a measurement. */
const WAIT_MS_MAX = 60_000
const ASK_MS = 50

/** The state, or a sentence that says what is there instead. */
export type Looked<T> = { readonly found: T } | { readonly missing: string }

/** Resolves with the state. Throws with the last sentence if the time has passed. */
export async function waitUntil<T>(what: string, look: () => Promise<Looked<T>>, waitMs = WAIT_MS_MAX): Promise<T> {
  const endMs = systemClock.monotonicMs() + waitMs
  for (;;) {
    const looked = await look()
    if ('found' in looked) return looked.found
    if (systemClock.monotonicMs() > endMs) throw new Error(`Cannot see ${what} in ${waitMs} ms: ${looked.missing}`)
    await systemTimers.sleep(ASK_MS)
  }
}
