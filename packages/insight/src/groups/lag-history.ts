/**
 * The lag of a group over the last hour, by minute. It is computed from the timestamps of commits and records, so it is
 * available on the first request.
 */
import { systemClock } from '@ottla/base/time'
import { listGroupOffsets } from '@ottla/client/admin'
import type { Access } from '../cluster-memory.ts'
import type { LagHistory } from '../views.ts'

const MINUTE_MS = 60_000
/**
 * Each historical lag value requires an offset lookup on a broker. Above this number of values, the history uses larger
 * steps.
 */
const PAST_LAGS_MAX = 30_000
const STEPS = [1, 2, 5, 10, 30, 60]

export async function lagHistory({ client, memory }: Access, group: string, minutes: number): Promise<LagHistory> {
  const nowMs = systemClock.wallMs()
  const all = await listGroupOffsets(client, group)
  const offsets = all.filter(({ endOffset }) => endOffset >= 0)
  const pastMs = pastTimes({ nowMs, minutes, partitions: offsets.length })
  const commits = (await memory.commits.commitsOf(client, [group]))?.get(group)
  const lookups = offsets.flatMap((row) => pastMs.map((atMs) => ({ ...row, atMs })))
  const ends = await memory.pastEnds.endsOf(client, lookups)
  const partitions = offsets.map(({ topic, partition, offset, lag }, i) => {
    const known = commits?.get(`${partition} ${topic}`) ?? []
    const past = pastMs.map((atMs, at) => {
      const last = known.findLast((commit) => commit.atMs <= atMs)
      // If there was no commit in the whole period, the committed offset has not changed.
      const committed = last?.offset ?? (commits !== undefined && known.length === 0 ? offset : null)
      return committed === null ? null : Math.max(0, ends[i * pastMs.length + at]! - committed)
    })
    return { topic, partition, lag: [...past, lag] }
  })
  const timesMs = [...pastMs, nowMs]
  const leaderless = all
    .filter(({ endOffset }) => endOffset < 0)
    .map(({ topic, partition }) => ({ topic, partition, lag: timesMs.map(() => null) }))
  return { timesMs, partitions: [...partitions, ...leaderless] }
}

interface Past {
  readonly nowMs: number
  readonly minutes: number
  readonly partitions: number
}

/**
 * Returns the sample times. They are rounded, so that consecutive polls can reuse the end offsets cached for these
 * times.
 */
export function pastTimes({ nowMs, minutes, partitions }: Past): number[] {
  const step = STEPS.find((one) => (partitions * minutes) / one <= PAST_LAGS_MAX) ?? STEPS.at(-1)!
  const stepMs = step * MINUTE_MS
  const firstMs = Math.ceil((nowMs - minutes * MINUTE_MS) / stepMs) * stepMs
  const times = Array.from({ length: Math.ceil(minutes / step) }, (_, i) => firstMs + i * stepMs)
  return times.filter((atMs) => atMs < nowMs)
}
