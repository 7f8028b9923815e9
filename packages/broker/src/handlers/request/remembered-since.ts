/** The fields with which DescribeClients and DescribeEvents say since when a broker's answer is complete. */
import type { ClientActivity } from '../../clients/client-activity.ts'
import { RETENTION_MS } from '../../clients/fair-entries.ts'

export function rememberedSince(
  { startedMs, removedBroker }: Pick<ClientActivity, 'startedMs' | 'removedBroker'>,
  { evictedMs, nowMs }: { readonly evictedMs: number; readonly nowMs: number },
) {
  return {
    retentionMs: RETENTION_MS,
    uptimeMs: ageMs(startedMs, nowMs),
    evictedAgeMs: ageMs(evictedMs, nowMs),
    removedBrokerId: removedBroker?.id ?? -1,
    removedAgeMs: ageMs(removedBroker?.atMs ?? Number.NEGATIVE_INFINITY, nowMs),
  }
}

/** Returns −1 for an event that has never happened. */
export function ageMs(atMs: number, nowMs: number): number {
  return Number.isFinite(atMs) ? Math.max(0, Math.floor(nowMs - atMs)) : -1
}
