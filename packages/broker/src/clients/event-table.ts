/**
 * The bounded table of the recent events of groups and transactional ids. It decides which events share a row.
 *
 * Invariant: every event after `evictedMs`, and within the retention, is counted in exactly one row.
 *
 * An event joins a row of its user if it repeats that row, or if it belongs to the same burst, such as a deployment. A
 * user keeps `CAUSE_ROWS_MAX` rows for each name and cause, and a summary row counts the older ones. So many joins never
 * displace an offset reset.
 */
import { truncatedText } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import type { EventCause } from '@ottla/protocol/apis/10071-describe-events.ts'
import { type CoordinatorEvent, digestOf, type EventClient } from '../coordinator/runtime/events.ts'
import { NAME_LENGTH_MAX } from './connection-activity.ts'
import { CAUSES } from './event-causes.ts'
import { FairEntries, isExpired, type User } from './fair-entries.ts'

export const CAUSE_ROWS_MAX = 5
/** The longest gap between two events of one burst. */
export const BURST_GAP_MS = 10_000
/** The clients and the partitions that a row names. */
const LISTED_MAX = 3

interface RowClient {
  readonly clientId: string
  readonly address: string
}

/** The part of an event that the table and the log keep. Its size is bounded. */
export interface EventDetails {
  readonly principal: string | null
  readonly client: RowClient | null
  readonly other: RowClient | null
  readonly instanceId: string | null
  readonly reason: string | null
  readonly error: ErrorName
  readonly timeoutMs: number
  readonly partitions: readonly { topic: string; partition: number; fromOffset: number; toOffset: number }[]
  readonly partitionCount: number
  readonly offsets: number
}

export interface EventRow {
  /** See `subjectOf`. */
  readonly subject: string
  readonly cause: EventCause
  readonly user: User<EventRow>
  /** Those of the last event. Null in a summary row. */
  details: EventDetails | null
  clients: readonly RowClient[]
  hasMoreClients: boolean
  /** Whether all its events are from one burst. */
  isBurst: boolean
  count: number
  firstMs: number
  lastMs: number
  older: EventRow | null
  newer: EventRow | null
}

/** Identifies a group or a transactional id, whose name may have 32 KB. */
export function subjectOf(name: string, { isTransactional }: { readonly isTransactional: boolean }): string {
  return digestOf(`${isTransactional ? 'T' : 'G'}${name}`)
}

export function detailsOf(event: CoordinatorEvent): EventDetails {
  const { partitions = [], error = 'NONE', timeoutMs = -1, offsets = 0 } = event
  const text = (value: string | null | undefined) => (value ? truncatedText(value, NAME_LENGTH_MAX) : null)
  const clientOf = (client: EventClient | undefined) =>
    client === undefined ? null : { clientId: text(client.clientId) ?? '', address: client.clientHost.replace('/', '') }
  return {
    principal: text(event.principal),
    client: clientOf(event.client),
    other: clientOf(event.other),
    instanceId: text(event.instanceId),
    reason: text(event.reason),
    error,
    timeoutMs: Math.round(timeoutMs),
    partitions: partitions.slice(0, LISTED_MAX).map(({ topic, partition = -1, fromOffset = -1, toOffset = -1 }) => {
      return { topic: text(topic) ?? '', partition, fromOffset, toOffset }
    }),
    partitionCount: partitions.length,
    offsets,
  }
}

export interface Occurrence {
  readonly subject: string
  readonly cause: EventCause
  readonly owner: string
  readonly details: EventDetails
  readonly nowMs: number
}

export class EventTable {
  readonly #fair: FairEntries<EventRow>
  readonly #rows = new Map<string, EventRow[]>()

  constructor(rowsMax: number) {
    this.#fair = new FairEntries(rowsMax, (row) => this.#forget(row))
  }

  /** The latest time of any evicted event. */
  get evictedMs(): number {
    return this.#fair.evictedMs
  }

  add(occurrence: Occurrence): void {
    const { subject, cause, details, nowMs } = occurrence
    this.#fair.expireIfDue(nowMs)
    const user = this.#fair.userOf(occurrence.owner)
    const all = this.#rows.get(subject) ?? []
    const own = all.filter((row) => row.user === user && row.cause === cause).sort((a, b) => b.lastMs - a.lastMs)
    const row = own.find((known) => absorbs(known, occurrence))
    if (row !== undefined) return absorb(row, occurrence)
    this.#summarize(own)
    const clients = details.client === null ? [] : [details.client]
    const times = { count: 1, firstMs: nowMs, lastMs: nowMs, older: null, newer: null }
    const added = { subject, cause, user, details, clients, hasMoreClients: false, isBurst: true, ...times }
    this.#rows.set(subject, all)
    all.push(added)
    this.#fair.add(added)
  }

  rowsOf(subject: string, nowMs: number): EventRow[] {
    return this.#rows.get(subject)?.filter((row) => !isExpired(row, nowMs)) ?? []
  }

  /** Makes room among the rows of one user, name and cause, which are sorted from the newest to the oldest. */
  #summarize(rows: readonly EventRow[]): void {
    const oldest = rows.filter(({ details }) => details !== null)[CAUSE_ROWS_MAX - 1]
    if (oldest === undefined) return
    const summary = rows.find(({ details }) => details === null)
    oldest.details = null
    oldest.clients = []
    oldest.hasMoreClients = false
    if (summary === undefined) return
    oldest.count += summary.count
    oldest.firstMs = Math.min(oldest.firstMs, summary.firstMs)
    this.#fair.drop(summary)
  }

  #forget(row: EventRow): void {
    const rows = this.#rows.get(row.subject)!
    rows.splice(rows.indexOf(row), 1)
    if (rows.length === 0) this.#rows.delete(row.subject)
  }
}

function absorbs(row: EventRow, { cause, details, nowMs }: Occurrence): boolean {
  const known = row.details
  if (known === null) return false
  const { comesInBursts, sameIn } = CAUSES[cause]
  if (!sameIn.every((field) => JSON.stringify(known[field]) === JSON.stringify(details[field]))) return false
  if (comesInBursts && row.isBurst && nowMs - row.lastMs <= BURST_GAP_MS) return true
  return (
    row.clients.length <= 1 && isSameClient(known.client, details.client) && isSameClient(known.other, details.other)
  )
}

function absorb(row: EventRow, { details, nowMs }: Occurrence): void {
  const { client } = details
  if (client !== null && !row.clients.some((known) => isSameClient(known, client))) {
    if (row.clients.length < LISTED_MAX) row.clients = [...row.clients, client]
    else row.hasMoreClients = true
  }
  if (nowMs - row.lastMs > BURST_GAP_MS) row.isBurst = false
  row.details = details
  row.count++
  row.lastMs = nowMs
  row.user.used(row)
}

function isSameClient(left: RowClient | null, right: RowClient | null): boolean {
  return left?.clientId === right?.clientId && left?.address === right?.address
}
