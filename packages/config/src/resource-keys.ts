/** Kafka 4.4's settings for groups, client metrics subscriptions and quotas. */
import { anyItems, boolean, type ConfigKey, int, list, long, password, string } from './key.ts'

export const GROUP_KEYS: readonly ConfigKey[] = [
  int('consumer.assignment.interval.ms', '1000', {
    min: 0,
    defaultFrom: 'group.consumer.assignment.interval.ms',
    minFrom: 'group.consumer.min.assignment.interval.ms',
    maxFrom: 'group.consumer.max.assignment.interval.ms',
  }),
  boolean('consumer.assignor.offload.enable', 'true', {
    internal: true,
    defaultFrom: 'group.consumer.assignor.offload.enable',
  }),
  int('consumer.heartbeat.interval.ms', '5000', {
    min: 1,
    defaultFrom: 'group.consumer.heartbeat.interval.ms',
    minFrom: 'group.consumer.min.heartbeat.interval.ms',
    maxFrom: 'group.consumer.max.heartbeat.interval.ms',
  }),
  int('consumer.session.timeout.ms', '45000', {
    min: 1,
    defaultFrom: 'group.consumer.session.timeout.ms',
    minFrom: 'group.consumer.min.session.timeout.ms',
    maxFrom: 'group.consumer.max.session.timeout.ms',
  }),
  boolean('errors.deadletterqueue.copy.record.enable', 'false'),
  string('errors.deadletterqueue.topic.name', ''),
  int('share.assignment.interval.ms', '1000', {
    min: 0,
    defaultFrom: 'group.share.assignment.interval.ms',
    minFrom: 'group.share.min.assignment.interval.ms',
    maxFrom: 'group.share.max.assignment.interval.ms',
  }),
  boolean('share.assignor.offload.enable', 'true', {
    internal: true,
    defaultFrom: 'group.share.assignor.offload.enable',
  }),
  string('share.auto.offset.reset', 'latest', { valid: { form: 'share offset reset' } }),
  int('share.delivery.count.limit', '5', {
    min: 2,
    defaultFrom: 'group.share.delivery.count.limit',
    minFrom: 'group.share.min.delivery.count.limit',
    maxFrom: 'group.share.max.delivery.count.limit',
  }),
  int('share.heartbeat.interval.ms', '5000', {
    min: 1,
    defaultFrom: 'group.share.heartbeat.interval.ms',
    minFrom: 'group.share.min.heartbeat.interval.ms',
    maxFrom: 'group.share.max.heartbeat.interval.ms',
  }),
  // Kafka's default is read_uncommitted, and no consumer can choose another for itself.
  string('share.isolation.level', 'read_committed', {
    valid: { oneOf: ['read_committed', 'read_uncommitted'] },
  }),
  int('share.partition.max.record.locks', '2000', {
    min: 100,
    defaultFrom: 'group.share.partition.max.record.locks',
    minFrom: 'group.share.min.partition.max.record.locks',
    maxFrom: 'group.share.max.partition.max.record.locks',
  }),
  int('share.record.lock.duration.ms', '30000', {
    min: 1000,
    defaultFrom: 'group.share.record.lock.duration.ms',
    minFrom: 'group.share.min.record.lock.duration.ms',
    maxFrom: 'group.share.max.record.lock.duration.ms',
  }),
  boolean('share.renew.acknowledge.enable', 'true'),
  int('share.session.timeout.ms', '45000', {
    min: 1,
    defaultFrom: 'group.share.session.timeout.ms',
    minFrom: 'group.share.min.session.timeout.ms',
    maxFrom: 'group.share.max.session.timeout.ms',
  }),
  long('streams.acceptable.recovery.lag', '10000', {
    min: 0,
    internal: true,
    defaultFrom: 'group.streams.acceptable.recovery.lag',
  }),
  int('streams.assignment.interval.ms', '1000', {
    min: 0,
    defaultFrom: 'group.streams.assignment.interval.ms',
    minFrom: 'group.streams.min.assignment.interval.ms',
    maxFrom: 'group.streams.max.assignment.interval.ms',
  }),
  string('streams.assignor.name', null, { defaultFrom: 'group.streams.assignors' }),
  boolean('streams.assignor.offload.enable', 'true', {
    internal: true,
    defaultFrom: 'group.streams.assignor.offload.enable',
  }),
  int('streams.heartbeat.interval.ms', '5000', {
    min: 1,
    defaultFrom: 'group.streams.heartbeat.interval.ms',
    minFrom: 'group.streams.min.heartbeat.interval.ms',
    maxFrom: 'group.streams.max.heartbeat.interval.ms',
  }),
  int('streams.initial.rebalance.delay.ms', '3000', {
    min: 0,
    defaultFrom: 'group.streams.initial.rebalance.delay.ms',
  }),
  int('streams.num.standby.replicas', '0', {
    min: 0,
    defaultFrom: 'group.streams.num.standby.replicas',
    maxFrom: 'group.streams.max.standby.replicas',
  }),
  int('streams.num.warmup.replicas', '2', {
    min: 0,
    internal: true,
    defaultFrom: 'group.streams.num.warmup.replicas',
    maxFrom: 'group.streams.max.warmup.replicas',
  }),
  list('streams.rack.aware.assignment.tags', '', {
    importance: 'low',
    valid: anyItems,
    defaultFrom: 'group.streams.rack.aware.assignment.tags',
  }),
  int('streams.session.timeout.ms', '45000', {
    min: 1,
    defaultFrom: 'group.streams.session.timeout.ms',
    minFrom: 'group.streams.min.session.timeout.ms',
    maxFrom: 'group.streams.max.session.timeout.ms',
  }),
  int('streams.task.offset.interval.ms', '60000', {
    min: 1,
    internal: true,
    defaultFrom: 'group.streams.task.offset.interval.ms',
    minFrom: 'group.streams.min.task.offset.interval.ms',
  }),
]

/** The settings of cluster links: Kafka client settings, and Ottla's own. */
export const LINK_KEYS: readonly ConfigKey[] = [
  boolean('acls', 'false'),
  string('bootstrap.servers', null, { valid: { nonEmpty: true } }),
  list('groups', '*', { valid: anyItems }),
  int('interval.ms', '5000', { min: 100 }),
  list('own.groups', '', { valid: anyItems }),
  boolean('quotas', 'false'),
  password('sasl.jaas.config', null),
  string('sasl.kerberos.service.name', null, { valid: { nonEmpty: true } }),
  string('sasl.mechanism', null, { valid: { oneOf: ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'GSSAPI'] } }),
  string('security.protocol', 'PLAINTEXT', {
    valid: { oneOf: ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] },
  }),
  string('ssl.endpoint.identification.algorithm', 'https'),
  string('ssl.keystore.certificate.chain', null),
  password('ssl.keystore.key', null),
  password('ssl.key.password', null),
  string('ssl.keystore.type', 'PEM', { valid: { oneOf: ['PEM'] } }),
  string('ssl.truststore.certificates', null),
  string('ssl.truststore.type', 'PEM', { valid: { oneOf: ['PEM'] } }),
  list('topics', '', { valid: anyItems }),
]

export const CLIENT_METRICS_KEYS: readonly ConfigKey[] = [
  int('interval.ms', '300000', { min: 100, max: 3600000 }),
  list('match', '', { valid: { ...anyItems, form: 'client metrics match' } }),
  list('metrics', '', { valid: anyItems }),
]
