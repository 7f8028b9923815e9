/** Confirms changes of a topology as an operator does: with the hash in the error that has rejected them. */
import { StreamsError } from '../runtime/errors.ts'

export function confirmationIn(error: unknown): string | undefined {
  return error instanceof StreamsError ? /confirmChange: '([\w-]+)'$/.exec(error.message)?.[1] : undefined
}

/** Runs an instance again, with the confirmation, whenever it stops at stale state. */
export async function acceptingStaleState(
  run: (options: { confirmChange: string }) => Promise<unknown>,
): Promise<void> {
  for (let confirmChange = ''; ;) {
    try {
      await run({ confirmChange })
      return
    } catch (error) {
      if (!(error instanceof StreamsError) || error.code !== 'stale-state') throw error
      if (confirmationIn(error) === confirmChange) throw error
      confirmChange = confirmationIn(error)!
    }
  }
}
