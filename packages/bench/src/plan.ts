/** The list of all rows, and the selection of a run. */
import type { Row } from './row.ts'
import { aclRows } from './rows/acl-rows.ts'
import { awaitingRows } from './rows/awaiting-rows.ts'
import { cappedRows } from './rows/capped-rows.ts'
import { clientRows } from './rows/client-rows.ts'
import { clusterRows } from './rows/cluster-rows.ts'
import { compactionRows } from './rows/compaction-rows.ts'
import { diskRows } from './rows/disk-rows.ts'
import { floorRows } from './rows/floor-rows.ts'
import { footprintRows } from './rows/footprint-rows.ts'
import { groupRows } from './rows/group-rows.ts'
import { growthRows } from './rows/growth-rows.ts'
import { latencyRows } from './rows/latency-rows.ts'
import { lightRows } from './rows/light-rows.ts'
import { openMessagingRows } from './rows/open-messaging-rows.ts'
import { partitionRows } from './rows/partition-rows.ts'
import { raceRows } from './rows/race-rows.ts'
import { readRows } from './rows/read-rows.ts'
import { replicatedRows } from './rows/replicated-rows.ts'
import { rivalRows } from './rows/rival-rows.ts'
import { scaleRows } from './rows/scale-rows.ts'
import { sizingRows } from './rows/sizing-rows.ts'
import { ONE_BROKER_CURVE, steadyRows } from './rows/steady-rows.ts'
import { volumeRows } from './rows/volume-rows.ts'
import { waitRows } from './rows/wait-rows.ts'
import { writeRows } from './rows/write-rows.ts'
import type { Field } from './systems/field.ts'

export interface Selection {
  /** Selects rows by name; null for those of results.md. */
  readonly only: RegExp | null
  /** Selects the contenders to leave out. A row's first contender always runs. */
  readonly without: RegExp | null
}

/**
 * The rows on the shared brokers come first, because the other rows would give the machine time to reclaim their idle
 * memory.
 */
const GROUPS = [
  writeRows,
  readRows,
  latencyRows,
  (field: Field) => steadyRows(field, ONE_BROKER_CURVE),
  cappedRows,
  replicatedRows,
  lightRows,
  openMessagingRows,
  waitRows,
  awaitingRows,
  volumeRows,
  compactionRows,
  footprintRows,
  clusterRows,
  sizingRows,
  aclRows,
  partitionRows,
  floorRows,
  diskRows,
  raceRows,
  rivalRows,
  clientRows,
  groupRows,
  scaleRows,
  growthRows,
]

export function allRows(field: Field): Row[] {
  return GROUPS.flatMap((rowsOf) => rowsOf(field))
}

export function selectRows(rows: readonly Row[], { only, without }: Selection): Row[] {
  return rows
    .filter(({ name, shown }) => (only === null ? shown !== undefined : only.test(name)))
    .map((row) => ({ ...row, contenders: row.contenders.filter(({ name }, at) => at === 0 || !without?.test(name)) }))
}
