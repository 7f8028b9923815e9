/** Runs the balancer's policy for days, on a cluster in which only the traffic changes. */
import { DAY_MS } from '@ottla/base/time'
import { type ClusterState, keyOf } from '../cluster-state.ts'
import { Policy } from '../continuous/policy.ts'
import type { ReasonedMove } from '../continuous/status.ts'
import type { MixedCluster } from './mixed-topics.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const SETTINGS = {
  isEnabled: true,
  brokerFailureMs: 15 * MINUTE_MS,
  bytesPerSecond: 50e6,
  excludedTopics: [],
  excludedBrokers: [],
}

export interface Days {
  readonly count: number
  readonly startHour: number
  /** The time between two steps while moves are pending. Each step's moves end before the next. */
  readonly movingMinutes: number
  readonly idleMinutes: number
}

/** Returns the cluster at the end, and the moves that have copied replicas on each day. */
export function runDays(
  cluster: MixedCluster,
  { count, startHour, movingMinutes, idleMinutes }: Days,
): { readonly state: ClusterState; readonly copies: readonly (readonly ReasonedMove[])[] } {
  const policy = new Policy()
  const copies = Array.from({ length: count }, (): ReasonedMove[] => [])
  let { state } = cluster
  for (let nowMs = 0; nowMs < count * DAY_MS;) {
    const traffic = cluster.trafficAt((startHour + nowMs / HOUR_MS) % 24)
    const snapshot = { state, running: [], directories: [] }
    const { start, status } = policy.decide({ nowMs, snapshot, traffic, isOwn: () => true }, SETTINGS)
    copies[Math.floor(nowMs / DAY_MS)]!.push(...start.filter(({ bytes }) => bytes > 0))
    const targets = new Map(start.map((move) => [keyOf(move), move.to]))
    const partitions = state.partitions.map((one) => {
      const replicas = targets.get(keyOf(one))
      return replicas === undefined ? one : { ...one, replicas, leader: replicas[0]! }
    })
    state = { ...state, partitions }
    nowMs += (status.state === 'idle' ? idleMinutes : movingMinutes) * MINUTE_MS
  }
  return { state, copies }
}
