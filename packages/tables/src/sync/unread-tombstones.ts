/**
 * Detects that compaction may have removed a tombstone before the table got it, so that the view of the newest rows
 * keeps a deleted key.
 *
 * A tombstone stays for `delete.retention.ms` after it was appended. So one can be lost only if offsets are missing
 * from what is read, and the table was last complete longer ago than that. A client cannot see what the missing offsets
 * held.
 */
import type { Logger } from '@ottla/base/logging'
import { DAY_MS, formatIsoTime } from '@ottla/base/time'
import { READ_MS } from '../table/progress.ts'
import type { TableState } from '../table/topic-table.ts'
import { compactionOf, type TopicSource } from './topic-extent.ts'

/** Holds the time from which tombstones may be missing, until a user accepts that. */
const UNREAD_PROPERTY = 'ottla.unread-since'

interface Options extends Omit<TopicSource, 'signal'> {
  readonly skipsLost: boolean
  readonly logger: Logger
}

/** What one cycle has read. */
interface Reading {
  /** With a lag of 0, the table now has all that was stable at this time. */
  readonly asOfMs: number
  readonly lag: number
  /**
   * When this process last found the table complete. Idle cycles commit nothing, so the table knows only an earlier
   * time.
   */
  readonly caughtUpMs: number
  readonly hasGaps: boolean
}

/** Logs each warning once. */
export class UnreadTombstones {
  readonly #options: Options
  #hasReportedLoss = false
  #hasReportedDenial = false

  constructor(options: Options) {
    this.#options = options
  }

  /** Repeats an earlier finding, unless the user accepts it. That needs a commit. */
  recall(table: Pick<TableState, 'properties'>): 'accepted' | null {
    if (this.#options.skipsLost && UNREAD_PROPERTY in table.properties) return 'accepted'
    this.#report(table)
    return null
  }

  /** Returns the table properties to commit with the records. */
  async check(base: TableState, { asOfMs, lag, caughtUpMs, hasGaps }: Reading): Promise<Record<string, string | null>> {
    const { client, skipsLost } = this.#options
    const isNew = base.topicId === null
    // Earlier releases and a replay leave only the table's history to go by.
    const storedMs = Number(base.properties[READ_MS]) || (base.historyMs ?? 0)
    const sinceMs = isNew ? asOfMs : Math.max(storedMs, caughtUpMs)
    const read = { [READ_MS]: String(lag === 0 ? asOfMs : sinceMs), ...(skipsLost && { [UNREAD_PROPERTY]: null }) }
    if (!hasGaps || isNew || UNREAD_PROPERTY in base.properties) return read
    const retentionMs = await this.#retentionMs()
    if (client.ports.clock.wallMs() - sinceMs < retentionMs) return read
    const properties = { [UNREAD_PROPERTY]: String(sinceMs) }
    this.#report({ properties })
    return { ...properties, ...read }
  }

  async #retentionMs(): Promise<number> {
    const settings = await compactionOf(this.#options)
    if (settings !== null) return settings.deleteRetentionMs
    if (!this.#hasReportedDenial) {
      const message = 'Cannot read delete.retention.ms; assuming one day. Allow DescribeConfigs on the topic'
      this.#options.logger.warn(message, { event: 'table.settings-denied' })
    }
    this.#hasReportedDenial = true
    return DAY_MS
  }

  #report(table: Pick<TableState, 'properties'>): void {
    const warning = unreadWarningOf(table)
    if (warning === null || this.#hasReportedLoss) return
    this.#hasReportedLoss = true
    this.#options.logger.warn(warning, { event: 'table.tombstones-unread' })
  }
}

/** What may be wrong with the view of a table, with the remedy, or null. */
export function unreadWarningOf({ properties }: Pick<TableState, 'properties'>): string | null {
  const sinceMs = Number(properties[UNREAD_PROPERTY])
  if (!Number.isSafeInteger(sinceMs)) return null
  return (
    `Compaction may have removed tombstones unread, because the table fell behind for longer than delete.retention.ms after ${formatIsoTime(sinceMs)}. ` +
    'Its view may then show deleted keys. For a right view, sync into a new table with --table NAME. To accept it, sync once with --skip-lost'
  )
}
