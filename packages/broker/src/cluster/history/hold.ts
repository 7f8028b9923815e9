/**
 * Puts a cluster on hold, and passes the brokers' copies of the metadata to `ottla cluster recover`. Both go through
 * the store, so only someone with write access to the store can recover a cluster.
 *
 *   reports/<broker>          { v, hold, token, parts }   written last; hold: the id of the hold that it belongs to
 *   reports/<broker>/<token>/<part>                       the broker's copy as JSON, in gzip and base64; null if it has none
 *
 * The keys are attached to a lease of the broker, so a report also shows that its broker is still waiting.
 */
import { gunzipSync, gzipSync } from 'node:zlib'
import {
  applyToHistory,
  CONTROLLER_KEY,
  COUNTER_KEY,
  encodeHold,
  HISTORY_PREFIX,
  type History,
  HOLD_KEY,
  type Hold,
  type Lease,
  type MetadataStore,
  NO_HISTORY,
  REPORTS_PREFIX,
  type Snapshot,
  type StoreEntry,
} from '@ottla/metadata'
import { type Copy, copyOf } from './metadata-copy.ts'

/** The size of one part of a report, which must fit into a commit. */
const PART_LENGTH_MAX = 512 * 1024

/** The copy of each broker that has reported, or null for a broker without a copy. */
export type Reports = ReadonlyMap<number, Copy | null>

/** Rejects with StoreUnavailable. */
export async function readHistory(store: Pick<MetadataStore, 'read'>): Promise<History> {
  return applyToHistory(NO_HISTORY, (await store.read(HISTORY_PREFIX)).entries)
}

/**
 * Tries to put the cluster on hold, unless its history has changed. The commit also ends the controller's term, so the
 * history does not advance during the hold. The caller reads the history again to learn the outcome.
 */
export async function placeHold(
  store: MetadataStore,
  { history, id, reason }: Pick<Hold, 'id' | 'reason'> & { readonly history: History },
): Promise<void> {
  await store.commit({
    ifRevision: [
      { key: HOLD_KEY, revision: 0 },
      { key: COUNTER_KEY, revision: history.revision },
    ],
    puts: [{ key: HOLD_KEY, value: encodeHold({ id, reason, isOverwritten: false }) }],
    deletes: [CONTROLLER_KEY],
  })
}

export interface Report {
  readonly brokerId: number
  readonly holdId: string
  readonly snapshot: Snapshot | null
  readonly lease: Lease
}

/** Returns false if the report may be incomplete, in which case the caller writes it again. */
export async function writeReport(
  store: MetadataStore,
  { brokerId, holdId, snapshot, lease }: Report,
): Promise<boolean> {
  const text = gzipSync(JSON.stringify(snapshot)).toString('base64')
  const key = `${REPORTS_PREFIX}${brokerId}`
  const parts = Math.ceil(text.length / PART_LENGTH_MAX)
  const puts = Array.from({ length: parts }, (_, part) => ({
    key: `${key}/${lease.epoch}/${part}`,
    value: text.slice(part * PART_LENGTH_MAX, (part + 1) * PART_LENGTH_MAX),
  }))
  puts.push({ key, value: JSON.stringify({ v: 1, hold: holdId, token: lease.epoch, parts }) })
  for (const put of puts) {
    const outcome = await store.commit({ ifRevision: [], puts: [put], deletes: [], lease })
    if (outcome.type !== 'committed') return false
  }
  return true
}

/** Returns the complete reports for this hold among the store's entries. */
export function reportsIn(entries: readonly StoreEntry[], holdId: string): Reports {
  const values = new Map(entries.filter(({ key }) => key.startsWith(REPORTS_PREFIX)).map((one) => [one.key, one.value]))
  const reports = new Map<number, Copy | null>()
  for (const [key, value] of values) {
    const brokerId = Number(key.slice(REPORTS_PREFIX.length))
    if (Number.isNaN(brokerId)) continue
    const { hold, token, parts } = JSON.parse(value) as { hold: string; token: number; parts: number }
    if (hold !== holdId) continue
    const text = Array.from({ length: parts }, (_, part) => values.get(`${key}/${token}/${part}`)).join('')
    const snapshot: Snapshot | null = JSON.parse(gunzipSync(Buffer.from(text, 'base64')).toString())
    reports.set(brokerId, snapshot === null ? null : copyOf(snapshot))
  }
  return reports
}
