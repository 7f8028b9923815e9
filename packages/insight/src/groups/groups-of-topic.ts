/**
 * Finds the groups that have committed offsets for a topic. This is expensive because it queries every group, so only one console page
 * calls it.
 */

import type { Client } from '@ottla/client'
import { listGroupOffsets, listGroups } from '@ottla/client/admin'
import { inParallel } from '../in-parallel.ts'
import type { TopicGroup } from '../views.ts'
import { GROUP_MS_MAX } from './group-lag.ts'

/** Returns the groups that consume the topic. Omits groups whose coordinator does not respond, rather than waiting for them. */
export async function groupsOfTopic(client: Client, name: string): Promise<TopicGroup[]> {
  const groups = (await listGroups(client)).filter(({ type }) => type !== 'streams')
  const found = await inParallel(groups, async ({ groupId }): Promise<TopicGroup[]> => {
    const all = await listGroupOffsets(client, groupId, { timeoutMs: GROUP_MS_MAX }).catch(() => [])
    const offsets = all.filter(({ topic }) => topic === name)
    if (offsets.length === 0) return []
    const lags = offsets.map(({ lag }) => lag)
    return [{ name: groupId, lag: lags.includes(-1) ? null : lags.reduce((sum, lag) => sum + lag, 0) }]
  })
  return found.flat()
}
