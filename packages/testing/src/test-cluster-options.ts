/** The options of a test cluster, and the broker settings that make tests fast. */
import { checkNames as checkKnown } from '@ottla/client'
import type { NewTopic } from '@ottla/client/admin'
import { ConfigError } from '@ottla/config'
import { testSettings } from '@ottla/server/test-settings'
import { AT_EACH_ADVANCE_MS } from './test-clock.ts'

/** The options of `TestCluster.start`. */
export interface TestClusterOptions {
  /** The number of brokers, 1 to 9. Their ids are 1, 2 and so on. Topics have up to three replicas. Default: 1. */
  readonly brokers?: number
  /**
   * Topics that exist after `start` and after each `reset`. Other topics are created on first use, with one partition.
   */
  readonly topics?: readonly NewTopic[]
  /** Broker settings, using Kafka's configuration names. Listeners, ids and directories cannot be set. */
  readonly settings?: { readonly [name: string]: string }
}

const BROKERS_MAX = 9
const OWN_SETTINGS =
  /^((advertised\.)?listeners|listener\..*|.*inter\.broker.*|(node|broker)\.id|log\.dirs?|metadata\.store)$/

/** Returns the broker settings for these options. Throws TypeError or ConfigError. */
export function settingsFor(options: TestClusterOptions): Readonly<Record<string, string>> {
  checkNames('TestCluster.start', options, ['brokers', 'topics', 'settings'])
  const { brokers = 1, settings = {} } = options
  checkTopics(options.topics ?? [])
  if (typeof settings !== 'object' || settings === null)
    throw new TypeError("Invalid settings of TestCluster.start: expected an object such as { 'num.partitions': '3' }")
  if (!Number.isInteger(brokers) || brokers < 1 || brokers > BROKERS_MAX) {
    throw new ConfigError([
      `Cannot start a test cluster of ${brokers} brokers: the number must be from 1 to ${BROKERS_MAX}`,
    ])
  }
  const own = Object.keys(settings).filter((name) => OWN_SETTINGS.test(name))
  if (own.length > 0)
    throw new ConfigError(own.map((name) => `Cannot set "${name}" in a test cluster: use Broker.start`))
  return {
    ...testSettings(brokers),
    'log.initial.task.delay.ms': String(AT_EACH_ADVANCE_MS),
    'log.retention.check.interval.ms': String(AT_EACH_ADVANCE_MS),
    ...settings,
  }
}

function checkTopics(topics: readonly NewTopic[]): void {
  const invalid = (what: string, expected: string): TypeError =>
    new TypeError(`Invalid ${what} of TestCluster.start: expected ${expected}`)
  if (!Array.isArray(topics) || topics.some((topic) => typeof topic?.name !== 'string'))
    throw invalid('topics', "an array such as [{ name: 'orders', partitions: 3 }]")
  for (const [index, topic] of (topics as readonly NewTopic[]).entries()) {
    for (const name of topic.assignments === undefined ? (['partitions', 'replicationFactor'] as const) : []) {
      if (topic[name] !== undefined && !Number.isInteger(topic[name]))
        throw invalid(`topics[${index}].${name}`, 'an integer')
    }
    for (const [name, value] of Object.entries(topic.configs ?? {})) {
      if (typeof value !== 'string' && value !== null) throw invalid(`topics[${index}].configs['${name}']`, 'a string')
    }
  }
}

/**
 * Throws TypeError for an unknown option, because a misspelled option would let a test pass without injecting its
 * fault.
 */
export function checkNames(of: string, options: object, names: readonly string[]): void {
  if (typeof options !== 'object' || options === null) {
    throw new TypeError(`${of} takes an object with the options ${names.join(', ')}, not ${String(options)}`)
  }
  checkKnown(of, options, Object.fromEntries(names.map((name) => [name, true])))
}
