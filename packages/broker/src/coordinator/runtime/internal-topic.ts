/**
 * The internal topic of a coordinator, and the mapping from a key (a group id or a transactional id) to its partition.
 * The topic is created on first use; concurrent callers share one attempt.
 */

import { type Logger, taskFields } from '@ottla/base/logging'
import type { BrokerConfig } from '@ottla/config'
import type { MetadataImage, PartitionImage, TopicImage, Uuid } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { partitionOfKey } from '@ottla/protocol/persisted/key-partition.ts'
import type { ControllerClient } from '../../cluster/commands/controller-client.ts'
import { independentCount } from '../../cluster/controller/broker-hosts.ts'
import { automaticTopic } from '../../cluster/controller/internal-topics.ts'
import { likelySuccessor } from '../../cluster/controller/partition-change.ts'
import type { Partition } from '../../partition/partition.ts'

export interface InternalTopicOptions {
  readonly topicName: string
  readonly brokerId: number
  /** The open partitions of this broker. */
  readonly partitions: {
    find(topicId: Uuid, index: number): Partition | undefined
    isOffline(topicId: Uuid, index: number): boolean
  }
  readonly controller: ControllerClient
  /** `config` and `image` return the latest configuration and metadata image. */
  readonly config: () => BrokerConfig
  readonly image: () => MetadataImage
  readonly logger: Logger
}

export class InternalTopic {
  readonly #options: InternalTopicOptions
  #making: Promise<void> | null = null

  constructor(options: InternalTopicOptions) {
    this.#options = options
  }

  get image(): TopicImage | undefined {
    return this.#options.image().topicsByName.get(this.#options.topicName)
  }

  /** The partition that owns the key, or undefined if the topic does not exist. */
  partitionOf(key: string): PartitionImage | undefined {
    const partitions = this.image?.partitions
    return partitions?.[partitionOfKey(key, partitions.length)]
  }

  /** The partition that owns the key, if this broker leads it. */
  ledPartitionOf(key: string): Partition | undefined {
    const image = this.partitionOf(key)
    const partition = image && this.#options.partitions.find(this.image!.id, image.index)
    return partition?.isLeader === true ? partition : undefined
  }

  /**
   * Like `partitionOf`, but creates the topic if it is missing. Returns undefined if the topic cannot be created now;
   * the reason is logged, and the client retries.
   */
  async createdPartitionOf(key: string): Promise<PartitionImage | undefined> {
    if (this.image === undefined) {
      this.#making ??= this.#make().finally(() => {
        this.#making = null
      })
      await this.#making
    }
    return this.partitionOf(key)
  }

  /** The partition whose leader coordinates the key, or undefined if the coordinator is currently unknown. */
  async coordinatingPartitionOf(key: string): Promise<PartitionImage | undefined> {
    const partition = await this.createdPartitionOf(key)
    const { brokerId, partitions } = this.#options
    const topicId = this.image?.id
    if (topicId === undefined || partition?.leader !== brokerId) return partition
    if (partitions.isOffline(topicId, partition.index)) return undefined
    const isAbandoned = partitions.find(topicId, partition.index)?.leaderRole?.isAbandoned === true
    return isAbandoned ? { ...partition, leader: likelySuccessor(partition) } : partition
  }

  async #make(): Promise<void> {
    const { topicName: name, controller, config, image, logger } = this.#options
    const [outcome] = await controller.createTopics([automaticTopic(name, config(), independentCount(image()))], {
      validateOnly: false,
    })
    if (!(outcome instanceof ProtocolError) || outcome.error === 'TOPIC_ALREADY_EXISTS') return
    logger.warn(
      `Failed to create internal topic ${name}; requests that depend on it cannot be served yet: ${outcome.message}`,
      {
        event: 'internal-topic.creation-failed',
        ...taskFields('internal-topics', name),
        error: outcome,
      },
    )
  }
}
