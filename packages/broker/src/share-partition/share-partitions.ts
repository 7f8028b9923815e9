/**
 * The share partitions of this broker, by group. Each is created by the first fetch that requests it, and removed when
 * its last consumer leaves.
 */
import { getOrInsert, type LimitUse, SampledLimit } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timers } from '@ottla/base/time'
import type { Partition } from '../partition/partition.ts'
import type { DeadLetters } from './dead-letters.ts'
import { ALL_RANGES_MAX } from './due-index.ts'
import { DueTimes } from './due-times.ts'
import { ALL_RUNS_MAX } from './finished-records.ts'
import type { SharedLimits } from './in-flight-records.ts'
import type { ShareCounters } from './share-counters.ts'
import { SharePartition, type SharePartitionOptions } from './share-partition.ts'
import type { SharePersister } from './share-persister.ts'
import type { ShareSettings } from './share-settings.ts'

export interface SharePartitionsOptions extends WithProbes, Pick<SharePartitionOptions, 'onEvent'> {
  readonly persister: SharePersister
  readonly settings: (groupId: string) => ShareSettings
  readonly newestImage: () => Promise<unknown>
  /** Returns the topic's `share.delivery.delay.ms`. */
  readonly delayMs: (topicId: string) => number
  readonly deadLetters: Pick<DeadLetters, 'write'>
  readonly counters: ShareCounters
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

export class SharePartitions {
  readonly #options: SharePartitionsOptions
  readonly #dueTimes = new DueTimes()
  readonly #groups = new Map<string, Map<string, SharePartition>>()
  /** The final state write of each closed share partition. */
  readonly #lastWrites = new Map<string, Promise<unknown>>()
  readonly #limits: Record<keyof SharedLimits, SampledLimit>

  constructor(options: SharePartitionsOptions) {
    this.#options = options
    const { clock } = options
    const sumOf = (limit: keyof SharedLimits) => () => this.all().reduce((sum, one) => sum + one.usedOf(limit), 0)
    this.#limits = {
      finishedRuns: new SampledLimit({
        name: 'share_finished_runs',
        max: ALL_RUNS_MAX,
        clock,
        sum: sumOf('finishedRuns'),
      }),
      delayedRanges: new SampledLimit({
        name: 'share_delayed_ranges',
        max: ALL_RANGES_MAX,
        clock,
        sum: sumOf('delayedRanges'),
      }),
    }
  }

  limits(): LimitUse[] {
    return Object.values(this.#limits).map(({ use }) => use)
  }

  find(groupId: string, topicId: string, partition: number): SharePartition | undefined {
    return this.#groups.get(groupId)?.get(`${topicId}:${partition}`)
  }

  /**
   * Returns the group's share partition, and creates it if necessary. This broker must be the leader of the partition.
   */
  open(groupId: string, partition: Partition): SharePartition {
    const { topicId, index } = partition
    const known = this.find(groupId, topicId, index)
    if (known?.partition === partition) {
      known.cancelLeave()
      return known
    }
    known?.close()
    const key = `${topicId}:${index}`
    const { persister, settings, delayMs, deadLetters, counters, clock, timers, logger, probes } = this.#options
    const opened = new SharePartition({
      id: { groupId, topicId, partition: index },
      partition,
      persister,
      settings: () => settings(groupId),
      newestImage: this.#options.newestImage,
      onEvent: this.#options.onEvent,
      delayMs: () => delayMs(topicId),
      dueTimes: this.#dueTimes,
      limits: this.#limits,
      counters,
      deadLetters,
      clock,
      timers,
      logger,
      probes,
      after: this.#lastWrites.get(`${groupId} ${key}`) ?? Promise.resolve(),
      onEnded: (ended) => this.#ended(ended, key),
    })
    getOrInsert(this.#groups, groupId, () => new Map()).set(key, opened)
    return opened
  }

  #ended({ id: { groupId }, lastWrite }: SharePartition, key: string): void {
    const group = this.#groups.get(groupId)
    group?.delete(key)
    if (group?.size === 0) this.#groups.delete(groupId)
    const name = `${groupId} ${key}`
    this.#lastWrites.set(name, lastWrite)
    void lastWrite.then(() => {
      if (this.#lastWrites.get(name) === lastWrite) this.#lastWrites.delete(name)
    })
  }

  *all(): Generator<SharePartition> {
    for (const group of this.#groups.values()) yield* group.values()
  }

  /** Called when the consumer has left this broker. */
  release(groupId: string, memberId: string): void {
    for (const one of this.of(groupId)) one.release(memberId)
  }

  /** Called when the group's last consumer has left this broker. */
  leave(groupId: string): void {
    for (const one of this.of(groupId)) one.leave()
  }

  /** Returns the share partitions of one group. */
  of(groupId: string): readonly SharePartition[] {
    return [...(this.#groups.get(groupId)?.values() ?? [])]
  }
}
