/** Refuses a repair for one group that would reach other readers of its topic. README.md has the invariant. */

import { Coordinator } from '@ottla/client'
import { listShareOffsets } from '@ottla/client/admin'
import { topicsOf } from '@ottla/client/queue'
import type { GroupAccess } from '../groups/group-lag.ts'
import { dependentsOf } from '../groups/topic-dependents.ts'
import { uncheckedText } from './growth.ts'

/** These only show records to a person. */
const VIEWERS = ['ottla-cli', 'ottla-console']
const NAMED_READERS_MAX = 10

/** Its message names the other readers, and says what to do. */
export class OtherReadersError extends Error {
  override readonly name = 'OtherReadersError'
}

interface Repair {
  /** Null if it is not known which of the topic's groups is meant. */
  readonly group: string | null
  readonly topic: string
  /** Whether the topic was made for the group, so that only a known other group counts. */
  readonly isOwn?: boolean
  readonly signal: AbortSignal
}

/** Returns who else would receive records that are appended to the topic, as a clause, or null if nobody would. */
export async function otherReadersOf(
  access: GroupAccess,
  { group, topic, isOwn, signal }: Repair,
): Promise<string | null> {
  const { groups, unchecked, clients } = await dependentsOf(access, topic, { signal })
  const others = groups.filter(({ name }) => (group === null ? groups.length > 1 : name !== group))
  const loners = ('clients' in clients && isOwn !== true ? clients.clients : []).filter(
    ({ clientId, activities }) =>
      !VIEWERS.includes(clientId) && activities.some((one) => one.kind !== 'write' && one.groups.length === 0),
  )
  const names = [
    ...others.map(({ name, isRunning }) => `the ${isRunning ? '' : 'stopped '}group ${name}`),
    ...loners.map(({ clientId, address }) => `the client ${clientId} (${address})`),
  ]
  if (names.length > 0) {
    const more = names.length > NAMED_READERS_MAX ? ` and ${names.length - NAMED_READERS_MAX} more` : ''
    return `"${topic}" is also read by ${names.slice(0, NAMED_READERS_MAX).join(', ')}${more}`
  }
  const doubt = isOwn === true ? undefined : unchecked.find((one) => one.group === null || one.group !== group)
  return doubt === undefined ? null : `"${topic}" may have other readers: ${uncheckedText(doubt)}`
}

/** Dead jobs return through their topics. Rejects with OtherReadersError if that would reach another reader. */
export async function checkJobRetry(access: GroupAccess, queue: string, signal: AbortSignal): Promise<void> {
  const offsets = await listShareOffsets(new Coordinator(access.client, queue), { signal })
  for (const topic of topicsOf(queue, offsets)) {
    const isOwn = topic === queue || topic.startsWith(`${queue}.`)
    const others = await otherReadersOf(access, { group: queue, topic, isOwn, signal })
    if (others === null) continue
    throw new OtherReadersError(
      `Cannot retry the dead jobs of "${queue}" for it alone: ${others}. ` +
        `If those may receive the jobs again, run: ottla queue retry ${queue} --reach all`,
    )
  }
}
