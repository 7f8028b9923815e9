/**
 * Holds the broker's latest metadata image, and the broker's settings including the dynamic settings and the safer
 * defaults from that image. A new image reaches the other components only through `publish`.
 */
import { assert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { type BrokerConfig, defaultText, differingDefaults, dynamicOverrides, NO_OVERRIDES } from '@ottla/config'
import {
  checkFinalized,
  createdRevisionOf,
  emptyImage,
  type MetadataImage,
  type SupportedFeature,
} from '@ottla/metadata'
import { withEarlierDefaults } from '../legacy/unpublished-defaults.ts'
import { DefaultDifferences } from './default-differences.ts'
import { SecurityDifferences } from './security-differences.ts'

/** A component that applies each new image synchronously. */
export interface ImageReceiver {
  publish(image: MetadataImage, config: BrokerConfig): void
}

export interface CurrentImageOptions {
  /** The static settings. */
  readonly config: BrokerConfig
  /** The feature levels that this process supports. */
  readonly features: readonly SupportedFeature[]
  /** The id of this process in the metadata. */
  readonly incarnation: string
  readonly clock: Clock
  readonly logger: Logger
}

export class CurrentImage {
  readonly securityDifferences: SecurityDifferences
  readonly #options: CurrentImageOptions
  /** The static settings. */
  readonly #written: BrokerConfig
  #image: MetadataImage = emptyImage
  #config: BrokerConfig
  /** The dynamic overrides that are currently applied to `#config`. */
  #overrides = NO_OVERRIDES
  /** The safer defaults that are currently applied to `#config`, as a text to compare. */
  #saferDefaults = '[]'
  /** The revision of the image that has last changed `#config`. */
  #configRevision = 0
  /** Has the last known defaults of each broker. */
  #supports = emptyImage.supports
  readonly #defaultDifferences: DefaultDifferences
  #receivers: readonly ImageReceiver[] = []

  constructor(options: CurrentImageOptions) {
    this.#options = options
    this.#written = options.config
    this.#config = options.config
    this.#defaultDifferences = new DefaultDifferences(options.logger)
    this.securityDifferences = new SecurityDifferences({ ...options, brokerId: options.config.nodeId })
  }

  get image(): MetadataImage {
    return this.#image
  }

  get config(): BrokerConfig {
    return this.#config
  }

  /** No setting of an existing topic, and no default of the brokers, has changed after this revision. */
  get settingsRevision(): number {
    const altered = this.#image.topicsById.values().filter((topic) => topic.revision !== createdRevisionOf(topic))
    return altered.reduce((newest, { revision }) => Math.max(newest, revision), this.#configRevision)
  }

  /**
   * Sets the components that receive images, in order from lower to higher layers. They receive the current image
   * immediately.
   */
  setReceivers(receivers: readonly ImageReceiver[]): void {
    this.#receivers = receivers
    this.#publishToReceivers()
  }

  /**
   * Passes the image to all components synchronously, so that no component works with an older image than another.
   * Throws UnsupportedFeatureError.
   */
  publish(image: MetadataImage): void {
    const { features, logger } = this.#options
    const { nodeId } = this.#written
    const before = this.#image
    assert(image.revision >= before.revision, 'The image revision must never decrease')
    if (image.features !== before.features) checkFinalized(image.features, features)
    logBrokerChanges({ before, image, ownId: nodeId }, logger)
    this.securityDifferences.publish(image)
    this.#image = image
    if (image.configs !== before.configs || image.supports !== before.supports) this.#configure(image)
    this.#publishToReceivers()
  }

  /** Replaces `#config` only if a value has changed, because every partition has to apply the new one. */
  #configure(image: MetadataImage): void {
    const overrides = dynamicOverrides(image, this.#written.nodeId)
    const own = this.#written.withDynamic(overrides)
    this.#supports = withEarlierDefaults(image.supports, this.#supports)
    const differences = differingDefaults(own, { ...image, supports: this.#supports })
    this.#defaultDifferences.publish(differences, image)
    const saferDefaults = JSON.stringify(differences.map(({ name, safer }) => defaultText(safer, name)))
    const hasSameOverrides =
      overrides.broker === this.#overrides.broker && overrides.cluster === this.#overrides.cluster
    if (hasSameOverrides && saferDefaults === this.#saferDefaults) return
    this.#overrides = overrides
    this.#saferDefaults = saferDefaults
    this.#config = own.withSaferDefaults(differences)
    this.#configRevision = image.revision
  }

  #publishToReceivers(): void {
    for (const receiver of this.#receivers) receiver.publish(this.#image, this.#config)
  }
}

/**
 * Logs when other brokers stop, are fenced and are unfenced, so that an operator finds these events in every broker's
 * log.
 */
export function logBrokerChanges(
  { before, image, ownId }: { readonly before: MetadataImage; readonly image: MetadataImage; readonly ownId: number },
  logger: Logger,
): void {
  if (before.brokers === image.brokers) return
  for (const { id: brokerId, fenced } of image.brokers.values()) {
    const known = before.brokers.get(brokerId)
    if (brokerId === ownId || known === undefined || known.fenced === fenced) continue
    // In a clean shutdown, a broker ends its session and fences itself in one commit. Otherwise the controller fences
    // it later.
    const hasStopped = before.sessions.has(brokerId) && !image.sessions.has(brokerId)
    if (fenced && hasStopped)
      logger.info('A broker has shut down; its replicated partitions are served by other brokers', {
        event: 'broker.peer-stopped',
        brokerId,
      })
    else if (fenced)
      logger.warn(
        'A broker was fenced; its replicated partitions are served by other brokers. Unless the broker was stopped intentionally, check its log and restart it',
        { event: 'broker.fenced', brokerId },
      )
    else logger.info('A broker was unfenced and is serving again', { event: 'broker.unfenced', brokerId })
  }
}
