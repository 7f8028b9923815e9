/**
 * The traffic and the lag of the last hour. Both are computed from the timestamps of records and commits, so nothing is
 * stored, and they are complete on the first request.
 */
import { listExistingOffsets } from '@ottla/client/admin'
import type { Access } from '../cluster-memory.ts'
import { lagHistory, pastTimes } from '../groups/lag-history.ts'
import type { LastHour } from '../views.ts'
import { allTopics } from './cluster-state.ts'
import { RESPONSE_MS_MAX } from './log-directories.ts'

const MINUTES = 60
/**
 * Each point costs a lookup in every partition, so more partitions get fewer points, and above this number no traffic.
 */
const PARTITIONS_MAX = 2_000
/** The overview is opened often, so it makes this many times fewer lookups than the page of a group. */
const ECONOMY = 3

/** `groups` are the names of those whose lag is wanted. A group that cannot be read is omitted, like a deleted topic. */
export async function lastHour(access: Access, groups: readonly string[]): Promise<LastHour> {
  const lagOf = (name: string) =>
    lagHistory(access, name, MINUTES).then(
      (history) => [{ name, history }],
      () => [],
    )
  const [traffic, lags] = await Promise.all([trafficOf(access), Promise.all(groups.map(lagOf))])
  return { traffic, groups: lags.flat() }
}

async function trafficOf({ client, memory }: Access): Promise<LastHour['traffic']> {
  const topics = (await allTopics({ client, memory })).filter(({ isInternal }) => !isInternal)
  const all = topics.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition, leader }) => ({ topic, partition, leader })),
  )
  if (all.length > PARTITIONS_MAX) return null
  const led = all.filter(({ leader }) => leader >= 0)
  const queries = led.map(({ topic, partition }) => ({ topic, partition, at: 'end' as const }))
  const timesMs = pastTimes({ nowMs: client.ports.clock.wallMs(), minutes: MINUTES, partitions: ECONOMY * led.length })
  const ends = (await listExistingOffsets(client, queries, { timeoutMs: RESPONSE_MS_MAX })).filter(
    (end) => end !== null,
  )
  const lookups = timesMs.flatMap((atMs) =>
    ends.map(({ topic, partition, offset }) => ({ topic, partition, endOffset: offset, atMs })),
  )
  const past = await memory.pastEnds.endsOf(client, lookups)
  const recordsPerSecond = timesMs.slice(1).map((atMs, i) => {
    const added = ends.reduce(
      (sum, _, j) => sum + Math.max(0, past[(i + 1) * ends.length + j]! - past[i * ends.length + j]!),
      0,
    )
    return (1000 * added) / (atMs - timesMs[i]!)
  })
  return { timesMs: timesMs.slice(1), recordsPerSecond, unknownPartitions: all.length - led.length }
}
