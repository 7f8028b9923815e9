/**
 * Owns the rules by which a log gives its new batches to the journal, or syncs its own file. The journal has two advantages:
 *
 * - **It shares one sync among all logs.** That gains nothing while the disk can sync the own files of all these logs at the same time.
 *   The more bytes they have, the longer their own syncs may take. A log with many new bytes always syncs its own file, unless many other
 *   files wait for a sync.
 * - **The sync of a small group is faster** on most file systems (sync-times.ts). There even a single log uses the journal.
 */
import { assert } from '@ottla/base/assert.ts'
import type { SyncQueue } from '@ottla/base/disk/sync-queue.ts'
import type { Clock } from '@ottla/base/time/clock.ts'
import { SMALL_GROUP_BYTES_MAX } from './group-writer.ts'
import { SyncTimes, type SyncWay } from './sync-times.ts'

/** The sync of a larger range costs less than writing it twice. */
const RANGE_BYTES_MAX = 20 * 1024
/**
 * The same while many files wait for a sync. Logs that have gathered much meanwhile would otherwise stay with their own syncs, and these
 * slow.
 */
const BUSY_RANGE_BYTES_MAX = 64 * 1024
/** Many files wait if a log would get its own sync only after so many times the duration of one. */
const BUSY_TURNS = 8
/** For so many bytes that need not be written twice a log waits for the duration of one more sync. */
const TURN_BYTES = 8 * 1024
/**
 * With more bytes in the journal alone, a log syncs its own file if the disk has room for that. Its producers would otherwise wait for
 * megabytes at once when the log settles.
 */
const UNSETTLED_BYTES_MAX = 256 * 1024

/** For tests. */
export interface ChoiceLimits {
  /** How many logs at one time may sync their own files. Default: any number, while the disk is not busy. */
  readonly ownSyncsMax?: number
  /** Default: `RANGE_BYTES_MAX`. */
  readonly rangeBytesMax?: number
}

interface SyncChoiceOptions extends ChoiceLimits {
  readonly syncs: SyncQueue
  readonly clock: Clock
  /** The log directory. */
  readonly directory: string
}

interface JournalState {
  /** The bytes of the log that are durable in the journal alone. */
  readonly unsettledBytes: number
  /** The size of the next group so far. */
  readonly groupBytes: number
  readonly isSyncing: boolean
}

export class SyncChoice {
  readonly #options: SyncChoiceOptions
  readonly #ownSyncsMax: number
  readonly #rangeBytesMax: number
  readonly #times = new SyncTimes()
  /** The logs whose next round of syncing is due and has not begun. */
  #dueLogs = 0

  constructor(options: SyncChoiceOptions) {
    this.#options = options
    this.#ownSyncsMax = options.ownSyncsMax ?? Number.POSITIVE_INFINITY
    this.#rangeBytesMax = options.rangeBytesMax ?? RANGE_BYTES_MAX
  }

  /** The next round of a log has become due, or is not due any more. */
  noteDue(isDue: boolean): void {
    this.#dueLogs += isDue ? 1 : -1
    assert(this.#dueLogs >= 0, 'A round is due before it begins')
  }

  /** Whether the journal makes so many new bytes of a log durable sooner, even if it shares its sync with no other log. */
  isJournalFaster(bytes: number, { unsettledBytes, groupBytes, isSyncing }: JournalState): boolean {
    if (bytes > this.#rangeBytesMax || unsettledBytes >= UNSETTLED_BYTES_MAX) return false
    const staysSmall = groupBytes + (1 + this.#dueLogs) * bytes <= SMALL_GROUP_BYTES_MAX
    return staysSmall && this.#times.choose(isSyncing) === 'journal'
  }

  /** Whether a log with so many new bytes should share the sync of the next group. `isGroupOpen`: that group has entries. */
  isWorthSharing(bytes: number, isGroupOpen: boolean): boolean {
    // `areOwnSyncsBetter` would usually come to the same result, but only after the batches were copied.
    if (!isGroupOpen && this.#fitInto(1 + this.#dueLogs, 1)) return false
    if (bytes <= this.#rangeBytesMax) return true
    const { syncs, directory } = this.#options
    return bytes <= BUSY_RANGE_BYTES_MAX && syncs.turnsFor(1, directory) > BUSY_TURNS
  }

  /** Whether the logs of a complete group should sync their own files after all. */
  areOwnSyncsBetter(logs: number, groupBytes: number): boolean {
    return this.#fitInto(logs, 1 + Math.floor(groupBytes / logs / TURN_BYTES))
  }

  /** Whether the disk syncs the files of so many logs within so many times the duration of one sync. */
  #fitInto(logs: number, turns: number): boolean {
    const { syncs, directory } = this.#options
    return logs <= this.#ownSyncsMax && syncs.turnsFor(logs, directory) <= turns
  }

  /** A sync of so many bytes begins. The caller calls the result when it has succeeded. Null: it is too large to be compared. */
  time(way: SyncWay, bytes: number): (() => void) | null {
    if (bytes > (way === 'journal' ? SMALL_GROUP_BYTES_MAX : this.#rangeBytesMax)) return null
    const { clock } = this.#options
    const startedMs = clock.monotonicMs()
    return () => this.#times.note(way, clock.monotonicMs() - startedMs)
  }
}
