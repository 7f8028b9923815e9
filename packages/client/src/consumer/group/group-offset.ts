/**
 * Tracks a member's view of its group's committed offset for one partition, including while commits are in flight. This
 * module has no side effects.
 */

export interface StoredOffset {
  readonly offset: number
  /** −1 if unknown. */
  readonly leaderEpoch: number
}

interface InDoubtCommit {
  /** The group's offset before the in-doubt commit. */
  readonly before: StoredOffset | null
  /** The highest offset of the in-doubt commits. It must not be overwritten with a lower offset. */
  floor: number | null
}

export class GroupOffset {
  /** The group's committed offset, or null if the group has none or it is unknown. */
  #committed: StoredOffset | null = null
  /** The offset of the latest commit, until the coordinator has stored it. */
  #sentOffset: number | null = null
  #inDoubt: InDoubtCommit | null = null
  /**
   * The number of open transactions that contain an offset of this partition. A concurrent commit could overwrite that
   * offset with a lower one.
   */
  transactionCount = 0

  /** The group's committed offset, or null if the group has none or it is unknown. */
  get committedOffset(): number | null {
    return this.#committed?.offset ?? null
  }

  /** Whether a commit has failed but may still have been stored. */
  get isInDoubt(): boolean {
    return this.#inDoubt !== null
  }

  /** Whether committing this offset could change the group's offset, without moving it below an in-doubt commit. */
  needs(offset: number): boolean {
    if (offset === this.#committed?.offset && this.#sentOffset === null) return false
    return offset >= (this.#inDoubt?.floor ?? 0)
  }

  /** Whether an open transaction contains a higher offset. */
  isBelowTransaction(offset: number): boolean {
    return this.transactionCount > 0 && offset < (this.#sentOffset ?? offset)
  }

  sending(offset: number): void {
    this.#sentOffset = offset
  }

  stored(stored: StoredOffset): void {
    this.#committed = stored
    this.#inDoubt = null
    if (this.#sentOffset === stored.offset) this.#sentOffset = null
  }

  forget(): void {
    this.#committed = null
  }

  markInDoubt(offset: number): void {
    this.#inDoubt ??= { before: this.#committed, floor: null }
    this.#inDoubt.floor = Math.max(offset, this.#inDoubt.floor ?? 0)
    this.#committed = null
  }

  /** Allows lower offsets to be committed again, after the log was truncated. */
  dropFloor(): void {
    if (this.#inDoubt !== null) this.#inDoubt.floor = null
  }

  clearInDoubt(): void {
    this.#inDoubt = null
  }

  /**
   * Resolves the in-doubt commits, given the group's committed offset. Returns whether that offset was stored by an
   * in-doubt commit. After a seek or a log truncation, a previously committed offset may be higher than the in-doubt
   * offsets. After a truncation, that offset may also equal an in-doubt offset but have a different leader epoch.
   */
  resolve(committed: StoredOffset | undefined): boolean {
    const inDoubt = this.#inDoubt
    if (inDoubt === null) return false
    this.#inDoubt = null
    if (committed === undefined) return false
    this.#committed = committed
    const { offset, leaderEpoch } = committed
    const isUnchanged = offset === inDoubt.before?.offset && leaderEpoch === inDoubt.before.leaderEpoch
    return !isUnchanged && offset <= (inDoubt.floor ?? offset)
  }
}
