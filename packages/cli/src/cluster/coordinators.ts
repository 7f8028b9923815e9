/** Reads groups and transactions without creating their internal topics, as unused-coordinators.ts explains. */
import type { Client } from '@ottla/client'
import { describeGroups, type GroupDescription, hasNoGroups, lacksTopic, listTransactions } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'

export const TRANSACTIONS_TOPIC = '__transaction_state'

export async function hasNoTransactions(client: Client, signal: AbortSignal): Promise<boolean> {
  return (
    (await lacksTopic(client, TRANSACTIONS_TOPIC, signal)) && (await listTransactions(client, { signal })).length === 0
  )
}

export async function describeGroup(client: Client, groupId: string, signal: AbortSignal): Promise<GroupDescription> {
  if (!(await hasNoGroups(client, signal))) return (await describeGroups(client, [groupId], { signal }))[0]!
  const error = new ProtocolError('GROUP_ID_NOT_FOUND', `Group "${groupId}" does not exist`)
  return { groupId, error, state: 'Dead', type: 'classic', assignor: '', epoch: -1, members: [] }
}
