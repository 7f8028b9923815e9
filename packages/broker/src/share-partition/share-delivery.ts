/** The partition leader's side of share groups: share sessions and the records that consumers have acquired. */
import type { Clock } from '@ottla/base/time'
import { type BrokerConfig, TopicConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import type { Partitions } from '../partition/partitions.ts'
import type { SessionCapacity } from '../quotas/session-capacity.ts'
import { type DeadLetterParts, DeadLetters } from './dead-letters.ts'
import { ShareCounters } from './share-counters.ts'
import { SharePartitions, type SharePartitionsOptions } from './share-partitions.ts'
import type { SharePersister } from './share-persister.ts'
import { ShareRetention } from './share-retention.ts'
import { ShareSessions } from './share-sessions.ts'
import { type ShareSettings, shareSettings } from './share-settings.ts'

export interface ShareDeliveryOptions
  extends Omit<DeadLetterParts, 'settings' | 'counts'>,
    Pick<SharePartitionsOptions, 'onEvent'> {
  readonly partitions: Pick<Partitions, 'find' | 'deleteRecords'>
  readonly persister: SharePersister
  readonly config: () => BrokerConfig
  readonly image: () => MetadataImage
  readonly newestImage: () => Promise<MetadataImage>
  readonly shareCapacity: SessionCapacity
  readonly clock: Clock
}

export class ShareDelivery {
  readonly partitions: SharePartitions
  readonly sessions: ShareSessions
  readonly retention: ShareRetention
  readonly counters = new ShareCounters()
  readonly #options: ShareDeliveryOptions

  constructor(options: ShareDeliveryOptions) {
    this.#options = options
    const settings = (groupId: string): ShareSettings => this.settings(groupId)
    this.partitions = new SharePartitions({
      ...options,
      settings,
      delayMs: (topicId) => this.#delayMs(topicId),
      deadLetters: new DeadLetters({ ...options, settings, counts: this.counters.deadLetters }),
      counters: this.counters,
    })
    this.sessions = new ShareSessions({
      sessionsMax: () => options.config().int('group.share.max.share.sessions'),
      capacity: options.shareCapacity,
      timers: options.timers,
      holdsRecords: ({ groupId, memberId }) => this.partitions.of(groupId).some((one) => one.hasRecordsOf(memberId)),
      onEnded: ({ groupId, memberId }) => {
        options.probes?.reach('share.session-ended')
        this.partitions.release(groupId, memberId)
        this.#leaveIfUnused(groupId)
      },
    })
    this.retention = new ShareRetention({
      ...options,
      open: (groupId, partition) => this.partitions.open(groupId, partition),
      onIdle: (groupId) => this.#leaveIfUnused(groupId),
      deleteRecords: (partition, offset) => options.partitions.deleteRecords(partition, offset),
    })
  }

  #leaveIfUnused(groupId: string): void {
    if (!this.sessions.hasGroup(groupId) && this.retention.groupId !== groupId) this.partitions.leave(groupId)
  }

  /** Whether the `share.version` feature enables share groups in the cluster. */
  get isEnabled(): boolean {
    return (this.#options.image().features.levels.get('share.version') ?? 0) >= 1
  }

  #delayMs(topicId: string): number {
    const { image, config } = this.#options
    const topic = image().topicsById.get(topicId)
    return topic === undefined ? 0 : new TopicConfig(config(), topic.configs).number('share.delivery.delay.ms')
  }

  settings(groupId: string): ShareSettings {
    return shareSettings(this.#options.image(), this.#options.config(), groupId)
  }
}
