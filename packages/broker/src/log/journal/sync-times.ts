/**
 * Owns measuring which of two ways makes a few batches durable sooner: a sync of the journal, or a sync of the log's own file.
 *
 * A segment grows with each batch, so its sync also commits the metadata of the file system. The journal overwrites zeros, and needs
 * no such commit. On ext4 and XFS its sync takes a third to a half of the time. On a file system that never overwrites, and on one in
 * memory, it gains nothing. No setting tells this, so both ways are timed.
 */

export type SyncWay = 'journal' | 'own file'

/** The number of recent syncs by which a way is judged. */
const SAMPLES_MIN = 8
const SAMPLES_MAX = 32
/** A sync that is faster than this costs less than a second copy of its batches. */
const CHEAP_SYNC_MS = 0.1
/** The journal has to be so much faster: it writes the batches twice, and its times leave out the zeros and the turns of its files. */
const IDLE_FACTOR = 1.4
/** The same while a sync of the journal is running, which has to end first. */
const BUSY_FACTOR = 1.75
/** After so many syncs of one way in a row, the other way is timed again. */
const STREAK_MAX = 1024
const PROBES = 3

class RecentSyncs {
  readonly #durationsMs: number[] = []
  /**
   * The second shortest duration; null while there are too few. The longer ones include waits for the event loop, which are no
   * property of the way. The shortest one may have been served by the sync of another file.
   */
  durationMs: number | null = null

  add(durationMs: number): void {
    if (this.#durationsMs.push(durationMs) > SAMPLES_MAX) this.#durationsMs.shift()
    if (this.#durationsMs.length < SAMPLES_MIN) return
    let [shortest, second] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
    for (const ms of this.#durationsMs) {
      second = Math.min(second, Math.max(shortest, ms))
      shortest = Math.min(shortest, ms)
    }
    this.durationMs = second
  }
}

export class SyncTimes {
  readonly #recent = { journal: new RecentSyncs(), 'own file': new RecentSyncs() }
  #lastWay: SyncWay = 'own file'
  #streak = 0
  /** The way that is timed again, and how many of its syncs are missing. */
  #probe: { readonly way: SyncWay; missing: number } | null = null

  /** A sync of a few batches has ended. */
  note(way: SyncWay, durationMs: number): void {
    this.#recent[way].add(durationMs)
    this.#streak = way === this.#lastWay ? this.#streak + 1 : 1
    this.#lastWay = way
    if (this.#probe?.way === way && --this.#probe.missing === 0) this.#probe = null
    if (this.#streak === STREAK_MAX) this.#probe = { way: way === 'journal' ? 'own file' : 'journal', missing: PROBES }
  }

  /** The way for the next few batches. `isJournalBusy`: a sync of the journal is running. */
  choose(isJournalBusy: boolean): SyncWay {
    const ownMs = this.#recent['own file'].durationMs
    const journalMs = this.#recent.journal.durationMs
    if (ownMs === null || ownMs < CHEAP_SYNC_MS || this.#probe?.way === 'own file') return 'own file'
    if (journalMs === null || this.#probe !== null) return isJournalBusy ? 'own file' : 'journal'
    return journalMs * (isJournalBusy ? BUSY_FACTOR : IDLE_FACTOR) < ownMs ? 'journal' : 'own file'
  }
}
