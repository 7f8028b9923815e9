/**
 * Finds the groups that read a topic: those with offsets in it, those with a member that subscribes to it, and stopped
 * ones that have been waiting for it to be created. This is expensive, because it queries every group.
 */
import { inParallel } from '@ottla/base'
import { hasError, listGroups } from '@ottla/client/admin'
import { mayReadTopics, readerOf, type TopicReader } from '@ottla/client/resend'
import { onGroup } from '../access/known-permissions.ts'
import type { UncheckedGroup } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess } from './group-lag.ts'

export { isApplication, type TopicReader } from '@ottla/client/resend'

const BOUND = { timeoutMs: GROUP_MS_MAX }

/** Each listed group that may read the topic is in one of the lists. Rejects if the groups cannot be listed. */
export async function readersOf(
  { client, memory }: GroupAccess,
  topic: string,
  options: { readonly signal?: AbortSignal } = {},
): Promise<{ readonly readers: TopicReader[]; readonly unchecked: UncheckedGroup[] }> {
  const all = await listGroups(client, { ...BOUND, ...options })
  const listed = all.filter(mayReadTopics)
  const allowed = new Set(await memory.permissions.filter(client, listed, (one) => onGroup('describe', one.groupId)))
  const found = await inParallel(listed, async (listing) => {
    options.signal?.throwIfAborted()
    const outcome = allowed.has(listing) ? await readerOf(client, listing, topic).catch(reasonOf) : 'not-authorized'
    return typeof outcome === 'string' ? { group: listing.groupId, reason: outcome } : outcome
  })
  const some = found.filter((one) => one !== null)
  return { readers: some.filter((one) => 'listing' in one), unchecked: some.filter((one) => 'reason' in one) }
}

function reasonOf(error: unknown): UncheckedGroup['reason'] {
  return hasError(error, 'GROUP_AUTHORIZATION_FAILED') ? 'not-authorized' : 'unavailable'
}
