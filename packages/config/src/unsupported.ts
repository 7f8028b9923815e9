/**
 * Kafka settings that have no effect in Ottla. Most are accepted, so that Kafka's configuration files load, and are
 * logged with the reason. Settings that name a Java policy or quota class cause a startup failure, because ignoring
 * them would silently bypass its restrictions.
 */
import { BROKER_KEYS, GROUP_RESOURCE_KEYS, TOPIC_KEYS } from './tables.ts'

export interface IgnoredKey {
  readonly key: string
  readonly reason: string
  /** Whether the setting is security-relevant, so that ignoring it warrants a warning. */
  readonly isWarning?: true
}

const THREADS = 'a broker runs on a single event loop; to use more cores, run more brokers on the machine'
const METADATA_LOG = 'cluster metadata is stored in the configured metadata.store, not in a Raft log'
const SASL = 'it configures a SASL feature that is not supported yet'
const OPENSSL = 'TLS is implemented by OpenSSL, not by Java'
const REMOTE_METADATA = 'segment metadata is stored in the object store'
const REMOTE_CLASSES = 'Java plugins are not supported: configure the object store with object.store'
const REMOTE_CACHE = 'reads from the object store are cached in memory'
const ONE_LOOP = 'remote.log.manager.copier.thread.pool.size limits the number of concurrent tasks'
const JVM_METRICS = 'metrics are served over HTTP, not by Java reporters'
const PURGATORY = 'completed requests are removed immediately, so there is nothing to purge'
const CHECKPOINTS = 'log.flush.offset.checkpoint.interval.ms is the interval of all checkpoints'
const AT_ONCE = 'partitions are assigned as soon as the group changes'
const NO_LIMIT = 'startup has no timeout'

const IGNORED: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/^num\.(network|io)\.threads$|^background\.threads$|^num\.replica\.alter\.log\.dirs\.threads$/, THREADS],
  [/^(group|share)\.coordinator\.(background\.)?threads$|^num\.recovery\.threads\.per\.data\.dir$/, THREADS],
  [/^queued\.max\.requests$/, 'requests are admitted by size: see queued.max.request.bytes'],
  [/^socket\.(send|receive)\.buffer\.bytes$/, 'the operating system sizes the socket buffers'],
  [/\.purgatory\.purge\.interval\.requests$/, PURGATORY],
  [/^metadata\.(log|max)\.|^internal\.metadata\.|^controller\.quorum\.|^controller\.performance\./, METADATA_LOG],
  [/^early\.start\.listeners$|^controller\.socket\.timeout\.ms$|^sasl\.mechanism\.controller\./, METADATA_LOG],
  [/^ssl\.protocol$/, 'ssl.enabled.protocols selects the TLS versions'],
  [/^ssl\.|^security\.providers$/, OPENSSL],
  [/^(listener\.name\..+\.)?sasl\.kerberos\./, 'a ticket is renewed from the keytab when it is needed, without kinit'],
  [/^sasl\./, SASL],
  [/^remote\.log\.metadata\.|^rlmm\.config\./, REMOTE_METADATA],
  [/^remote\.log\.storage\.manager\.|^rsm\.config\./, REMOTE_CLASSES],
  [/^remote\.log\.index\.file\.cache\./, REMOTE_CACHE],
  [/^remote\.log\.manager\.((expiration|follower)\.)?thread\.pool\.size$/, ONE_LOOP],
  [/^remote\.log\.manager\.task\.retry\./, 'failed uploads are retried based on remote.log.manager.task.interval.ms'],
  [/^remote\.list\.offsets\.request\.timeout\.ms$/, 'each request to the object store has its own timeout'],
  [/^metric\.reporters$|^metrics\.|^kafka\.metrics\./, JVM_METRICS],
  [/^listener\.name\..*\bsasl\./, SASL],
  [/^listener\.name\./, 'this setting is not supported per listener'],
]

/**
 * Settings that are logged only if their value differs from Kafka's default, because operators do not rely on a setting
 * that they left at its default. Kafka's example file sets such values for internal topics that Ottla does not have
 * yet.
 */
