/**
 * Tracks whether this broker has asked for other leaders because of a slow or hung disk, and may not know the outcome.
 * A broker stores the metadata before it acts on it, so that disk can hide an election from it for any length of time.
 *
 * Invariant: the request is open from before its publication until the image has every election that it has caused.
 * Meanwhile, the leaders that it concerns acknowledge only committed records (`LeaderRole.acksOneOffset`).
 */
import type { Clock } from '@ottla/base/time'
import type { ImageFreshness } from '../../cluster/membership/session-confirmation.ts'

interface SuccessorRequestOptions {
  readonly imageFreshness: Pick<ImageFreshness, 'currentAtMs' | 'refresh'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface Observation {
  /** Whether a disk is demoted or hangs. */
  readonly isNeeded: boolean
  /** Whether this broker's image shows the request. */
  readonly isPublished: boolean
}

export class SuccessorRequest {
  readonly #options: SuccessorRequestOptions
  /** When the request was last needed or published; null unless it is open. */
  #lastSeenMs: number | null = null

  constructor(options: SuccessorRequestOptions) {
    this.#options = options
  }

  get isOpen(): boolean {
    return this.#lastSeenMs !== null
  }

  /** Must be called after each check of the disks, before its result is published. */
  update({ isNeeded, isPublished }: Observation): void {
    const { imageFreshness, clock } = this.#options
    if (isNeeded || (this.isOpen && isPublished)) this.#lastSeenMs = clock.monotonicMs()
    else if (this.#lastSeenMs === null) return
    // An image without the request may also be older than the request.
    else if (imageFreshness.currentAtMs <= this.#lastSeenMs) imageFreshness.refresh()
    else this.#lastSeenMs = null
  }
}
