/** Startup validation of Kafka's constraints between broker settings, and of Ottla's own restrictions. */
import { isInternalTopic, topicNameProblem } from '@ottla/metadata'
import { assignorName } from './assignor-names.ts'
import type { BrokerConfig } from './broker-config.ts'
import { lockoutReason } from './connection-limits.ts'
import { problemBetweenBrokers } from './inter-broker-credentials.ts'
import { isExternalStore, MetadataStoreProblem, parseMetadataStore } from './metadata-store.ts'
import { ObjectStoreProblem, parseObjectStore } from './object-store-location.ts'
import { signInProblems } from './sign-in.ts'
import { items } from './values.ts'

const RACK_AWARE_SELECTOR = 'org.apache.kafka.common.replica.RackAwareReplicaSelector'

const INT_MAX = 2 ** 31 - 1

/** The limits of any topic. */
const SEGMENT_BYTES_MIN = 1_048_576
const NEW_TOPIC_PARTITIONS_MAX = 10_000

const AUTHORIZER = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'

const RULES = [
  roles,
  metadataStore,
  directories,
  retention,
  rolls,
  replication,
  replicaSelector,
  connections,
  authorizer,
  audit,
  internalTopics,
  groups,
  shareGroups,
  streamsGroups,
  schemaRegistry,
  signIn,
  tieredStorage,
]

/** Returns one message per violated constraint, so that an operator sees all errors at once. */
export function brokenRules(config: BrokerConfig): string[] {
  return RULES.flatMap((rule) => [...rule(config)])
}

function* audit(config: BrokerConfig): Generator<string> {
  const name = config.text('audit.topic.name')!
  const problem = isInternalTopic(name) ? 'Kafka uses that topic' : topicNameProblem(name)
  if (problem !== null) yield `Cannot use audit.topic.name=${name}: ${problem}`
  if (config.list('audit.access.topics').length > 0 && !config.boolean('audit.enable'))
    yield 'Cannot use audit.access.topics without audit.enable=true: nothing would be recorded'
}

function* roles(config: BrokerConfig): Generator<string> {
  const named = config.list('process.roles')
  if (config.isSet('process.roles') && !named.includes('broker')) {
    yield 'Cannot start with process.roles=controller: the controller always runs inside a broker, so set process.roles=broker,controller'
  } else if (config.isSet('process.roles') && !named.includes('controller')) {
    yield 'Cannot start with process.roles=broker: every broker must be able to act as the controller. Set process.roles=broker,controller and, in a cluster, metadata.store=etcd://… or postgres://… on each broker'
  }
  if (config.isSet('zookeeper.connect') && !config.isSet('metadata.store')) {
    yield 'Cannot start with zookeeper.connect but no metadata.store: set the same metadata.store=etcd://… or postgres://… on all brokers of a cluster, or metadata.store=embedded for a single broker'
  }
  const voters = config.list('controller.quorum.voters').length
  const bootstrap = config.list('controller.quorum.bootstrap.servers').length
  const isExternal = isExternalStore(config.text('metadata.store')!)
  if (!isExternal && (voters > 1 || bootstrap > 1)) {
    yield 'Cannot start with several controllers in controller.quorum.voters or controller.quorum.bootstrap.servers: set the same metadata.store=etcd://… or postgres://… on all brokers instead, otherwise each broker would form a separate cluster'
  }
}

function* metadataStore(config: BrokerConfig): Generator<string> {
  try {
    parseMetadataStore(config.text('metadata.store') ?? '')
  } catch (error) {
    if (!(error instanceof MetadataStoreProblem)) throw error
    yield `Cannot use "metadata.store": ${error.message}`
  }
}

function* directories(config: BrokerConfig): Generator<string> {
  if (config.logDirs.length === 0) yield 'Cannot start with an empty "log.dirs": specify at least one directory'
}

function* retention(config: BrokerConfig): Generator<string> {
  for (const name of ['log.retention.ms', 'log.retention.minutes', 'log.retention.hours']) {
    if (config.intOrNull(name) === 0)
      yield `Cannot use ${name}=0: expected a positive number, or a negative number for no limit`
  }
}

function* rolls(config: BrokerConfig): Generator<string> {
  if ((config.intOrNull('log.roll.ms') ?? 1) < 1) yield 'Cannot use "log.roll.ms" below 1'
  if ((config.intOrNull('log.roll.jitter.ms') ?? 0) < 0) yield 'Cannot use "log.roll.jitter.ms" below 0'
}

