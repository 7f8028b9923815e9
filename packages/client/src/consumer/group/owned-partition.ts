/**
 * One assigned partition. Connects its progress state machine (partition-progress.ts) to the fetch position, the
 * running handlers, and the callers that wait for those handlers.
 */
import { Notifier } from '@ottla/base'
import { ZERO_UUID } from '@ottla/protocol'
import type { Fetcher } from '../fetcher.ts'
import type { SeekTarget } from '../group-consumer-options.ts'
import { PartitionPosition } from '../partition-position.ts'
import type { StoredOffset } from './group-offset.ts'
import type { GroupPartition } from './membership.ts'
import type { CommittedOffset, NewOffset } from './offset-requests.ts'
import { PartitionProgress } from './partition-progress.ts'

/** The delivery in progress: see delivery.ts. */
interface Holder {
  abort(reason: string): void
  drain(): void
}

export class OwnedPartition implements GroupPartition {
  readonly topic: string
  readonly partition: number
  /** Null until the start position is known. */
  position: PartitionPosition | null = null
  /** Identifies the latest `seek` call, so that a superseded call has no effect if its offset lookup finishes late. */
  latestSeek: { readonly to: SeekTarget } | null = null
  /** Whether the deadline of `close` has aborted a handler, whose records no commit may cover. */
  hasAbortedWork = false
  readonly #progress = new PartitionProgress()
  readonly #fetcher: Fetcher
  /** The id of the topic to which the progress refers. */
  #topicId: string = ZERO_UUID
  #delivery: Holder | null = null
  readonly #released = new Notifier()
  #backoff: AbortController | null = null
  #isNotified = false
  #rewinds = { offset: -1, count: 0 }

  constructor({ topic, partition }: GroupPartition, fetcher: Fetcher) {
    this.topic = topic
    this.partition = partition
    this.#fetcher = fetcher
  }

  /**
   * Returns the partition's progress, after discarding its offsets if the fetcher has detected that the topic was
   * recreated.
   */
  get progress(): PartitionProgress {
    const topicId = this.position?.topicId ?? ZERO_UUID
    if (topicId !== this.#topicId) {
      if (this.#topicId !== ZERO_UUID) this.#progress.topicRecreated()
      this.#topicId = topicId
    }
    return this.#progress
  }

  /**
   * Sets the start position. `row` is the result of the offset lookup, if there was one. The caller adds the position
   * to the fetcher.
   */
  start(offset: number, row: CommittedOffset | undefined): PartitionPosition {
    const committed = row !== undefined && row.offset >= 0 ? row : undefined
    const { topic, partition } = this
    this.position = new PartitionPosition({ topic, partition, offset, untilOffset: Number.POSITIVE_INFINITY })
    this.position.lastEpoch = committed?.leaderEpoch ?? -1
    // If the topic is recreated before the first fetch, the fetcher starts over, and the coordinator rejects a commit
    // of this offset.
    this.position.topicId = row?.topicId ?? ZERO_UUID
    this.position.isPaused = this.progress.isPaused
    if (committed === undefined) this.progress.seek(offset)
    else this.progress.startAt(committed)
    return this.position
  }

  /** Called when a delivery begins. */
  hold(delivery: Holder): void {
    this.#delivery = delivery
  }

  /** Called when the delivery has ended. */
  release(): void {
    this.#delivery = null
    this.#released.notifyAll()
  }

  /** Resolves when no delivery is in progress, or the partition is lost. */
  async released(): Promise<void> {
    if (this.#delivery !== null) await this.#released.wait()
  }

  /** Returns the signal for a retry backoff. It aborts if the record will not be retried. */
  beginBackoff(): AbortSignal {
    this.#backoff = new AbortController()
    return this.#backoff.signal
  }

  pause(): void {
    this.progress.pause()
    if (this.position !== null) this.#fetcher.pause(this.position)
  }

  resume(): void {
    this.progress.resume()
    if (this.position !== null) this.#fetcher.resume(this.position)
  }

  /**
   * Seeks to this offset, even if the start position is not known yet. If the partition is being revoked, this only
   * sets the offset to commit, because a handler that seeks back to its record has not processed that record.
   */
  seek(offset: number): void {
    if (!this.progress.isReadable) return this.progress.seek(offset)
    if (this.position === null) return this.#fetcher.add([this.start(offset, undefined)])
    this.progress.seek(offset)
    this.#delivery?.abort('the application has called seek')
    this.#endBackoff()
    this.#fetcher.moveTo(this.position, offset)
  }

  /**
   * Delivers the uncommitted records again if their transaction was aborted, and returns whether there are any. No
   * delivery may be in progress.
   */
  rewind(): boolean {
    const offset = this.progress.rewind()
    if (offset === null) return false
    this.#rewinds = { offset, count: offset === this.#rewinds.offset ? this.#rewinds.count + 1 : 1 }
    if (this.progress.isReadable) this.#fetcher.moveTo(this.position!, offset)
    return true
  }

  /** The number of consecutive rewinds to the same offset. */
  get rewindCount(): number {
    return this.#rewinds.count
  }

  /** Stops delivering records. The caller then removes the position from the fetcher. */
  stop(): void {
    this.#catchUp()
    this.progress.stop()
    this.#delivery?.drain()
    this.#endBackoff()
  }

  lose(): void {
    this.progress.lose()
    this.#delivery?.abort('the member has lost the partition')
    this.#endBackoff()
    this.release()
  }

  /** Whether `onRevoked` or `onLost` has been called for the partition. */
  get isNotified(): boolean {
    return this.#isNotified
  }

  /** Returns false if the application was already notified that the partition is revoked or lost. */
  revoke(): boolean {
    if (this.#isNotified || this.progress.isLost) return false
    this.#isNotified = true
    return true
  }

  /**
   * The offset of the first unprocessed record, after any transaction markers that the fetcher has passed. Null until
   * it is known.
   */
  nextOffset(): number | null {
    this.#catchUp()
    return this.progress.doneOffset
  }

  /** Returns the offset to commit, or null if there is none. */
  uncommitted(): NewOffset | null {
    this.#catchUp()
    const due = this.progress.uncommitted()
    return due === null ? null : this.offsetAt(due)
  }

  offsetAt({ offset, leaderEpoch }: StoredOffset): NewOffset {
    return { topic: this.topic, partition: this.partition, offset, leaderEpoch, topicId: this.#topicId }
  }

  #catchUp(): void {
    const { position } = this
    if (position === null || this.#fetcher.holds(position)) return
    this.progress.drained({ offset: position.offset, leaderEpoch: position.lastEpoch })
  }

  #endBackoff(): void {
    this.#backoff?.abort()
    this.#backoff = null
  }
}
