/**
 * Holds the broker's latest metadata image, and the broker's settings including the dynamic settings from that image. A
 * new image reaches the other components only through `publish`.
 */
import { assert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { type BrokerConfig, dynamicOverrides, NO_OVERRIDES } from '@ottla/config'
import { aliveBrokers, checkFinalized, emptyImage, type MetadataImage, type SupportedFeature } from '@ottla/metadata'

/** The maximum length of a logged setting value. A value can be long, for example a list of hundreds of super users. */
const DIFFERENCES_SHOWN_MAX = 100

/** A component that applies each new image synchronously. */
export interface ImageReceiver {
  publish(image: MetadataImage, config: BrokerConfig): void
}

export interface CurrentImageOptions {
  /** The static settings. */
  readonly config: BrokerConfig
  /** The feature levels that this process supports. */
  readonly features: readonly SupportedFeature[]
  readonly logger: Logger
}

export class CurrentImage {
  readonly #options: CurrentImageOptions
  /** The static settings. */
  readonly #written: BrokerConfig
  readonly #securityMismatchLog: SecurityMismatchLog
  #image: MetadataImage = emptyImage
  #config: BrokerConfig
  /** The dynamic overrides that are currently applied to `#config`. */
  #overrides = NO_OVERRIDES
  #receivers: readonly ImageReceiver[] = []

  constructor(options: CurrentImageOptions) {
    this.#options = options
    this.#written = options.config
    this.#config = options.config
    this.#securityMismatchLog = new SecurityMismatchLog(options.logger)
  }

  get image(): MetadataImage {
    return this.#image
  }

  get config(): BrokerConfig {
    return this.#config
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
    this.#securityMismatchLog.publish(image, nodeId)
    this.#image = image
    // Replace `#config` only if the overrides have changed. Most images leave them unchanged, and every partition would
    // have to apply the new `#config`.
    const overrides = dynamicOverrides(image, nodeId)
    if (overrides.broker !== this.#overrides.broker || overrides.cluster !== this.#overrides.cluster) {
      this.#overrides = overrides
      this.#config = this.#written.withDynamic(overrides)
    }
    this.#publishToReceivers()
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

/**
 * Logs a warning if other brokers have different security settings than this broker. Each broker authorizes its own
 * clients, so a broker without an authorizer, or with an extra listener, may expose data that the other brokers
 * protect. Both brokers log the difference once, and again when the settings of either broker change.
 */
export class SecurityMismatchLog {
  readonly #logger: Pick<Logger, 'warn'>
  /** The difference that was last logged for each broker. Entries are retained while a broker is offline. */
  readonly #logged = new Map<number, string>()
  #seen: Pick<MetadataImage, 'brokers' | 'supports'> | null = null

  constructor(logger: Pick<Logger, 'warn'>) {
    this.#logger = logger
  }

  publish(image: MetadataImage, ownId: number): void {
    if (image.supports === this.#seen?.supports && image.brokers === this.#seen.brokers) return
    this.#seen = image
    if (!image.brokers.has(ownId)) return
    const others = aliveBrokers(image).filter(({ id }) => id !== ownId)
    const changed = others
      .map(({ id }) => ({ id, settings: difference(image, ownId, id) }))
      .filter(({ id, settings }) => settings !== (this.#logged.get(id) ?? ''))
    for (const { id, settings } of changed) this.#logged.set(id, settings)
    for (const [settings, brokers] of Map.groupBy(changed, (one) => one.settings)) {
      if (settings === '') continue
      this.#logger.warn(
        'Other brokers have different security settings, so one broker may allow what another denies. Use the same settings on all brokers',
        { event: 'security.settings-differ', brokers: brokers.map(({ id }) => id).join(', '), settings },
      )
    }
  }
}

function difference(image: MetadataImage, here: number, there: number): string {
  const [own, other] = [here, there].map((id) => image.supports.get(id)?.protection)
  if (own === undefined || other === undefined) return ''
  const names = [...new Set([...own.keys(), ...other.keys()])].filter((name) => own.get(name) !== other.get(name))
  return names
    .map((name) => `${name}: ${shown(own.get(name))} on this broker, ${shown(other.get(name))} on the other broker`)
    .join('; ')
}

function shown(value = ''): string {
  if (value === '') return 'nothing'
  return value.length > DIFFERENCES_SHOWN_MAX ? `${value.slice(0, DIFFERENCES_SHOWN_MAX)}…` : value
}
