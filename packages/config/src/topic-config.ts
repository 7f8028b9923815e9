/**
 * The effective settings of a topic. In order of precedence, they come from its overrides, its own defaults
 * (`TopicImage.defaults`), the broker's settings, and the built-in defaults. Also validates topic overrides.
 */
import { assert, nearest } from '@ottla/base'
import { type BrokerConfig, CONFIG_SOURCE, type ConfigSetting } from './broker-config.ts'
import type { BrokerSynonym, ConfigKey } from './key.ts'
import { validationProblem } from './produce-validation.ts'
import { TOPIC_KEYS } from './tables.ts'
import { tieredProblem } from './tiered-topics.ts'
import { items, VALUE_LENGTH_MAX, violation } from './values.ts'

/** The local retention value that means "same as total retention". */
const AS_RETENTION = -2
const UNIT_MS = { minutes: 60_000, hours: 3_600_000 } as const

export class TopicConfig {
  readonly #broker: BrokerConfig
  readonly #own: ReadonlyMap<string, string>
  readonly #defaults: ReadonlyMap<string, string> | undefined

  constructor(broker: BrokerConfig, own: ReadonlyMap<string, string>, defaults?: ReadonlyMap<string, string>) {
    this.#broker = broker
    this.#own = own
    this.#defaults = defaults
  }

  /** Returns the setting as a string. The result is null only for `internal.segment.bytes`, which has no default. */
  text(name: string): string | null {
    const key = TOPIC_KEYS.get(name)
    assert(key !== undefined, `"${name}" is not a topic setting`)
    return this.#own.get(name) ?? this.#topicDefault(name) ?? fromBroker(key, this.#broker) ?? key.defaultValue
  }

  /**
   * The automatic `min.insync.replicas` only stands in for the broker's setting, so it yields as soon as an operator
   * sets that.
   */
  #topicDefault(name: string): string | undefined {
    return name === 'min.insync.replicas' && this.#broker.isSet(name) ? undefined : this.#defaults?.get(name)
  }

  /**
   * 64-bit values are rounded to a double. This is harmless, because the only value of that magnitude in use is
   * 9223372036854775807, which means never or unlimited.
   */
  number(name: string): number {
    const text = this.text(name)
    assert(text !== null, `Topic key "${name}" has no value`)
    return Number(text)
  }

  /** Returns a boolean setting. Parsing is case-insensitive, because values set by clients are stored verbatim. */
  boolean(name: string): boolean {
    return this.text(name)?.trim().toLowerCase() === 'true'
  }

  list(name: string): string[] {
    return items(this.text(name) ?? '')
  }

  /** All values of the setting, in order of precedence. Empty if only the default applies. */
  settings(name: string): ConfigSetting[] {
    const own = this.#own.get(name)
    const primary = TOPIC_KEYS.get(name)?.brokerSynonyms[0]
    const ofBroker = primary === undefined ? [] : this.#broker.settings(primary.name)
    const value = this.#topicDefault(name)
    const inherited = value === undefined ? ofBroker : [{ name, value, source: CONFIG_SOURCE.default }]
    return own === undefined ? inherited : [{ name, value: own, source: CONFIG_SOURCE.topic }, ...inherited]
  }

  get compacted(): boolean {
    return this.list('cleanup.policy').includes('compact')
  }

  /** Whether old segments are deleted by age and size. */
  get deleted(): boolean {
    return this.list('cleanup.policy').includes('delete')
  }

  get segmentBytes(): number {
    return Number(this.text('internal.segment.bytes') ?? this.text('segment.bytes'))
  }

  /** The segment roll interval. For a compacted topic, it is capped at `max.compaction.lag.ms`. */
  get segmentMs(): number {
    const segmentMs = this.number('segment.ms')
    return this.compacted ? Math.min(this.number('max.compaction.lag.ms'), segmentMs) : segmentMs
  }

  /** The retention time, or −1 if segments are retained indefinitely. */
  get retentionMs(): number {
    return Math.max(-1, this.number('retention.ms'))
  }

  /** The retention size, which is negative if there is no limit. */
  get retentionBytes(): number {
    return this.number('retention.bytes')
  }

  /** The local retention of a topic with `remote.storage.enable`. −1 if there is no limit. */
  get localRetentionMs(): number {
    const localMs = this.number('local.retention.ms')
    return localMs === AS_RETENTION ? this.retentionMs : localMs
  }

  /** The local retention size, which is negative if there is no limit. */
  get localRetentionBytes(): number {
    const localBytes = this.number('local.retention.bytes')
    return localBytes === AS_RETENTION ? this.retentionBytes : localBytes
  }
}

/**
 * Returns the value of the first broker synonym that is set, converted to the topic setting's unit; null if no synonym
 * is set.
 */
function fromBroker(key: ConfigKey, broker: BrokerConfig): string | null {
  const set = key.brokerSynonyms.find((synonym) => broker.isSet(synonym.name))
  // The defaults of the broker settings are ignored, because they are equivalent to the topic setting's own default.
  return set === undefined ? null : inTopicUnit(broker.text(set.name)!, set)
}

/**
 * Returns the value that a topic without an override inherits from a broker of any Kafka cluster, given the settings
 * that the broker describes. Returns null if the broker sets none, so that the default applies.
 */
export function inheritedValue(
  name: string,
  described: readonly { readonly name: string; readonly value: string | null; readonly source: string }[],
): string | null {
  for (const synonym of TOPIC_KEYS.get(name)?.brokerSynonyms ?? []) {
    const entry = described.find((one) => one.name === synonym.name && one.source !== 'default')
    if (entry?.value != null) return inTopicUnit(entry.value, synonym)
  }
  return null
}

function inTopicUnit(text: string, synonym: BrokerSynonym): string {
  if (synonym.unit === undefined) return text
  const value = Number(text)
  return String(value < 0 ? -1 : value * UNIT_MS[synonym.unit])
}

/** Validates a topic's overrides. Returns the first error message, or null if they are valid. */
export function topicConfigProblem(own: ReadonlyMap<string, string>, broker: BrokerConfig): string | null {
  for (const [name, value] of own) {
    const problem = topicValueProblem(name, value)
    if (problem !== null) return problem
  }
  const topic = new TopicConfig(broker, own)
  return lagProblem(topic) ?? tieredProblem(topic, broker) ?? validationProblem(topic)
}

function topicValueProblem(name: string, value: string): string | null {
  const key = TOPIC_KEYS.get(name)
  if (key === undefined) {
    const meant = nearest(name, TOPIC_KEYS.keys())
    return `Unknown topic config name: ${name}${meant === null ? '' : ` (did you mean ${meant}?)`}`
  }
  if (value.length > VALUE_LENGTH_MAX)
    return `Invalid value for configuration ${name}: longer than ${VALUE_LENGTH_MAX} characters`
  const wrong = violation(key, value)
  return wrong === null ? null : `Invalid value ${value} for configuration ${name}: ${wrong}`
}

function lagProblem(topic: TopicConfig): string | null {
  if (BigInt(topic.text('min.compaction.lag.ms')!) <= BigInt(topic.text('max.compaction.lag.ms')!)) return null
  return 'Invalid value for configuration min.compaction.lag.ms: it must not exceed max.compaction.lag.ms'
}
