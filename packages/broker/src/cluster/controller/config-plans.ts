/**
 * Pure functions that plan configuration changes of topics, brokers, groups and client metrics, and return the same
 * errors as Kafka.
 */

import {
  BROKER_KEYS,
  type BrokerConfig,
  brokenRules,
  CLIENT_METRICS_RESOURCE_KEYS,
  type ConfigKey,
  clientMetricsConfigProblem,
  dynamicBrokerKey,
  dynamicBrokerProblem,
  GROUP_RESOURCE_KEYS,
  groupConfigProblem,
  groupValue,
  isDiskless,
  isTieringWanted,
  items,
  LINK_RESOURCE_KEYS,
  linkConfigProblem,
  TOPIC_KEYS,
  TopicConfig,
  tieringChangeProblem,
  VALUE_LENGTH_MAX,
  validationProblem,
  withoutListenerSettings,
} from '@ottla/config'
import {
  type ConfigResourceType,
  configDocumentKey,
  createdRevisionOf,
  dynamicConfig,
  encodeConfig,
  encodeTopic,
  type MetadataImage,
  topicKey,
  topicNameProblem,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { AlterConfig, ConfigChange } from '../commands/controller-client.ts'
import { checkAuditSettings } from './audit-topic.ts'
import { CORDONED_SETTING, EVERY_DIRECTORY } from './cordoned-brokers.ts'
import { checkProtectedRetention } from './deletion-protection.ts'
import { checkInternalPolicy } from './internal-topics.ts'
import { attempt, type Plan } from './plan.ts'
import { alteredDefaults, namesDefault, requestedDefaults, withPinnedDefaults } from './topic-defaults.ts'
import { checkTopicConfigs } from './topic-plans.ts'

type Values = ReadonlyMap<string, string>

/**
 * The room for one broker on another's inter-broker listener: it has a connection for replication, and one for each
 * other API.
 */
const CONNECTIONS_PER_PEER = 25

interface ConfigContext {
  readonly config: BrokerConfig
  readonly newTierId: () => string
}

export function planAlterConfig(
  image: MetadataImage,
  command: AlterConfig,
  context: ConfigContext,
): Plan<null> | ProtocolError {
  return attempt(() => {
    checkLengths(command.changes)
    const sets =
      command.type === 'topic' ? alterTopic(image, command, context) : alterResource(image, command, context.config)
    return { sets, success: null }
  })
}

function checkLengths(changes: readonly ConfigChange[]): void {
  const long = changes.find(({ value }) => value !== null && value.length > VALUE_LENGTH_MAX)
  if (long === undefined) return
  throw new ProtocolError(
    'INVALID_CONFIG',
    `The configuration value of ${long.key} is longer than ${VALUE_LENGTH_MAX} characters`,
  )
}

/** Validates the values before it checks that the topic exists, as Kafka does. */
function alterTopic(
  image: MetadataImage,
  command: AlterConfig,
  { config, newTierId }: ConfigContext,
): Plan<null>['sets'] {
  const problem = topicNameProblem(command.name)
  if (problem !== null) throw new ProtocolError('INVALID_TOPIC_EXCEPTION', problem)
  const topic = image.topicsByName.get(command.name)
  const own: Values = topic?.configs ?? new Map()
  const effective = new TopicConfig(config, own, topic?.defaults)
  const keyOf = (name: string) => TOPIC_KEYS.get(name)
  const requested = requestedDefaults(command.changes, { isMirror: own.has('mirror.link') })
  const ofOverrides = { ...command, changes: command.changes.filter(({ key }) => !namesDefault(key, requested)) }
  const configs = changed(ofOverrides, own, { keyOf, current: (key) => effective.text(key.name) ?? '' })
  checkTopicConfigs(configs, config)
  if (topic === undefined) {
    throw new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION', `The topic '${command.name}' does not exist.`)
  }
  const alteration = { image, config, changes: command.changes, requested, configs }
  const defaults = alteredDefaults(topic, alteration)
  if (sameValues(configs, own) && sameValues(defaults ?? new Map(), topic.defaults ?? new Map())) return []
  checkAuditSettings(image, topic, configs)
  checkProtectedRetention(topic, configs)
  checkMirror(own, configs)
  checkDiskless(own, configs)
  checkTiering(effective, new TopicConfig(config, configs))
  checkInternalPolicy(topic.name, { before: own, after: configs }, config)
  const { id, name, revision, partitions } = topic
  const isEnabling = isTieringWanted(configs) && !isTieringWanted(own)
  const value = encodeTopic({
    name,
    configs: withPinnedDefaults(topic, alteration),
    defaults,
    partitionCount: partitions.length,
    createdRevision: createdRevisionOf(topic),
    tierId: isEnabling ? newTierId() : topic.tierId,
  })
  return [{ ifRevision: [{ key: topicKey(id), revision }], puts: [{ key: topicKey(id), value }], deletes: [] }]
}

function alterResource(image: MetadataImage, command: AlterConfig, config: BrokerConfig): Plan<null>['sets'] {
  const type = command.type as ConfigResourceType
  const { values: own, revision } = dynamicConfig(image, type, command.name)
  const values = alteredValues(image, command, config)
  if (type === 'link') checkLink(image, command.name, values)
  else checkResource(command, { own, values }, config)
  if (type === 'broker') checkCordoned(image, command)
  if (type === 'broker') checkInterBrokerLimit(image, command, config)
  if (type === 'broker')
    checkValidation(image, { before: brokerWith(command, own, config), after: brokerWith(command, values, config) })
  if (sameValues(values, own)) return []
  const key = configDocumentKey(type, command.name)
  const ifRevision = [{ key, revision }]
  if (values.size === 0) return [{ ifRevision, puts: [], deletes: [key] }]
  return [{ ifRevision, puts: [{ key, value: encodeConfig(values) }], deletes: [] }]
}

/** The overrides of a resource other than a topic after the command, not yet validated. Throws ProtocolError. */
export function alteredValues(image: MetadataImage, command: AlterConfig, config: BrokerConfig): Values {
  const type = command.type as ConfigResourceType
  const { values: own } = dynamicConfig(image, type, command.name)
  return changed(command, own, {
    keyOf: (name) => KEY_OF[type](name),
    current: (key) => own.get(key.name) ?? fallbackValue(type, key, config),
  })
}

const KEY_OF: { readonly [T in ConfigResourceType]: (name: string) => ConfigKey | undefined } = {
  broker: dynamicBrokerKey,
  group: (name) => GROUP_RESOURCE_KEYS.get(name),
  'client-metrics': (name) => CLIENT_METRICS_RESOURCE_KEYS.get(name),
  link: (name) => LINK_RESOURCE_KEYS.get(name),
}

/** The value that applies if the resource has no override. */
function fallbackValue(type: ConfigResourceType, key: ConfigKey, config: BrokerConfig): string {
  if (type === 'group') return groupValue(key, new Map(), config)
  const isStatic = type === 'broker' && BROKER_KEYS.has(key.name)
  return (isStatic ? config.text(key.name) : key.defaultValue) ?? ''
}

function checkLink(image: MetadataImage, name: string, values: Values): void {
  const wrongName = topicNameProblem(name)
  if (wrongName !== null) throw new ProtocolError('INVALID_REQUEST', `Invalid link name "${name}": ${wrongName}`)
  const problem = values.size === 0 ? null : linkConfigProblem(values)
  if (problem !== null) throw new ProtocolError('INVALID_CONFIG', problem)
  if (values.size > 0) return
  const mirror = image.topicsById.values().find(({ configs }) => configs.get('mirror.link') === name)
  if (mirror === undefined) return
  const advice = 'promote or delete the topics of the link first'
  throw new ProtocolError('INVALID_REQUEST', `The topic "${mirror.name}" is still mirrored by this link: ${advice}`)
}

/** A topic can become a mirror only at its creation, and keeps its source until it is promoted. */
function checkMirror(before: Values, after: Values): void {
  const setting = ['mirror.link', 'mirror.source.id'].find((name) => before.get(name) !== after.get(name))
  if (setting === undefined || (!after.has(setting) && before.has('mirror.promote'))) return
  const reason = before.has('mirror.link')
    ? 'use ottla link promote to stop mirroring the topic'
    : 'only a link can create mirror topics (ottla link create)'
  throw new ProtocolError('INVALID_CONFIG', `Cannot change ${setting}: ${reason}`)
}

function checkTiering(before: TopicConfig, after: TopicConfig): void {
  const problem = tieringChangeProblem(before, after)
  if (problem !== null) throw new ProtocolError('INVALID_CONFIG', problem)
}

function checkDiskless(before: Values, after: Values): void {
  if (isDiskless(before) === isDiskless(after)) return
  const advice = 'create another topic, and copy the records'
  throw new ProtocolError('INVALID_CONFIG', `diskless.enable cannot be changed after topic creation: ${advice}`)
}

function checkResource(
  command: AlterConfig,
  { own, values }: { own: Values; values: Values },
  config: BrokerConfig,
): void {
  switch (command.type) {
    case 'broker':
      checkBroker(command, { own, values }, config)
      return
    case 'group': {
      if (command.name === '') throw new ProtocolError('INVALID_REQUEST', 'Default group resources are not allowed.')
      const problem = groupConfigProblem(values, config)
      if (problem !== null) throw new ProtocolError('INVALID_CONFIG', problem)
      return
    }
    default: {
      if (command.name === '') throw new ProtocolError('INVALID_REQUEST', "Subscription name can't be empty")
      const problem = clientMetricsConfigProblem(values)
      if (problem !== null) throw new ProtocolError(problem.error, problem.message)
    }
  }
}

function checkBroker(
  command: AlterConfig,
  { own, values }: { own: Values; values: Values },
  config: BrokerConfig,
): void {
  const isForAll = command.name === ''
  const before = brokerWith(command, own, config)
  const names = new Set([...own.keys(), ...values.keys(), ...command.changes.map(({ key }) => key)])
  for (const name of names) {
    const value = values.get(name) ?? null
    const isNamed = command.changes.some(({ key }) => key === name)
    if (!isNamed && value === (own.get(name) ?? null)) continue
    const problem = dynamicBrokerProblem({ name, value, cluster: isForAll }, before)
    if (problem !== null) throw new ProtocolError('INVALID_REQUEST', problem)
  }
  // Also reject a combination of values that would prevent a broker from starting.
  const known = brokenRules(before)
  const broken = brokenRules(brokerWith(command, values, config)).find((problem) => !known.includes(problem))
  if (broken !== undefined) throw new ProtocolError('INVALID_REQUEST', broken)
}

/**
 * Approximates the target broker's configuration. Its static settings are unknown here, so this uses those of the local
 * broker. The target broker has validated its listener settings itself.
 */
function brokerWith({ name }: AlterConfig, all: Values, config: BrokerConfig): BrokerConfig {
  const values = withoutListenerSettings(all)
  return config.withDynamic(name === '' ? { cluster: values, broker: new Map() } : { broker: values })
}

/** Rejects a new default that conflicts with a topic's `produce.validation`. */
function checkValidation(image: MetadataImage, { before, after }: Record<'before' | 'after', BrokerConfig>): void {
  for (const { name, configs } of image.topicsById.values()) {
    const problem = validationProblem(new TopicConfig(after, configs))
    if (problem === null || validationProblem(new TopicConfig(before, configs)) !== null) continue
    throw new ProtocolError('INVALID_CONFIG', `Cannot change the default for the topic "${name}": ${problem}`)
  }
}

/** Rejects an attempt to cordon a log directory that the broker does not have, as Kafka does. */
function checkCordoned(image: MetadataImage, { name, changes }: AlterConfig): void {
  const wanted = changes.find(({ key, operation }) => key === CORDONED_SETTING && operation !== 'delete')
  const directories = image.brokerData.get(Number(name))?.directories
  if (wanted === undefined || directories === undefined) return
  const known = [EVERY_DIRECTORY, ...directories.values()]
  const unknown = items(wanted.value!).find((path) => !known.includes(path))
  if (unknown === undefined) return
  const advice = `it has ${[...directories.values()].join(', ')}`
  throw new ProtocolError('INVALID_REQUEST', `Broker ${name} has no log directory "${unknown}": ${advice}`)
}

/** Rejects a connection limit that leaves the inter-broker listener no room for the other brokers. */
function checkInterBrokerLimit(image: MetadataImage, { changes }: AlterConfig, config: BrokerConfig): void {
  const name = `listener.name.${config.interBrokerListenerName.toLowerCase()}.max.connections`
  const wanted = changes.find(({ key, operation }) => key === name && operation === 'set')
  const needed = (image.brokers.size - 1) * CONNECTIONS_PER_PEER
  if (wanted === undefined || Number(wanted.value) >= needed) return
  const reason = `the other brokers need up to ${needed} connections to this listener`
  throw new ProtocolError('INVALID_REQUEST', `Cannot set ${name}=${Number(wanted.value)}: ${reason}`)
}

interface Lookups {
  readonly keyOf: (name: string) => ConfigKey | undefined
  /** Returns the effective value of a setting, which APPEND and SUBTRACT modify. */
  readonly current: (key: ConfigKey) => string
}

/** The resource's overrides after the changes, not yet validated. */
function changed(command: AlterConfig, own: Values, lookups: Lookups): Map<string, string> {
  // Keep the mirror settings, because they belong to the link, and a client that replaces all settings is unaware of
  // them.
  const retained = command.complete ? [...own].filter(([name]) => name.startsWith('mirror.')) : own
  const values = new Map(retained)
  for (const change of command.changes) {
    if (change.operation === 'delete') values.delete(change.key)
    // Kafka trims whitespace from values of every type.
    else if (change.operation === 'set') values.set(change.key, change.value!.trim())
    else values.set(change.key, changedList(change, lookups))
  }
  return values
}

function changedList(change: ConfigChange, { keyOf, current }: Lookups): string {
  const key = keyOf(change.key)
  if (key?.type !== 'list') {
    const verb = change.operation.toUpperCase()
    throw new ProtocolError('INVALID_CONFIG', `Can't ${verb} to key ${change.key} because its type is not LIST.`)
  }
  const before = items(current(key))
  const named = items(change.value!)
  if (change.operation === 'subtract') return before.filter((item) => !named.includes(item)).join(',')
  return [...before, ...named.filter((item, i) => !before.includes(item) && named.indexOf(item) === i)].join(',')
}

function sameValues(a: Values, b: Values): boolean {
  return a.size === b.size && [...a].every(([name, value]) => b.get(name) === value)
}
