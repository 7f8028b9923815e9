/**
 * Compares the security settings that the brokers have published. Each broker authorizes and audits its own clients, so
 * a broker without an authorizer, or with an extra listener, may expose data that the other brokers protect.
 *
 * Every difference is logged when it appears. A difference of authorization or audit is also a problem, unless a rollout
 * is in progress.
 */
import { listed } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { aliveBrokers, type MetadataImage, type SupportsImage } from '@ottla/metadata'

/** The maximum length of a logged setting value. A value can be long, for example a list of hundreds of super users. */
const DIFFERENCES_SHOWN_MAX = 100
/** A rollout is in progress for this long after each of its restarts. */
const ROLLOUT_PAUSE_MS_MAX = 600_000
/** Brokers may have different listeners, but one listener must give a client the same principal and groups on all. */
const OF_LISTENER = /^(listener \S+)(?: (.*))?$/
const OF_PRINCIPALS = /\.(rules|claim\.name)$/

interface Difference {
  readonly name: string
  readonly own: string | undefined
  readonly other: string | undefined
}

export interface SecurityDifferencesOptions {
  readonly brokerId: number
  /** Until this process has registered, the image has the settings of an earlier one. */
  readonly incarnation: string
  readonly clock: Clock
  readonly logger: Pick<Logger, 'info' | 'warn'>
}

export class SecurityDifferences {
  readonly #options: SecurityDifferencesOptions
  /** The difference that was last logged for each broker. Entries are retained while a broker is offline. */
  readonly #logged = new Map<number, string>()
  #image: MetadataImage | null = null
  #rolloutMs = Number.NEGATIVE_INFINITY
  #problem: string | null = null

  constructor(options: SecurityDifferencesOptions) {
    this.#options = options
  }

  /** Both brokers log a difference once, and again when the settings of either broker change. */
  publish(image: MetadataImage): void {
    const { clock, logger } = this.#options
    const before = this.#image
    this.#image = image
    if (image.supports === before?.supports && image.brokers === before.brokers) return
    if (before !== null && this.#continuesRollout(before, image)) this.#rolloutMs = clock.monotonicMs()
    const changed = this.#compare(image)
      .map(({ id, differences }) => ({ id, settings: differences.map(textOf).join('; ') }))
      .filter(({ id, settings }) => settings !== (this.#logged.get(id) ?? ''))
    for (const { id, settings } of changed) this.#logged.set(id, settings)
    for (const [settings, brokers] of Map.groupBy(changed, (one) => one.settings)) {
      if (settings === '') continue
      logger.warn(
        'Other brokers have different security settings, so one broker may allow what another denies. Use the same settings on all brokers',
        { event: 'security.settings-differ', brokers: brokers.map(({ id }) => id).join(', '), settings },
      )
    }
  }

  /** Reports the problem, or its end. Its message has no values, because Describe on the cluster suffices to read it. */
  check(): void {
    const { clock, logger } = this.#options
    const isRollout = clock.monotonicMs() - this.#rolloutMs < ROLLOUT_PAUSE_MS_MAX
    const problem = isRollout || this.#image === null ? null : this.#problemIn(this.#image)
    if (problem === this.#problem) return
    this.#problem = problem
    const task = taskFields('settings-differ')
    if (problem !== null) logger.warn(problem, { event: 'security.difference-lasts', ...task })
    else
      logger.info('The settings of authorization and audit agree, or a rollout is changing them', {
        event: 'security.difference-ended',
        ...task,
      })
  }

  #problemIn(image: MetadataImage): string | null {
    const has = (id: number, name: string) => image.supports.get(id)!.protection!.has(name)
    const differing = this.#compare(image).flatMap(({ id, differences }) =>
      differences.flatMap(({ name }) => {
        const [, listener, setting = ''] = OF_LISTENER.exec(name) ?? []
        if (listener === undefined) return [{ id, name }]
        const isShared = has(id, listener) && has(this.#options.brokerId, listener)
        return isShared && OF_PRINCIPALS.test(setting) ? [{ id, name: `${setting} of ${listener}` }] : []
      }),
    )
    if (differing.length === 0) return null
    const [ids, names] = [new Set(differing.map(({ id }) => `${id}`)), new Set(differing.map(({ name }) => name))]
    return `Its settings of authorization or audit differ from those of broker ${listed([...ids])}: ${[...names].join(', ')}. Give all brokers the same settings, and restart those that you have changed`
  }

  #compare(image: MetadataImage): { readonly id: number; readonly differences: readonly Difference[] }[] {
    const { brokerId, incarnation } = this.#options
    if (image.supports.get(brokerId)?.incarnation !== incarnation) return []
    return aliveBrokers(image)
      .filter(({ id }) => id !== brokerId)
      .map(({ id }) => ({ id, differences: differencesOf(image.supports.get(brokerId), image.supports.get(id)) }))
  }

  /**
   * A known broker has restarted with other settings. This broker's own restart always counts, because it cannot know
   * what happened before. A broker that joins the cluster is no rollout.
   */
  #continuesRollout(before: MetadataImage, image: MetadataImage): boolean {
    return image.supports.entries().some(([id, supports]) => {
      const earlier = before.supports.get(id)
      if (earlier === undefined || earlier.incarnation === supports.incarnation) return false
      return id === this.#options.brokerId || differencesOf(earlier, supports).length > 0
    })
  }
}

/** A group of settings is skipped unless both brokers publish it. */
function differencesOf(here: SupportsImage | undefined, there: SupportsImage | undefined): Difference[] {
  return (['protection', 'auditedAccess'] as const).flatMap((group) => {
    const [own, other] = [here?.[group], there?.[group]]
    if (own === undefined || other === undefined) return []
    const names = [...new Set([...own.keys(), ...other.keys()])].filter((name) => own.get(name) !== other.get(name))
    return names.map((name) => ({ name, own: own.get(name), other: other.get(name) }))
  })
}

function textOf({ name, own, other }: Difference): string {
  return `${name}: ${shown(own)} on this broker, ${shown(other)} on the other broker`
}

function shown(value = ''): string {
  if (value === '') return 'nothing'
  return value.length > DIFFERENCES_SHOWN_MAX ? `${value.slice(0, DIFFERENCES_SHOWN_MAX)}…` : value
}
