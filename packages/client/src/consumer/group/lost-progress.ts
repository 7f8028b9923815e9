/** Decides whether a member keeps its progress in a partition that it has lost, and then gets back. */
import type { StoredOffset } from './group-offset.ts'
import type { CommittedOffset } from './offset-requests.ts'

/** How far the application had processed a partition that was lost before the next automatic commit. */
export interface LostProgress extends StoredOffset {
  readonly topicId: string
  /** The group's offset at that time, or null if it had none or it was unknown. */
  readonly committedOffset: number | null
}

/**
 * Whether a member that gets its lost partition back may continue after the records that it has processed. If the group's offset has
 * changed, another member or an operator has moved it, and it takes precedence. `row.offset` is −1 if the group has no offset.
 */
export function mayResume(lost: LostProgress, row: Pick<CommittedOffset, 'offset' | 'topicId'>): boolean {
  return row.offset === (lost.committedOffset ?? -1) && (row.topicId ?? lost.topicId) === lost.topicId
}
