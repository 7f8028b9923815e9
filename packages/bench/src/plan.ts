/** Chooses the workloads to run: all groups in report order, filtered by the command-line options. */
import type { Generators } from './generators.ts'
import type { Group, Row, Surroundings } from './row.ts'
import { rowTitle } from './row-title.ts'
import { clientGroup } from './rows/client-rows.ts'
import { connectionsGroup } from './rows/connection-rows.ts'
import { coresGroup } from './rows/cores-rows.ts'
import { floorGroup } from './rows/floor-rows.ts'
import { groupsGroup } from './rows/group-rows.ts'
import { growthGroup } from './rows/growth-rows.ts'
import { historyGroup } from './rows/history-rows.ts'
import { latencyGroup } from './rows/latency-rows.ts'
import { librdkafkaGroups } from './rows/librdkafka-rows.ts'
import { producerPerfGroup } from './rows/producer-perf-rows.ts'
import { productionGroup } from './rows/production-row.ts'
import { raceGroup } from './rows/race-rows.ts'
import { rawGroup } from './rows/raw-rows.ts'
import { replicatedGroup } from './rows/replicated-rows.ts'
import { securedGroup } from './rows/secured-rows.ts'
import { startGroup } from './rows/start-rows.ts'
import { tailGroup } from './rows/tail-rows.ts'
import { transactionsGroup } from './rows/transaction-rows.ts'

export interface Selection {
  readonly quick: boolean
  readonly only: RegExp | null
}

const WARM_UP = new Set([
  'librdkafka produce 100 B, acks=1, 6 partitions (cached)',
  'librdkafka produce 100 B, acks=all, 1 partition (synced)',
  'librdkafka consume 100 B, 1 partition (cached)',
  'librdkafka produce 1 KB, acks=all, 6 partitions (cached)',
  'raw produce of 1 record of 100 B, acks=1, 8 connections × 5 (cached)',
  'latency of 1 KB at 1000/s, acks=all (synced)',
])

export interface Sizes {
  /** The amount of historical data that a full run reads; null for the default. */
  readonly historyGigabytes: number | null
}

const HISTORY_GIGABYTES = 10

export function allGroups({ historyGigabytes }: Sizes = { historyGigabytes: null }): Group[] {
  return [
    startGroup(),
    ...librdkafkaGroups(),
    transactionsGroup(),
    producerPerfGroup(),
    rawGroup(),
    connectionsGroup(),
    latencyGroup(),
    tailGroup(),
    historyGroup({ gigabytes: historyGigabytes ?? HISTORY_GIGABYTES }),
    clientGroup(),
    raceGroup(),
    groupsGroup(),
    floorGroup(),
    replicatedGroup(),
    productionGroup(),
    coresGroup(),
    securedGroup(),
    growthGroup(),
  ]
}

/** Selects the workloads to run, omitting groups without a selected workload. */
export function selectGroups(groups: readonly Group[], { quick, only }: Selection): Group[] {
  const isWanted = (row: Row): boolean =>
    (!quick || row.quick || only !== null) && (only === null || only.test(rowTitle(row)))
  return groups
    .filter(({ isByName = false }) => !isByName || only !== null)
    .map((group) => ({ ...group, rows: group.rows.filter(isWanted) }))
    .filter((group) => group.rows.length > 0)
}

/** The workloads that warm up a new broker: small and large batches, writes and reads, with and without fsync. */
export function warmUpRows(groups: readonly Group[]): Row[] {
  return groups.flatMap(({ rows }) => rows.filter((row) => WARM_UP.has(rowTitle(row))))
}

/** The reason why a workload cannot run on this machine; null if it can. */
export function obstacleFor(row: Row, surroundings: Surroundings): string | null {
  return missingFor(row, surroundings.generators) ?? row.obstacle?.(surroundings) ?? null
}

/** Returns why the workload's generator is missing, or null if it is available. */
export function missingFor(row: Row, generators: Generators): string | null {
  if (row.needs === undefined) return null
  const built = generators[row.needs]
  return 'missing' in built ? built.missing : null
}
