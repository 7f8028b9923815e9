/**
 * Detects that compaction may have removed a tombstone before the table got it, so that the view of the newest rows keeps a deleted key.
 *
 * A tombstone stays for `delete.retention.ms` after it was appended. So one can be lost only if offsets are missing from what is read, and
 * the table was last complete longer ago than that. A client cannot see what the missing offsets held.
 */
import { formatIsoTime } from '@ottla/base/time'
import { describeConfigs } from '@ottla/client/admin'
import { READ_MS } from '../table/progress.ts'
import type { TableState } from '../table/topic-table.ts'
import type { TopicSource } from './topic-extent.ts'

/** Holds the time from which tombstones may be missing, until a user accepts that. */
export const UNREAD_PROPERTY = 'ottla.unread-since'

export interface CompactionSettings {
  readonly isCompacted: boolean
  readonly deleteRetentionMs: number
}

/** Returns null without the permission DescribeConfigs. It takes no signal, because a stopping process still commits. */
export async function compactionOf({ client, topic }: Omit<TopicSource, 'signal'>): Promise<CompactionSettings | null> {
  const names = ['cleanup.policy', 'delete.retention.ms']
  const { error, entries } = (await describeConfigs(client, [{ type: 'topic', name: topic }], { names }))[0]!
  if (error?.error === 'TOPIC_AUTHORIZATION_FAILED') return null
  if (error !== null) throw error
  const [policy, retention] = names.map((name) => entries.find((entry) => entry.name === name)?.value ?? '')
  return { isCompacted: policy!.includes('compact'), deleteRetentionMs: Number(retention) }
}

/** The time up to which the table has all that was appended. Earlier releases and a replay leave only the history to go by. */
export function completeAsOf({ properties, historyMs }: TableState): number | null {
  return Number(properties[READ_MS]) || (historyMs ?? null)
}

/** What may be wrong with the view of a table, with the remedy, or null. */
export function unreadWarningOf({ properties }: Pick<TableState, 'properties'>): string | null {
  const sinceMs = Number(properties[UNREAD_PROPERTY])
  if (!Number.isSafeInteger(sinceMs)) return null
  return (
    `Compaction may have removed tombstones unread, because the table fell behind for longer than delete.retention.ms after ${formatIsoTime(sinceMs)}. ` +
    'Its view may then show deleted keys. For a right view, sync into a new table with --table NAME. To accept it, sync once with --skip-lost'
  )
}
