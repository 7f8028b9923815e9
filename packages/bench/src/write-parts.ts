/**
 * Splits the time of replicated writes into their steps, from the events that load/write-trace.ts has recorded in each
 * broker. A batch's steps follow the follower whose fsync ended last, so they add up to the time until its commit.
 */
import type { Sample } from './row.ts'

/** A step has covered all records below the offset at this time. */
type Event = readonly [endOffset: number, atMs: number]

/** The events of one replica, each list in the order of its offsets. */
export interface LogTrace {
  /** The appends as the leader, and those as a follower. */
  readonly appended: Event[]
  readonly copied: Event[]
  readonly syncBegan: Event[]
  readonly synced: Event[]
  readonly committed: Event[]
}

export interface BrokerTrace {
  readonly fsyncCount: number
  /** By partition, such as `orders-0`. */
  readonly logs: Readonly<Record<string, LogTrace>>
}

const STEPS = [
  'until the slower follower appends, ms',
  'until its fsync begins, ms',
  'until it sees the end of the fsync, ms',
  'until the leader commits, ms',
] as const
const LEADER_FSYNC = "meanwhile: the leader's write and fsync, ms"
const REST = 'request, response and client, ms'

/**
 * Returns the mean of each step. `sendMs` is the mean time of a send as its producer saw it. Throws if the traces have
 * no batch that was replicated and committed.
 */
export function partsOf(brokers: readonly BrokerTrace[], { sendMs }: { sendMs: number }): Sample {
  const replicas = brokers.flatMap(({ logs }) => Object.entries(logs))
  const partitions = Map.groupBy(replicas, ([partition]) => partition).values()
  const batches = [...partitions].flatMap((entries) => batchesOf(entries.map(([, trace]) => trace)))
  if (batches.length === 0) throw new Error('The traces have no batch that was replicated and committed')
  const mean = (of: (batch: Batch) => number): number => batches.reduce((sum, one) => sum + of(one), 0) / batches.length
  const steps = STEPS.map((step, at) => [step, mean(({ timesMs }) => timesMs[at + 1]! - timesMs[at]!)])
  return {
    'a send, ms': sendMs,
    ...Object.fromEntries(steps),
    [REST]: sendMs - mean(({ timesMs }) => timesMs.at(-1)! - timesMs[0]!),
    [LEADER_FSYNC]: mean(({ timesMs, leaderSyncedMs }) => leaderSyncedMs - timesMs[0]!),
    'fsyncs for a batch': brokers.reduce((sum, { fsyncCount }) => sum + fsyncCount, 0) / batches.length,
  }
}

interface Batch {
  /** The leader's append, and the end of each of `STEPS`. */
  readonly timesMs: readonly number[]
  readonly leaderSyncedMs: number
}

/** Leaves out the batches that lack a step. */
function batchesOf(replicas: readonly LogTrace[]): Batch[] {
  const leader = replicas.find(({ appended }) => appended.length > 0)
  const followers = replicas.filter((replica) => replica !== leader)
  if (leader === undefined || followers.length === 0) return []
  return leader.appended.flatMap(([endOffset, appendedMs]) => {
    const when = (events: readonly Event[]): number => timeOf(events, endOffset)
    const slower = followers.reduce((one, other) => (when(other.synced) > when(one.synced) ? other : one))
    const timesMs = [appendedMs, ...[slower.copied, slower.syncBegan, slower.synced, leader.committed].map(when)]
    const leaderSyncedMs = when(leader.synced)
    return [...timesMs, leaderSyncedMs].every(Number.isFinite) ? [{ timesMs, leaderSyncedMs }] : []
  })
}

/** Returns the time of the first event that covers the offset, or Infinity. */
function timeOf(events: readonly Event[], endOffset: number): number {
  return events.find(([covered]) => covered >= endOffset)?.[1] ?? Infinity
}
