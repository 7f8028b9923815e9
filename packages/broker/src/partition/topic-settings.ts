/** Computes and caches the partition and log settings of each topic under the broker's configuration. */

import type { BrokerConfig } from '@ottla/config'
import { hasHistory, type MetadataImage, type TopicImage } from '@ottla/metadata'
import type { LogSettings } from '@ottla/storage'
import { logSettings, type PartitionRules, partitionRules } from './topic-rules.ts'

const WHOLE_JITTER = 1

interface Settings {
  readonly rules: PartitionRules
  /** The log settings with the topic's maximum jitter. */
  readonly log: LogSettings
}

export class TopicSettings {
  readonly #config: BrokerConfig
  /** See `LogSettings`. */
  readonly hasChecksums: boolean
  /** The cached settings by topic image. A topic gets a new image when its own settings change. */
  readonly #settings = new WeakMap<TopicImage, Settings>()

  constructor(config: BrokerConfig, features: MetadataImage['features']) {
    this.hasChecksums = hasHistory(features)
    this.#config = config
  }

  rules(topic: TopicImage): PartitionRules {
    return this.#of(topic).rules
  }

  /** Returns the settings of one log. If the topic has no segment jitter, all its logs share the same result. */
  log(topic: TopicImage, segmentJitter: number): LogSettings {
    const { log } = this.#of(topic)
    return log.segmentJitterMs === 0 ? log : this.#logSettings(topic, segmentJitter)
  }

  #logSettings(topic: TopicImage, segmentJitter: number): LogSettings {
    return { ...logSettings(this.#config, topic, segmentJitter), hasChecksums: this.hasChecksums }
  }

  #of(topic: TopicImage): Settings {
    const known = this.#settings.get(topic)
    if (known !== undefined) return known
    const settings = {
      rules: partitionRules(this.#config, topic),
      log: this.#logSettings(topic, WHOLE_JITTER),
    }
    this.#settings.set(topic, settings)
    return settings
  }
}
