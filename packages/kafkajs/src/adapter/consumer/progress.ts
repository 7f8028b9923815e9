/**
 * Decides where a partition starts and continues, and which offset is committed. No message that is not processed may
 * be passed over.
 */
import { ZERO_UUID } from '@ottla/protocol'
import { BEGINNING } from '../constants.ts'

/**
 * Returns where a partition starts, or null if the group's start decides. `committed` is −1 if the group has no offset,
 * and −2 after a reset to the beginning. `remembered` is where this run has been without a commit.
 */
export function startOf(facts: {
  readonly committed: number
  readonly remembered: number | undefined
  readonly fromBeginning: boolean
}): number | 'beginning' | null {
  const { committed, remembered, fromBeginning } = facts
  if (committed >= 0) return committed
  return committed === BEGINNING || fromBeginning ? 'beginning' : (remembered ?? null)
}

/** The zero id proves nothing: the topic is missing from the metadata, or the broker has no topic ids. */
export function isRecreated(knownId: string, currentId: string): boolean {
  return knownId !== ZERO_UUID && currentId !== ZERO_UUID && knownId !== currentId
}

/**
 * Returns the first unprocessed offset after a handler has resolved `offset`. No handler sees the markers after the
 * last message.
 */
export function offsetAfter(
  offset: number,
  batch: { readonly lastMessageOffset: number; readonly nextOffset: number },
): number {
  return offset === batch.lastMessageOffset ? batch.nextOffset : offset + 1
}

/**
 * A pending seek back to an offset counts already, because the partition may have another owner before the seek is
 * applied.
 */
export function offsetToCommit(resolved: number, seekTarget: number | undefined): number {
  const target = seekTarget ?? resolved
  return target < 0 ? resolved : Math.min(resolved, target)
}

/**
 * Returns how a partition continues after a batch: with the following batch, with the rest of this one, or with a fetch
 * at `resolved`. A batch that its handler has left untouched is fetched again, so that it neither starves other
 * partitions nor hides newer records. That does not apply if a failure or a pause has interrupted the handler.
 */
export function continuationOf(
  resolved: number,
  batch: { readonly fromOffset: number; readonly nextOffset: number },
  { isInterrupted }: { readonly isInterrupted: boolean },
): 'next' | 'rest' | 'fetch' {
  const leastOffset = isInterrupted ? batch.fromOffset : batch.fromOffset + 1
  if (resolved < leastOffset || resolved > batch.nextOffset) return 'fetch'
  return resolved === batch.nextOffset ? 'next' : 'rest'
}
