/**
 * Finds the user that loses the next entry of a full table: the one with the most entries, and among equals the one with
 * the least recently used entry. It is a binary heap, because each of 20,000 devices may be a user of its own.
 *
 * A use of an entry does not touch the heap. So a user's place may rest on a time that is too early, which `first`
 * corrects when that user reaches the top.
 */

export interface RankedUser {
  readonly size: number
  readonly oldest: { readonly lastMs: number } | null
  /** The index in the heap, or −1. */
  place: number
  /** The last use of its oldest entry, when the user got its place. */
  placedMs: number
}

export class EvictionOrder<User extends RankedUser> {
  readonly #heap: User[] = []

  /** Must be called after each change of the user's size. A user without entries leaves the order. */
  update(user: User): void {
    if (user.oldest !== null) {
      user.placedMs = user.oldest.lastMs
      this.#settle(user, user.place < 0 ? this.#heap.length : user.place)
      return
    }
    const last = this.#heap.pop()!
    if (last !== user) this.#settle(last, user.place)
    user.place = -1
  }

  /** Requires at least one user. */
  first(): User {
    for (;;) {
      const user = this.#heap[0]!
      if (user.placedMs === user.oldest!.lastMs) return user
      this.update(user)
    }
  }

  /** Moves the user up or down from `start`, until the heap is in order. */
  #settle(user: User, start: number): void {
    const heap = this.#heap
    let at = start
    while (at > 0 && isBefore(user, heap[(at - 1) >> 1]!)) at = this.#move((at - 1) >> 1, at)
    for (let child = 2 * at + 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++
      if (!isBefore(heap[child]!, user)) break
      at = this.#move(child, at)
    }
    heap[at] = user
    user.place = at
  }

  /** Returns the place that has become free. */
  #move(from: number, to: number): number {
    const user = this.#heap[from]!
    this.#heap[to] = user
    user.place = to
    return from
  }
}

function isBefore(user: RankedUser, other: RankedUser): boolean {
  return user.size === other.size ? user.placedMs < other.placedMs : user.size > other.size
}