const IGNORED_UNLESS_DEFAULT: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/^num\.replica\.fetchers$/, 'a follower fetches all partitions from a leader over one connection'],
  [/^compression\.lz4\.level$/, 'only one LZ4 compression level is supported; gzip and zstd support levels'],
  [/^log\.preallocate$/, 'segments use disk space only as they grow'],
  [/^controlled\.shutdown\.enable$/, 'a broker always transfers its leadership at a clean shutdown'],
  [/^replica\.socket\.receive\.buffer\.bytes$/, 'the operating system sizes the socket buffers'],
  [/^request\.timeout\.ms$|^socket\.connection\.setup\./, 'requests between brokers have fixed timeouts'],
  [/^broker\.heartbeat\.interval\.ms$/, 'brokers renew a lease instead: see broker.session.timeout.ms'],
  [/^group\.coordinator\.append\.linger\.ms$/, 'group records are written immediately'],
  [/^(group|share)\.coordinator\.cached\.buffer\./, 'buffers are sized to their records'],
  [/^group\.(consumer|share|streams)\.((min|max)\.)?assignment\.interval\.ms$/, AT_ONCE],
  [/^group\.(consumer|share|streams)\.assignor\.offload\./, AT_ONCE],
  [/^alter\.log\.dirs\.replication\.quota\.window\./, 'replicas do not move between log directories'],
  [/^principal\.builder\.class$|^group\.share\.dlq\.manager\.class\.name$/, 'Java plugins are not supported'],
  [/^group\.streams\.(num|max)\.warmup\.replicas$/, 'no warm-up tasks are assigned, as in Kafka 4.4'],
  [/^group\.streams\.(assignors|topology\.description\.plugin\.class)$/, 'Java plugins are not supported'],
  [/^group\.share\.(assignors|persister\.class\.name)$/, 'Java plugins are not supported'],
  [/^group\.share\.initialize\.retry\.interval\.ms$/, 'initialization is retried at the next heartbeat'],
  [/^share\.coordinator\.append\.linger\.ms$/, 'share group records are written immediately'],
  [/^(replica\.high\.watermark|log\.flush\.start\.offset)\.checkpoint\.interval\.ms$/, CHECKPOINTS],
  [
    /^(offsets|transaction\.state\.log|share\.coordinator)\.load\.buffer\.size$/,
    'coordinators read their logs in chunks of 1 MB',
  ],
  [/^log\.dir\.failure\.timeout\.ms$/, 'a broker with a failed log continues to serve its other logs'],
  [/^initial\.broker\.registration\.timeout\.ms$|^server\.max\.startup\.time\.ms$/, NO_LIMIT],
  [/^producer\.id\.expiration\.check\.interval\.ms$/, 'log.retention.check.interval.ms is the interval of this check'],
  [/^unclean\.leader\.election\.interval\.ms$/, 'the controller elects a leader as soon as a partition is leaderless'],
  [/^unstable\.feature\.versions\.enable$/, 'there are no unstable features'],
]

/**
 * Settings that Kafka has removed since 3.9. Old configuration files still contain them, and Kafka ignores them. The
 * address settings that predate `listeners` (host.name, port …) are not in this list, because ignoring them would make
 * the broker listen on a different address.
 */
const REMOVED: ReadonlySet<string> = new Set([
  ...['auto.include.jmx.reporter', 'broker.id.generation.enable', 'control.plane.listener.name'],
  ...['controlled.shutdown.max.retries', 'controlled.shutdown.retry.backoff.ms', 'delegation.token.master.key'],
  ...['eligible.leader.replicas.enable', 'group.coordinator.new.enable', 'group.share.enable'],
  ...['inter.broker.protocol.version', 'internal.metadata.max.fetch.size.in.bytes'],
  ...['leader.imbalance.per.broker.percentage', 'log.message.downconversion.enable', 'log.message.format.version'],
  ...['log.message.timestamp.difference.max.ms', 'offsets.commit.required.acks', 'reserved.broker.max.id'],
])

/** A setting of earlier releases, whose effect is the default. A file that still has it must not stop a broker. */
const OBSOLETE = 'auto.min.insync.replicas.enable'

function isRemoved(key: string): boolean {
  return REMOVED.has(key) || /^(zookeeper|password\.encoder)\../.test(key)
}

/** The TLS settings that have an effect, both broker-wide and per listener. */
const TLS =
  /^ssl\.(allow\.(dn|san)\.changes|key\.password|keystore\.\w+(\.\w+)?|truststore\.\w+|client\.auth|principal\.mapping\.rules|enabled\.protocols|cipher\.suites|endpoint\.identification\.algorithm)$/

