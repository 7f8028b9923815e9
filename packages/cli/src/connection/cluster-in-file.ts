/**
 * Rejects a settings file that may name a cluster in a way that is not understood. The command would otherwise act on
 * the default cluster. Messages name lines and settings, but no values, because a file of another format may have a
 * password anywhere.
 */
import { printable } from '@ottla/base'
import { UsageError } from '../arguments/arguments.ts'
import type { PropertiesFile } from './client-properties.ts'

const ADDRESS_SETTINGS = ['bootstrap.servers', 'metadata.broker.list']
/**
 * The names under which applications and frameworks configure their brokers. Java's timeouts for bootstrapping end in
 * `.ms`.
 */
const NAMES_CLUSTER = /bootstrap(?!.*\.ms$)|brokers\W*$|broker.?list\W*$/i
/** Other names for the brokers, such as `broker.url` or `KAFKA_HOST`, are recognized by an address as their value. */
const MAY_NAME_CLUSTER = /broker|kafka[._-]?(?:server|host|url|address|endpoint)/i
const ADDRESS = /^\S*[\w\]]:\d+\b/
/** The first words of the settings of Java's clients, librdkafka, Confluent's serializers and `ottla gateway`. */
const FAMILIES =
  `allow api auto basic batch bearer bootstrap broker buffer check client compression config connections default delivery
  enable exclude fetch gateway group heartbeat interceptor isolation key linger max message metadata metric metrics partition partitioner
  queue queued receive reconnect request retry sasl schema security send session socket ssl transaction transactional value`.split(
    /\s+/,
  )
const SINGLE_WORDS = ['acks', 'retries', 'debug', 'partitioner']
const NAME_LENGTH_MAX = 80
const REMEDY = 'Set bootstrap.servers=HOST:PORT in a properties file, or choose the cluster with --bootstrap'

/** Throws UsageError unless the file names one cluster in `bootstrap.servers`, or evidently names none. */
export function checkClusterInFile({ path, values }: PropertiesFile, areSame: (a: string, b: string) => boolean): void {
  const { entries } = values
  const [first, ...others] = entries.filter(({ key, value }) => ADDRESS_SETTINGS.includes(key) && value !== '')
  const second = others.find(({ value }) => !areSame(first!.value, value))
  if (second !== undefined)
    throw new UsageError(
      `Lines ${first!.line} and ${second.line} of ${path} name different clusters. Remove one of them, or choose the cluster with --bootstrap`,
    )
  // The value may also be empty after its reference is resolved.
  if (values.get('bootstrap.servers') === '') {
    const { key, line } = entries.findLast((entry) => ADDRESS_SETTINGS.includes(entry.key))!
    throw new UsageError(`${key} in line ${line} of ${path} is empty. ${REMEDY}`)
  }
  if (first !== undefined) return
  for (const { key, value, line } of entries) {
    if (ADDRESS_SETTINGS.includes(key)) continue
    // In a shell's file, the name follows the word `export`.
    const name = key === 'export' ? value.split('=')[0]! : key
    if (NAMES_CLUSTER.test(name) || (MAY_NAME_CLUSTER.test(name) && ADDRESS.test(value)))
      throw new UsageError(
        `Line ${line} of ${path} may name a cluster, but ${printable(name.slice(0, NAME_LENGTH_MAX))} is not a client setting. ${REMEDY}`,
      )
  }
  if (entries[0] !== undefined && !entries.some(({ key }) => isClientSetting(key)))
    throw new UsageError(`${path} has no Kafka client setting: line ${entries[0].line} is not understood. ${REMEDY}`)
}

function isClientSetting(name: string): boolean {
  return SINGLE_WORDS.includes(name) || FAMILIES.some((family) => name.startsWith(`${family}.`))
}
