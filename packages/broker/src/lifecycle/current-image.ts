/**
 * The newest metadata image of a broker, and the settings of the broker with the dynamic ones of that image. `publish` is the one
 * function by which a new image reaches all parts.
 */
import { assert } from '@ottla/base/assert.ts'
import type { Logger } from '@ottla/base/logging/logger.ts'
import { type BrokerConfig, dynamicOverrides, NO_OVERRIDES } from '../config.ts'
import { checkFinalized, type SupportedFeature } from '../metadata/image/features.ts'
import { emptyImage, type MetadataImage } from '../metadata/image/metadata-image.ts'
import { logBrokerChanges } from '../metadata/membership/broker-changes-log.ts'
import { UnequalProtection } from '../metadata/membership/unequal-protection.ts'

/** A part that takes over each new image, synchronously. */
export interface ImageReceiver {
  publish(image: MetadataImage, config: BrokerConfig): void
}

export interface CurrentImageOptions {
  /** The settings without the dynamic ones. */
  readonly config: BrokerConfig
  /** What this process can work at. */
  readonly features: readonly SupportedFeature[]
  readonly logger: Logger
}

export class CurrentImage {
  readonly #options: CurrentImageOptions
  /** The settings without the dynamic ones. */
  #written: BrokerConfig
  readonly #unequalProtection: UnequalProtection
  #image: MetadataImage = emptyImage
  #config: BrokerConfig
  /** The dynamic settings in `#config`. */
  #overrides = NO_OVERRIDES
  #receivers: readonly ImageReceiver[] = []

  constructor(options: CurrentImageOptions) {
    this.#options = options
    this.#written = options.config
    this.#config = options.config
    this.#unequalProtection = new UnequalProtection(options.logger)
  }

  get image(): MetadataImage {
    return this.#image
  }

  get config(): BrokerConfig {
    return this.#config
  }

  /** Replaces the default of a setting. Parts get the new settings with the next image. */
  setDefault(name: string, value: string): void {
    this.#written = this.#written.withDefault(name, value)
    this.#config = this.#written.withDynamic(this.#overrides)
  }

  /** From now on these parts get the images, in this order: lower parts first. They get the present image at once. */
  giveTo(receivers: readonly ImageReceiver[]): void {
    this.#receivers = receivers
    this.#hand()
  }

  /** Synchronous, so that no part works with an older image than another. Throws UnsupportedFeatureError. */
  publish(image: MetadataImage): void {
    const { features, logger } = this.#options
    const { nodeId } = this.#written
    const before = this.#image
    assert(image.revision >= before.revision, 'No image is older than the one before')
    if (image.features !== before.features) checkFinalized(image.features, features)
    logBrokerChanges({ before, image, ownId: nodeId }, logger)
    this.#unequalProtection.publish(image, nodeId)
    this.#image = image
    // Most changes leave the settings of this broker as they are. All partitions take over a new `#config`.
    const overrides = dynamicOverrides(image, nodeId)
    if (overrides.broker !== this.#overrides.broker || overrides.cluster !== this.#overrides.cluster) {
      this.#overrides = overrides
      this.#config = this.#written.withDynamic(overrides)
    }
    this.#hand()
  }

  #hand(): void {
    for (const receiver of this.#receivers) receiver.publish(this.#image, this.#config)
  }
}
