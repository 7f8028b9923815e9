/** Owns what a member knows about the offset that its group has committed for one partition, also while commits are in flight. Pure. */

export interface StoredOffset {
  readonly offset: number
  /** −1 if unknown. */
  readonly leaderEpoch: number
}

interface Doubt {
  /** The group's offset before the in-doubt commit. */
  readonly before: StoredOffset | null
  /** The largest offset of such a commit. A lower one must not replace it. */
  floor: number | null
}

export class GroupOffset {
  /** Null if the group has none, or if it is unknown. */
  #committed: StoredOffset | null = null
  /** The offset of the latest commit, until it is stored. */
  #sentOffset: number | null = null
  #doubt: Doubt | null = null
  /** Open transactions that contain an offset of the partition. A commit beside them could replace it with a lower one. */
  transactionCount = 0

  /** Null if the group has none, or if it is unknown. */
  get committedOffset(): number | null {
    return this.#committed?.offset ?? null
  }

  /** Whether a commit has failed but may still have been stored. */
  get isInDoubt(): boolean {
    return this.#doubt !== null
  }

  /** Whether committing this offset could change the group's offset, without moving it below an in-doubt commit. */
  needs(offset: number): boolean {
    if (offset === this.#committed?.offset && this.#sentOffset === null) return false
    return offset >= (this.#doubt?.floor ?? 0)
  }

  sending(offset: number): void {
    this.#sentOffset = offset
  }

  stored(stored: StoredOffset): void {
    this.#committed = stored
    this.#doubt = null
    if (this.#sentOffset === stored.offset) this.#sentOffset = null
  }

  forget(): void {
    this.#committed = null
  }

  doubt(offset: number): void {
    this.#doubt ??= { before: this.#committed, floor: null }
    this.#doubt.floor = Math.max(offset, this.#doubt.floor ?? 0)
    this.#committed = null
  }

  /** Allows lower offsets again, after the log was truncated. */
  dropFloor(): void {
    if (this.#doubt !== null) this.#doubt.floor = null
  }

  endDoubt(): void {
    this.#doubt = null
  }

  /**
   * Resolves the doubt with the group's committed offset. Returns whether that offset comes from an in-doubt commit. An earlier offset may
   * be higher than those in doubt, after a seek or a truncation. After a truncation it may also be equal, with another leader epoch.
   */
  resolve(committed: StoredOffset | undefined): boolean {
    const doubt = this.#doubt
    if (doubt === null) return false
    this.#doubt = null
    if (committed === undefined) return false
    this.#committed = committed
    const { offset, leaderEpoch } = committed
    const isUnchanged = offset === doubt.before?.offset && leaderEpoch === doubt.before.leaderEpoch
    return !isUnchanged && offset <= (doubt.floor ?? offset)
  }
}
