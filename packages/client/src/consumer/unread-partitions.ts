/**
 * Handles a partition that cannot be read at its position: retries later, resets the offset, or fails the partition.
 */
import { asError, assert } from '@ottla/base'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { Client } from '../client.ts'
import { listOffsets } from '../offsets.ts'
import { backoffMs, isRetriable } from '../retry.ts'
import { fatalError, shouldRetry } from './fetch-errors.ts'
import type { FetcherSettings } from './fetch-options.ts'
import type { PartitionPosition } from './partition-position.ts'

export interface UnreadPartitionsOptions {
  readonly settings: FetcherSettings
  /** Fails the partition with this error. */
  readonly end: (position: PartitionPosition, error: Error) => void
  /** Schedules the next fetch attempt for this time. */
  readonly wakeAt: (atMs: number) => void
  readonly signal: AbortSignal
}

export class UnreadPartitions {
  readonly #client: Client
  readonly #options: UnreadPartitionsOptions
  #isRefreshing = false

  constructor(client: Client, options: UnreadPartitionsOptions) {
    this.#client = client
    this.#options = options
  }

  /** Handles a failed request for all these positions. */
  failed(positions: readonly PartitionPosition[], error: unknown): void {
    const reason = asError(error)
    const isPassing = error instanceof ProtocolError ? shouldRetry(error) : isRetriable(error)
    for (const position of positions) {
      if (isPassing) this.retryLater(position, reason)
      else this.#options.end(position, reason)
    }
  }

  /** Handles a partition-level error in a response. */
  async onError(position: PartitionPosition, name: ErrorName): Promise<void> {
    if (name === 'OFFSET_OUT_OF_RANGE') return await this.#onOutOfRange(position, `it is not in the log`)
    const { topic, partition, offset } = position
    const error = new ProtocolError(name, `Cannot read "${topic}-${partition}" at offset ${offset}: ${name}`)
    if (shouldRetry(error)) this.retryLater(position, error)
    else this.#options.end(position, error)
  }