function* replication(config: BrokerConfig): Generator<string> {
  yield* atMost(config, 'replica.fetch.wait.max.ms', 'replica.socket.timeout.ms')
  yield* atMost(config, 'replica.fetch.wait.max.ms', 'replica.lag.time.max.ms')
  if (config.isSet('inter.broker.listener.name') && config.isSet('security.inter.broker.protocol')) {
    yield 'Cannot use both "inter.broker.listener.name" and "security.inter.broker.protocol": set one of them'
  }
  const listener = config.interBrokerListenerName
  const chosen = config.listeners.find(({ name }) => name === listener)
  const isAlone = !isExternalStore(config.text('metadata.store')!)
  const problem = isAlone ? null : problemBetweenBrokers(config)
  if (problem !== null) yield problem
  if (chosen !== undefined) return
  const names = config.listeners.map(({ name }) => name).join(', ')
  yield `Cannot use listener ${listener} as the inter-broker listener: set "inter.broker.listener.name" to one of ${names}`
}

function* replicaSelector(config: BrokerConfig): Generator<string> {
  const named = config.text('replica.selector.class') ?? ''
  if (named === '' || named === RACK_AWARE_SELECTOR) return
  yield `Cannot use replica.selector.class=${named}: Java plugins are not supported; only ${RACK_AWARE_SELECTOR} is built in`
}

function* connections(config: BrokerConfig): Generator<string> {
  const queued = config.int('queued.max.request.bytes')
  if (queued > 0 && queued < config.int('socket.request.max.bytes')) {
    yield 'Cannot use "queued.max.request.bytes": it must be at least "socket.request.max.bytes", or the largest requests could never be read'
  }
  // Address ranges, such as 10.0.0.0/8, are rejected because a limit for them would have no effect.
  const limits = config
    .list('max.connections.per.ip.overrides')
    .map((item) => /^(?:[\w.:%-]+|\[[\w.:%]+\])\s*:\s*(\d+)$/.exec(item)?.[1])
  if (limits.some((limit) => limit === undefined || Number(limit) > INT_MAX)) {
    yield 'Cannot read "max.connections.per.ip.overrides": expected items like 10.0.0.1:100'
  }
  const lockedOut = lockoutReason(config)
  if (lockedOut !== null) yield lockedOut
  for (const { name, securityProtocol } of config.listeners) {
    if (!securityProtocol.startsWith('SASL') || config.saslReceiveBytesMax(name) > 0) continue
    yield `Cannot use sasl.server.max.receive.size=${config.saslReceiveBytesMax(name)} for listener ${name}: no client could authenticate; set -1 for no limit`
  }
  const idleMs = config.int('connections.max.idle.ms')
  if (idleMs >= 0 && config.int('connection.failed.authentication.delay.ms') >= idleMs) {
    yield 'Cannot use "connection.failed.authentication.delay.ms": it must be less than "connections.max.idle.ms"'
  }
  const cleanerThreads = Math.max(1, config.int('log.cleaner.threads'))
  if (config.int('log.cleaner.dedupe.buffer.size') / cleanerThreads <= 1024 * 1024) {
    yield 'Cannot use "log.cleaner.dedupe.buffer.size": it must be more than 1 MiB per cleaner thread'
  }
}

function* authorizer(config: BrokerConfig): Generator<string> {
  const named = config.text('authorizer.class.name')
  if (named !== '' && named !== AUTHORIZER) {
    yield `Cannot use authorizer.class.name=${named}: Java plugins are not supported; only ${AUTHORIZER} is built in`
  }
  const builder = 'principal.builder.class'
  const builders = config.listeners.map(({ name }) => config.listenerText(name, builder)!)
  const own = builders.find((name) => !name.endsWith('.DefaultKafkaPrincipalBuilder'))
  if (config.hasAuthorizer && own !== undefined) {
    yield `Cannot use ${builder}=${own} with ACLs: Java plugins are not supported, and ignoring the class would change the principal names of clients; see ssl.principal.mapping.rules`
  }
  for (const principal of config.superUsers) {
    if (!principal.includes(':')) {
      yield `Cannot use "${principal}" in "super.users": expected type:name, such as User:alice, separated by semicolons`
    }
  }
}

