/**
 * Reads the journal of Ottla 0.1.0. Its groups are as in ../journal/journal-format.ts, but its log keys are directory
 * names without an incarnation id, and it has two other entry types. Type 1 has batches. Type 2 has no batches, and
 * cancels the earlier entries of its log for the segments below its base offset. Its files must therefore be removed
 * oldest first.
 */
import type { DiskError } from '@ottla/base/disk'

export const FIRST_JOURNAL_TYPES: readonly number[] = [1, 2]

interface Entry {
  readonly logKey: string
  readonly segment: number
  readonly bytes: number
}

/** Such a journal is at most 96 MB, and is buffered completely, because later entries cancel earlier ones. */
export function isOfFirstJournal({ logKey }: Pick<Entry, 'logKey'>): boolean {
  return !logKey.includes('/')
}

/** Returns the entries of a log that remain after `next`, or null if `next` is no cancellation. */
export function afterCancellation<T extends Entry>(entries: readonly T[], next: T): T[] | null {
  return next.bytes > 0 ? null : entries.filter(({ segment }) => segment >= next.segment)
}

/**
 * Fails the whole replay if one log has failed: without incarnation ids, no log may change while the journal exists.
 */
export function checkFirstJournalReplay(log: { readonly logKey: string; readonly error: DiskError | null }): void {
  if (log.error !== null && isOfFirstJournal(log)) throw log.error
}
