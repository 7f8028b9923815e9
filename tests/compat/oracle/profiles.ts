/**
 * The broker settings, which are the same for Apache Kafka and Ottla. Most scenarios use the profile `plain`. Scenarios
 * that need other settings have other profiles. Kafka is started once for each profile.
 */
export const NODE_ID = 1

export type ProfileName = keyof typeof PROFILES

const MODULES = 'org.apache.kafka.common.security'
/** See TOKENS in scenarios/17-logins.ts. */
export const PROVIDER_KEYS = new URL('provider-keys.json', import.meta.url).href
/** The lifetime of a SCRAM-SHA-512 session. */
export const SASL_SESSION_MS = 3_600_000

const SHARED = {
  'node.id': String(NODE_ID),
  'offsets.topic.num.partitions': '1',
  'offsets.topic.replication.factor': '1',
  'transaction.state.log.replication.factor': '1',
  'transaction.state.log.min.isr': '1',
  'share.coordinator.state.topic.replication.factor': '1',
  'share.coordinator.state.topic.min.isr': '1',
  // By default, Kafka waits up to a second before it recomputes an assignment. Ottla never waits.
  'group.consumer.assignment.interval.ms': '0',
  'group.share.assignment.interval.ms': '0',
  'group.streams.assignment.interval.ms': '0',
}

export const PROFILES = {
  plain: { ...SHARED },
  strict: {
    ...SHARED,
    'auto.create.topics.enable': 'false',
    'delete.topic.enable': 'false',
    'num.partitions': '3',
    'message.max.bytes': '2000',
    'fetch.max.bytes': '1024',
    'max.request.partition.size.limit': '2',
    'max.incremental.fetch.session.cache.slots': '0',
    'socket.request.max.bytes': '100000',
    'unstable.api.versions.enable': 'true',
    'compression.type': 'gzip',
    'broker.rack': 'rack-1',
    'group.coordinator.rebalance.protocols': 'classic',
    'offsets.retention.check.interval.ms': '50',
    'group.initial.rebalance.delay.ms': '200',
  },
  /** For groups whose members join and leave within milliseconds. */
  groups: {
    ...SHARED,
    'group.initial.rebalance.delay.ms': '0',
    'group.min.session.timeout.ms': '100',
    'group.max.session.timeout.ms': '60000',
    'group.max.size': '3',
    'group.consumer.max.size': '3',
    'group.consumer.min.session.timeout.ms': '200',
    'group.consumer.min.heartbeat.interval.ms': '100',
  },
  /** For share groups. Any topic of a scenario may be used as a dead-letter topic. */
  shares: {
    ...SHARED,
    'share.coordinator.state.topic.num.partitions': '1',
    'errors.deadletterqueue.topic.name.prefix': 'o-',
  },
  /** For streams groups, without the initial rebalance delay. */
  streams: { ...SHARED, 'group.streams.initial.rebalance.delay.ms': '0' },
  /** For metrics that clients push. */
  telemetry: { ...SHARED },
  /** For transactions with short timeouts. */
  transactions: {
    ...SHARED,
    'transaction.state.log.num.partitions': '1',
    'transaction.abort.timed.out.transaction.cleanup.interval.ms': '50',
    'group.initial.rebalance.delay.ms': '0',
  },
  /** For ACLs. Without any ACL, all operations are allowed. */
  guarded: {
    ...SHARED,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
    'transaction.state.log.num.partitions': '1',
    'group.initial.rebalance.delay.ms': '0',
  },
  /** For authentication: clients connect to the SASL listener LOGIN. */
  logins: {
    ...SHARED,
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
    'listener.name.login.plain.sasl.jaas.config': `${MODULES}.plain.PlainLoginModule required user_ann="ann" user_bob="bob";`,
    'listener.name.login.scram-sha-256.sasl.jaas.config': `${MODULES}.scram.ScramLoginModule required;`,
    'listener.name.login.scram-sha-512.sasl.jaas.config': `${MODULES}.scram.ScramLoginModule required;`,
    'listener.name.login.scram-sha-512.connections.max.reauth.ms': String(SASL_SESSION_MS),
    'listener.name.login.oauthbearer.sasl.jaas.config': `${MODULES}.oauthbearer.OAuthBearerLoginModule required;`,
    'listener.name.login.oauthbearer.sasl.server.callback.handler.class': `${MODULES}.oauthbearer.OAuthBearerValidatorCallbackHandler`,
    'sasl.oauthbearer.jwks.endpoint.url': PROVIDER_KEYS,
    'sasl.oauthbearer.expected.audience': 'kafka',
    'sasl.oauthbearer.expected.issuer': 'oracle',
    'delegation.token.secret.key': 'oracle',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  },
  /**
   * For connection limits. Kafka also counts connections on which it will never respond, so no other scenario may use
   * this profile.
   */
  crowded: { ...SHARED },
  /** For topics with tiered storage. Each broker gets its own object store: see kafka.ts and ottla.ts. */
  tiered: {
    ...SHARED,
    'remote.log.storage.system.enable': 'true',
    'remote.log.manager.task.interval.ms': '100',
    'log.retention.check.interval.ms': '100',
    'log.initial.task.delay.ms': '100',
  },
  /** Shortens the timers that take hours or days by default. */
  impatient: {
    ...SHARED,
    'connections.max.idle.ms': '600',
    'transaction.state.log.num.partitions': '1',
    'transactional.id.expiration.ms': '500',
    'transaction.remove.expired.transaction.cleanup.interval.ms': '50',
    'producer.id.expiration.ms': '500',
    'producer.id.expiration.check.interval.ms': '50',
    'log.initial.task.delay.ms': '50',
    'log.retention.check.interval.ms': '50',
    'log.retention.ms': '-1',
    'group.initial.rebalance.delay.ms': '0',
    'group.consumer.migration.policy': 'disabled',
    'broker.rack': 'rack-1',
    'replica.selector.class': 'org.apache.kafka.common.replica.RackAwareReplicaSelector',
  },
} as const satisfies Readonly<Record<string, Readonly<Record<string, string>>>>

export const PROFILE_NAMES = Object.keys(PROFILES) as readonly ProfileName[]
