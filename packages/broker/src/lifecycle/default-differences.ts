/** Reports the hosts that differ in a default that deletes data or lowers durability, as a problem. */
import { listed } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type BrokerConfig, CONFIG_SOURCE, type DifferingDefault, defaultText } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'

const TASK = taskFields('defaults-differ')

export class DefaultDifferences {
  readonly #logger: Pick<Logger, 'info' | 'warn'>
  #logged = ''

  constructor(logger: Pick<Logger, 'info' | 'warn'>) {
    this.#logger = logger
  }

  /** Logs the differences whenever they change, and their end. */
  publish(differences: readonly DifferingDefault[], image: MetadataImage): void {
    const text = differences.map((one) => textOf(one, image)).join('; ')
    if (text === this.#logged) return
    this.#logged = text
    if (text === '') this.#logger.info('The defaults of all brokers agree', { event: 'defaults.agree', ...TASK })
    else
      this.#logger.warn(
        `The brokers have different defaults: ${text}. Give all brokers the same settings, and restart those that you have changed. If a stopped broker will not return, unregister it`,
        { event: 'defaults.differ', ...TASK },
      )
  }
}

function textOf({ name, groups, safer }: DifferingDefault, { brokers }: MetadataImage): string {
  const nameOf = (broker: BrokerConfig): string => {
    const { nodeId } = broker
    const host = brokers.get(nodeId)?.listeners[0]?.host
    // No file has such a value, and a restart does not remove it.
    const isAltered = broker.settings(name)[0]?.source === CONFIG_SOURCE.dynamicBroker
    const notes = [host ?? [], isAltered ? `set by "ottla broker alter ${nodeId}"` : []].flat()
    return notes.length === 0 ? `${nodeId}` : `${nodeId} (${notes.join(', ')})`
  }
  const holding = defaultText(safer, name)
  const values = groups.toReversed().map((group) => {
    const value = defaultText(group[0]!, name)
    return `${value} on broker ${listed(group.map(nameOf))}`
  })
  return `${values.join(', but ')}, so the safer ${holding === `no ${name}` ? 'default' : holding.replace(/=$/, '=""')} holds on all`
}
