/**
 * The window of a partition: the jobs that workers hold or have released, at most `share.partition.max.record.locks`.
 * While it is full, no further job of the partition starts. Only Ottla's brokers report it.
 */
import { pause } from '@ottla/base/time'
import type { AdminOptions } from '../admin/call.ts'
import { describeConfigs } from '../admin/configs.ts'
import { describeGroups } from '../admin/groups.ts'
import { describeShareRecords } from '../admin/share-records.ts'
import type { Client } from '../client.ts'
import { type GroupPartition, partitionKey } from '../consumer/group/membership.ts'
import { OverloadError } from '../errors.ts'
import type { HoldBudget } from './hold-budget.ts'

export interface FullWindow extends GroupPartition {
  readonly locksMax: number
}

export interface WindowWatch {
  readonly queue: string
  readonly budget: HoldBudget
  readonly holdsJobs: () => boolean
  /** Whether the worker would start another job. A window that busy handlers fill delays nothing. */
  readonly wantsJobs: () => boolean
  readonly signal: AbortSignal
}

const LOCKS_MAX = 'share.partition.max.record.locks'
const CHECK_INTERVAL_MS = 10_000
/** A window is reported only if it is still full after this time, because a burst fills it for a moment. */
const CONFIRM_MS = 2_000

export async function fullWindows(client: Client, queue: string, options: AdminOptions): Promise<FullWindow[]> {
  const used = (await describeShareRecords(client, queue, options)).filter(
    ({ locked, waiting }) => locked + waiting > 0,
  )
  if (used.length === 0) return []
  const locksMax = await locksMaxOf(client, queue, options)
  return used
    .filter(({ locked, waiting }) => locked + waiting >= locksMax)
    .map(({ topic, partition }) => ({ topic, partition, locksMax }))
}

/** Says why no further job of a partition starts, and what to do. */
export function fullWindowText({ topic, partition, locksMax }: FullWindow): string {
  return `"${topic}-${partition}" has reached its limit of ${locksMax} jobs that are running or wait for a retry. Add partitions, or raise the group's ${LOCKS_MAX}`
}

/** Keeps a worker's budget up to date, and reports once each time that a window becomes full, until the signal aborts. */
export async function watchWindows(client: Client, watch: WindowWatch): Promise<void> {
  const { queue, holdsJobs, wantsJobs, signal } = watch
  const wait = (ms: number): Promise<unknown> => pause(ms, { timers: client.ports.timers, signal })
  // The checks are advisory, so a failure leaves their outcome as it was.
  await shareWindow(client, watch).catch(() => {})
  /** For each window that is full, the number of checks in a row that have found it so. */
  let counts = new Map<string, number>()
  for (;;) {
    await wait(counts.values().some((count) => count === 1) ? CONFIRM_MS : CHECK_INTERVAL_MS)
    if (signal.aborted) return
    if (holdsJobs()) await shareWindow(client, watch).catch(() => {})
    const full = wantsJobs() ? await fullWindows(client, queue, { signal }).catch(() => null) : []
    if (full === null) continue
    counts = new Map(full.map((one) => [partitionKey(one), (counts.get(partitionKey(one)) ?? 0) + 1]))
    for (const one of full.filter((one) => counts.get(partitionKey(one)) === 2)) {
      const error = new OverloadError(fullWindowText(one))
      client.events.emit({ type: 'queue-failed', queue, task: 'start further jobs', error })
    }
  }
}

async function shareWindow(client: Client, { queue, budget, signal }: WindowWatch): Promise<void> {
  const locksMax = await locksMaxOf(client, queue, { signal })
  const { members } = (await describeGroups(client, [queue], { signal }))[0]!
  budget.share({ locksMax, workerCount: members.length })
}

async function locksMaxOf(client: Client, name: string, options: AdminOptions): Promise<number> {
  const { error, entries } = (await describeConfigs(client, [{ type: 'group', name }], options))[0]!
  if (error !== null) throw error
  return Number(entries.find((entry) => entry.name === LOCKS_MAX)!.value)
}