/** Kafka accepts these values, and then cannot create the topic, so that no coordinator ever starts. */
function* internalTopics(config: BrokerConfig): Generator<string> {
  for (const prefix of ['offsets.topic', 'transaction.state.log', 'share.coordinator.state.topic']) {
    const [segment, partitions] = [`${prefix}.segment.bytes`, `${prefix}.num.partitions`]
    if (config.int(segment) < SEGMENT_BYTES_MIN)
      yield `Cannot use ${segment}=${config.text(segment)}: a topic needs at least ${SEGMENT_BYTES_MIN}`
    if (config.int(partitions) > NEW_TOPIC_PARTITIONS_MAX)
      yield `Cannot use ${partitions}=${config.text(partitions)}: a new topic may have at most ${NEW_TOPIC_PARTITIONS_MAX}`
  }
}

function* groups(config: BrokerConfig): Generator<string> {
  yield* atMost(config, 'group.min.session.timeout.ms', 'group.max.session.timeout.ms')
  if (config.int('offset.metadata.max.bytes') < 0)
    yield 'Cannot use "offset.metadata.max.bytes" below 0: no offset could be committed'
  yield* timing(config, 'consumer')
  for (const item of config.list('group.consumer.assignors')) {
    if (assignorName(item) === null)
      yield `Cannot use "${item}" in "group.consumer.assignors": expected uniform or range`
  }
}

function* shareGroups(config: BrokerConfig): Generator<string> {
  yield* timing(config, 'share')
  yield* inside(config, 'group.share.record.lock.duration.ms', [
    'group.share.min.record.lock.duration.ms',
    'group.share.max.record.lock.duration.ms',
  ])
  yield* atMost(config, 'group.share.max.size', 'group.share.max.share.sessions')
  if (items(config.text('group.share.assignors') ?? '').length !== 1)
    yield 'Cannot use "group.share.assignors": expected exactly one assignor'
}

function* streamsGroups(config: BrokerConfig): Generator<string> {
  yield* timing(config, 'streams')
  yield* atMost(config, 'group.streams.num.standby.replicas', 'group.streams.max.standby.replicas')
}

function* schemaRegistry(config: BrokerConfig): Generator<string> {
  const name = 'console.schema.registry.url'
  const addresses = items(config.text(name) ?? '')
  if (addresses.every((address) => /^https?:\/\/[^/]/i.test(address) && URL.canParse(address))) return
  // Omit the value, which may contain a password.
  yield `Cannot use "${name}": expected addresses like http://registry:8081`
}

function* signIn(config: BrokerConfig): Generator<string> {
  const acceptsTokens = config.listeners.some(
    ({ name, securityProtocol }) =>
      securityProtocol.startsWith('SASL_') &&
      !config.isOnlyForBrokers(name) &&
      items(config.listenerText(name, 'sasl.enabled.mechanisms') ?? '').includes('OAUTHBEARER'),
  )
  yield* signInProblems((name) => (config.isSet(name) ? config.text(name) : null), { acceptsTokens })
}

function* tieredStorage(config: BrokerConfig): Generator<string> {
  const location = config.text('object.store') ?? ''
  if (location === '') return
  try {
    parseObjectStore(location)
  } catch (error) {
    if (!(error instanceof ObjectStoreProblem)) throw error
    yield `Cannot use "object.store": ${error.message}`
  }
}

function* timing(config: BrokerConfig, kind: 'consumer' | 'share' | 'streams'): Generator<string> {
  for (const what of ['session.timeout.ms', 'heartbeat.interval.ms']) {
    yield* inside(config, `group.${kind}.${what}`, [`group.${kind}.min.${what}`, `group.${kind}.max.${what}`])
  }
  const heartbeat = `group.${kind}.heartbeat.interval.ms`
  const session = `group.${kind}.session.timeout.ms`
  if (config.int(heartbeat) >= config.int(session)) yield `Cannot use "${heartbeat}": it must be less than "${session}"`
}

function* inside(config: BrokerConfig, name: string, [least, most]: [string, string]): Generator<string> {
  yield* atMost(config, least, name)
  yield* atMost(config, name, most)
}

function* atMost(config: BrokerConfig, lower: string, upper: string): Generator<string> {
  if (config.int(lower) <= config.int(upper)) return
  yield `Cannot use ${lower}=${config.text(lower)}: it must not exceed ${upper}=${config.text(upper)}`
}
