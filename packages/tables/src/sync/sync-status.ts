/** Compares a table with its topic. It writes nothing. */
import type { Client } from '@ottla/client'
import { ProtocolError } from '@ottla/protocol'
import type { TableStatus } from '../table/topic-table.ts'
import { checkedPlanOf } from './leader-epochs.ts'
import { offsetCountOf, problemOf } from './read-plan.ts'
import { extentOf } from './topic-extent.ts'
import { unreadWarningOf } from './unread-tombstones.ts'

export interface SyncStatus extends Omit<TableStatus, 'properties'> {
  /**
   * The stable offsets that the table lacks, including those of markers and aborted records. Null if it cannot follow
   * the topic.
   */
  readonly lag: number | null
  /** Why the view of the newest rows may be wrong. */
  readonly warning?: string
}

export async function syncStatusOf(
  table: TableStatus,
  { client, signal }: { readonly client: Client; readonly signal: AbortSignal },
): Promise<SyncStatus> {
  const { properties: _, ...rest } = table
  const warning = unreadWarningOf(table)
  const status = { ...rest, ...(warning !== null && { warning }) }
  const { topic, name } = status
  const source = { client, topic, signal }
  try {
    const plan = await checkedPlanOf(table, await extentOf(source), source)
    const lag = plan.is === 'readable' ? offsetCountOf(plan.ranges) : null
    return { ...status, lag, problem: status.problem ?? problemOf(plan, { topic, table: name }) }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    return { ...status, lag: null, problem: status.problem ?? error.message }
  }
}