const SASL_SERVED =
  /^(listener\.name\..+\.)?(sasl\.enabled\.mechanisms|sasl\.server\.max\.receive\.size|connections\.max\.reauth\.ms)$|^sasl\.mechanism\.inter\.broker\.protocol$|^listener\.name\..+\.(plain|oauthbearer|gssapi|scram-sha-\d+)\.sasl\.jaas\.config$/

const KERBEROS_SERVED = /^(listener\.name\..+\.)?sasl\.kerberos\.(service\.name|principal\.to\.local\.rules)$/

/** The per-listener connection limits that have an effect. */
const CONNECTIONS_SERVED = /^listener\.name\..+\.max\.connection(s|\.creation\.rate)$/

const OAUTH_SERVED =
  /^(listener\.name\..+\.)?sasl\.(oauthbearer\.(jwks\.(endpoint\..+|gate\.enable)|(expected|allow\.unverified)\.\w+|required\.claims|clock\.skew\.seconds|\w+\.claim\.name|jwt\.validator\.class))$|^listener\.name\..+\.oauthbearer\.sasl\.server\.callback\.handler\.class$/

/** Returns why the setting is ignored with this value, or null if it takes effect. */
export function reasonIgnored(key: string, value: string): string | null {
  if (isRemoved(key)) return 'Kafka has removed this setting'
  if (key === OBSOLETE) return 'every topic with three replicas gets min.insync.replicas=2'
  const [, ofListener] = /^listener\.name\..+?\.(ssl\..+)$/.exec(key) ?? []
  if (SASL_SERVED.test(key) || OAUTH_SERVED.test(key) || CONNECTIONS_SERVED.test(key)) return null
  if (KERBEROS_SERVED.test(key)) return null
  if (ofListener !== undefined && !BROKER_KEYS.has(ofListener)) return 'there is no such setting'
  if (ofListener !== undefined) return reasonIgnored(ofListener, value)
  if (TLS.test(key)) return null
  const isDefault = value === BROKER_KEYS.get(key)?.defaultValue
  const ignored = isDefault ? IGNORED : [...IGNORED, ...IGNORED_UNLESS_DEFAULT]
  return ignored.find(([pattern]) => pattern.test(key))?.[1] ?? null
}

/**
 * Whether the setting may be changed dynamically although it has no effect. This is safe, because the setting only
 * controls how a Java process refreshes its own credentials.
 */
export function isHarmless(key: string): boolean {
  return /^sasl\.(kerberos|login\.refresh)\./.test(key) && !KERBEROS_SERVED.test(key)
}

/**
 * Like `reasonIgnored`, for a topic setting. A topic setting is ignored for the same reason as the matching broker
 * setting.
 */
export function reasonTopicSettingIgnored(key: string, value: string): string | null {
  const [synonym] = TOPIC_KEYS.get(key)?.brokerSynonyms ?? []
  return synonym === undefined ? null : reasonIgnored(synonym.name, value)
}

/** Like `reasonIgnored`, for a group setting. */
export function reasonGroupSettingIgnored(key: string, value: string): string | null {
  const brokerKey = GROUP_RESOURCE_KEYS.get(key)?.defaultFrom
  // The broker's list of assignor classes is ignored, but the assignor name in a group's settings is validated.
  return brokerKey === undefined || key === 'streams.assignor.name' ? null : reasonIgnored(brokerKey, value)
}

/**
 * Whether Kafka recognizes a setting that is not in the configuration tables: either the setting has a plug-in or
 * listener prefix, or it was removed from Kafka.
 */
export function isUnlistedKafkaSetting(key: string): boolean {
  return (
    isRemoved(key) ||
    key === OBSOLETE ||
    /^(listener\.name\.[^.]+|rsm\.config|rlmm\.config|config\.providers)\../.test(key)
  )
}

const JAVA_CLASS =
  'Java plugins are not supported, and ignoring the class would bypass the restrictions that it enforces'

const REJECTED: { readonly [key: string]: string } = {
  'create.topic.policy.class.name': JAVA_CLASS,
  'alter.config.policy.class.name': JAVA_CLASS,
  'client.quota.callback.class': JAVA_CLASS,
}

/**
 * Returns why the broker fails to start with this value, or null if the value is accepted. An empty value is always
 * accepted.
 */
export function reasonRejected(key: string, value: string): string | null {
  return value === '' ? null : (REJECTED[key] ?? null)
}
