/** Writes docs/reference/settings.md from the tables with which the broker validates settings. */
import { DEFAULTS } from '@ottla/broker/testing/reference.ts'
import {
  BROKER_DYNAMIC_ONLY_KEYS,
  BROKER_KEYS,
  type ConfigKey,
  GROUP_RESOURCE_KEYS,
  isDynamic,
  TOPIC_KEYS,
} from '@ottla/config'
import { descriptionOf, ignoredReason } from '@ottla/config/documentation'
import { expected, reasonRejected } from '@ottla/config/testing/reference.ts'
import { code, page, plain, table } from './reference-markdown.ts'

/** Some settings are reported as ignored only when they differ from their default. */
const NOT_THE_DEFAULT = 'not the default'

const COLUMNS = ['setting', 'type', 'default', 'valid values']

export function settingsPage(): string {
  const all = [...BROKER_KEYS.values(), ...BROKER_DYNAMIC_ONLY_KEYS.values()]
  const byStatus = Object.groupBy(all.toSorted(byName), brokerStatus)
  const brokerTable = (status: ReturnType<typeof brokerStatus>): string =>
    table(
      [...COLUMNS, 'dynamic', 'description'],
      (byStatus[status] ?? []).map((key) => [...cells(key), dynamicScope(key), description('broker', key)]),
    )
  return page('Settings', [
    `Every setting of brokers, topics and groups. [Configuration](../operate/configuration.md) explains where settings come from.
Sizes are in bytes, and the last part of a name gives the unit of a duration. An internal setting is only listed by DescribeConfigs when it is set.`,
    `- [Broker settings](#broker-settings)
- [Ignored broker settings](#ignored-broker-settings)
- [Rejected broker settings](#rejected-broker-settings)
- [Topic settings](#topic-settings)
- [Group settings](#group-settings)`,
    '## Broker settings',
    `A dynamic setting can be changed without a restart, with \`ottla broker alter\`: a cluster-wide one for one broker or for all, a per-broker
one for one broker. All others need a restart. A broker with an unknown setting or an invalid value does not start.
Settings of TLS and SASL can be given for one listener with the prefix \`listener.name.LISTENER.\`: see [security](../operate/security.md).`,
    brokerTable('effective'),
    '## Ignored broker settings',
    "These are accepted, so that Kafka's configuration files load, but have no effect. The broker logs the reason at startup.",
    brokerTable('ignored'),
    '## Rejected broker settings',
    'A broker does not start if one of these has a value.',
    brokerTable('rejected'),
    '## Topic settings',
    'Set them with `ottla topic create` or `ottla topic alter`. They are dynamic, unless the description says otherwise.',
    table(
      [...COLUMNS, 'broker default', 'description'],
      Array.from(TOPIC_KEYS.values(), (key) => {
        const synonyms = key.brokerSynonyms.map(({ name }) => code(name)).join(', ')
        return [...cells(key), synonyms, description('topic', key)]
      }),
    ),
    '## Group settings',
    'Set them with `ottla group alter`. All are dynamic.',
    table(
      [...COLUMNS, 'broker default', 'description'],
      Array.from(GROUP_RESOURCE_KEYS.values(), (key) => {
        return [...cells(key), key.defaultFrom === undefined ? '' : code(key.defaultFrom), description('group', key)]
      }),
    ),
  ])
}

function byName(left: ConfigKey, right: ConfigKey): number {
  return left.name < right.name ? -1 : 1
}

function brokerStatus({ name }: ConfigKey): 'effective' | 'ignored' | 'rejected' {
  if (reasonRejected(name, NOT_THE_DEFAULT) !== null) return 'rejected'
  return ignoredReason('broker', { name, value: NOT_THE_DEFAULT }) === null ? 'effective' : 'ignored'
}

function dynamicScope(key: ConfigKey): string {
  if (key.updateMode === 'read-only' || !isDynamic(key)) return 'no'
  return BROKER_DYNAMIC_ONLY_KEYS.has(key.name) ? `${key.updateMode}; not in a file` : key.updateMode
}

function cells(key: ConfigKey): string[] {
  const value = DEFAULTS[key.name as keyof typeof DEFAULTS] ?? key.defaultValue
  const shown = value === null ? 'none' : value === '' ? 'empty' : code(value)
  return [code(key.name), key.type, shown, validValues(key)]
}

function validValues(key: ConfigKey): string {
  const { min, max, also = [], oneOf, list, form, nonEmpty } = key.valid
  const choices = oneOf ?? list?.itemOneOf
  if (choices !== undefined) return choices.map(code).join(', ')
  if (form !== undefined) return plain(expected(key))
  if (nonEmpty === true || list?.emptyAllowed === false) return 'not empty'
  const bounds = [
    ...[min, key.minFrom && code(key.minFrom)].filter((bound) => bound !== undefined).map((bound) => `≥ ${bound}`),
    ...[max, key.maxFrom && code(key.maxFrom)].filter((bound) => bound !== undefined).map((bound) => `≤ ${bound}`),
  ]
  return [...bounds, ...also.map((value) => `or ${value}`)].join(', ')
}

function description(kind: string, { name, internal }: ConfigKey): string {
  const ignored = ignoredReason(kind, { name, value: NOT_THE_DEFAULT })
  const rejected = reasonRejected(name, NOT_THE_DEFAULT)
  const sentences = [
    internal ? 'Internal.' : '',
    plain(descriptionOf(kind, name) ?? ''),
    ignored === null ? '' : `**Ignored**: ${plain(ignored)}.`,
    rejected === null ? '' : `**Rejected**: ${plain(rejected)}.`,
  ]
  return sentences.filter((sentence) => sentence !== '').join(' ')
}