  /**
   * Handles log truncation, in which the new leader lacks records that this consumer has read (KIP-320). The leader
   * returns the last epoch that it has in common with the consumer. The fetch position retains that epoch, so that the
   * next leader can detect a further truncation.
   */
  async truncated(position: PartitionPosition, { epoch, endOffset }: { epoch: number; endOffset: number }) {
    if (endOffset >= position.offset) {
      // No consumed record was truncated. The next request carries the epoch that the leader returned, so the leader
      // will serve records.
      position.lastEpoch = epoch
      this.retryLater(position, new ProtocolError('UNKNOWN_LEADER_EPOCH'))
      return
    }
    if ((position.onOutOfRange ?? this.#options.settings.onOutOfRange) === 'error')
      return await this.#onOutOfRange(position, `the log was truncated to ${endOffset}`)
    position.offset = endOffset
    position.lastEpoch = epoch
  }

  /**
   * Handles OFFSET_OUT_OF_RANGE. The leader compares epochs first (KIP-320), so this error means that the fetch offset
   * is below the log start offset. The replica that then returns the log start offset may have deleted fewer records,
   * so the position is never moved back. The next request carries no epoch, because on an older broker the error may
   * instead mean that the log ends before the offset.
   */
  async #onOutOfRange(position: PartitionPosition, reason: string): Promise<void> {
    const { moves } = position
    const { onOutOfRange, rewindsRecreated: isOfGroup } = this.#options.settings
    const policy = position.onOutOfRange ?? onOutOfRange
    const offset =
      isOfGroup && policy !== 'error'
        ? await this.#offsetOfGroup(position, policy)
        : await this.offsetByPolicy(position, reason)
    // A removed partition is not reset, because its position is being committed. The next owner discovers the log start
    // offset itself.
    if (offset === null || position.isRemoved || position.moves !== moves) return
    position.offset = position.lastEpoch < 0 ? offset : Math.max(offset, position.offset)
    position.lastEpoch = -1
  }

  /**
   * A group whose next records were deleted continues at the oldest stored one, whatever its policy is, and reports the
   * loss. The policy applies to an offset beyond the end of the log.
   */
  async #offsetOfGroup({ topic, partition, offset }: PartitionPosition, policy: 'beginning' | 'end'): Promise<number> {
    const { events, ports } = this.#client
    const start = await this.#lookUp({ topic, partition, at: 'beginning' })
    const jumps = policy === 'end' && offset > start
    // The log may have grown past the offset meanwhile.
    const newOffset = jumps ? Math.min(offset, await this.#lookUp({ topic, partition, at: 'end' })) : start
    events.emit({ type: 'offset-reset', topic, partition, offset, newOffset })
    if (offset >= start) return newOffset
    const message = (): string =>
      `Up to ${start - offset} records of "${topic}-${partition}" were deleted before the group read them, at offsets ${offset} to ${start - 1}. ` +
      "The consumer continues with the oldest stored record. To avoid this, raise the topic's retention, or consume faster"
    events.warnAtTimes('OTTLA_RECORDS_DELETED', {
      key: `${topic} ${partition}`,
      nowMs: ports.clock.monotonicMs(),
      message,
    })
    return newOffset
  }

  /** Returns the offset to reset to according to the policy, or null if the partition fails. */
  async offsetByPolicy(
    position: PartitionPosition,
    reason: string,
    onOutOfRange = position.onOutOfRange ?? this.#options.settings.onOutOfRange,
  ): Promise<number | null> {
    const { topic, partition, offset } = position
    if (onOutOfRange === 'error') {
      const advice =
        'records were deleted, or the offset was never written; read from beginning, end, or another offset'
      const text = `Cannot read "${topic}-${partition}" at offset ${offset}: ${reason}; ${advice}`
      this.#options.end(position, new ProtocolError('OFFSET_OUT_OF_RANGE', text))
      return null
    }
    const newOffset = await this.#lookUp({ topic, partition, at: onOutOfRange })
    this.#client.events.emit({ type: 'offset-reset', topic, partition, offset, newOffset })
    return newOffset
  }

  async #lookUp(query: { topic: string; partition: number; at: 'beginning' | 'end' }): Promise<number> {
    const { settings, signal } = this.#options
    const [found] = await listOffsets(this.#client, [query], { isolation: settings.isolation, signal })
    assert(found !== undefined, 'Each query must have one result')
    return found.offset
  }

  /** Retries later with fresh metadata, unless the error is considered permanent. */
  retryLater(position: PartitionPosition, error: Error): void {
    if (position.isRemoved) return
    // The error may have come from the preferred read replica, so the next fetch goes to the leader.
    position.readFromLeader()
    const { clock, random } = this.#client.ports
    const nowMs = clock.monotonicMs()
    const activeMs = this.#client.activeTime.monotonicMs()
    if (position.failures === 0) position.failingSinceMs = activeMs
    position.failures++
    const known = this.#client.metadata.topic(position.topic)
    const { topic, partition, failingSinceMs } = position
    const { topicTimeoutMs } = this.#options.settings
    const failure = { topic, partition, error, failingMs: activeMs - failingSinceMs, known, topicTimeoutMs }
    const lasting = fatalError(failure)
    if (lasting !== null) return this.#options.end(position, lasting)
    position.notBeforeMs = nowMs + backoffMs(position.failures, { backoff: this.#client.backoff, random })
    if (known === undefined) this.#findTopic(position.topic)
    this.refresh()
    this.#options.wakeAt(position.notBeforeMs)
  }

  /** Requests the metadata of a topic that was evicted from the cache, because a regular refresh omits such topics. */
  #findTopic(topic: string): void {
    const options = { timeoutMs: 0, autoCreate: false, signal: this.#options.signal }
    this.#client.metadata.find(topic, options).catch(() => {})
  }

  refresh(): void {
    if (this.#isRefreshing) return
    this.#isRefreshing = true
    const done = (): void => {
      this.#isRefreshing = false
    }
    this.#client.metadata.refresh({ signal: this.#options.signal }).then(done, done)
  }
}
