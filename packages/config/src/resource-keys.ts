/** Kafka 4.4's settings for groups, client metrics subscriptions and quotas. */
import { anyItems, boolean, type ConfigKey, int, list, long, password, string } from './key.ts'

export const GROUP_KEYS: readonly ConfigKey[] = [
  int('consumer.assignment.interval.ms', '1000', {
    min: 0,
    defaultFrom: 'group.consumer.assignment.interval.ms',
    minFrom: 'group.consumer.min.assignment.interval.ms',
    maxFrom: 'group.consumer.max.assignment.interval.ms',
    level: 1,
  }),
  boolean('consumer.assignor.offload.enable', 'true', {
    internal: true,
    defaultFrom: 'group.consumer.assignor.offload.enable',
    level: 1,
  }),
  int('consumer.heartbeat.interval.ms', '5000', {
    min: 1,
    defaultFrom: 'group.consumer.heartbeat.interval.ms',
    minFrom: 'group.consumer.min.heartbeat.interval.ms',
    maxFrom: 'group.consumer.max.heartbeat.interval.ms',
    level: 1,
  }),
  int('consumer.session.timeout.ms', '45000', {
    min: 1,
    defaultFrom: 'group.consumer.session.timeout.ms',
    minFrom: 'group.consumer.min.session.timeout.ms',
    maxFrom: 'group.consumer.max.session.timeout.ms',
    level: 1,
  }),
  boolean('errors.deadletterqueue.copy.record.enable', 'false', { level: 1 }),
  string('errors.deadletterqueue.topic.name', '', { level: 1 }),
  int('share.assignment.interval.ms', '1000', {
    min: 0,
    defaultFrom: 'group.share.assignment.interval.ms',
    minFrom: 'group.share.min.assignment.interval.ms',
    maxFrom: 'group.share.max.assignment.interval.ms',
    level: 1,
  }),
  boolean('share.assignor.offload.enable', 'true', {
    internal: true,
    defaultFrom: 'group.share.assignor.offload.enable',
    level: 1,
  }),
  string('share.auto.offset.reset', 'latest', { valid: { form: 'share offset reset' }, level: 1 }),
  int('share.delivery.count.limit', '5', {
    min: 2,
    defaultFrom: 'group.share.delivery.count.limit',
    minFrom: 'group.share.min.delivery.count.limit',
    maxFrom: 'group.share.max.delivery.count.limit',
    level: 1,
  }),
  int('share.heartbeat.interval.ms', '5000', {
    min: 1,
    defaultFrom: 'group.share.heartbeat.interval.ms',
    minFrom: 'group.share.min.heartbeat.interval.ms',
    maxFrom: 'group.share.max.heartbeat.interval.ms',
    level: 1,
  }),
  // Kafka's default is read_uncommitted, and no consumer can choose another for itself.
  string('share.isolation.level', 'read_committed', {
    valid: { oneOf: ['read_committed', 'read_uncommitted'] },
    level: 1,
  }),
  int('share.partition.max.record.locks', '2000', {
    min: 100,
    defaultFrom: 'group.share.partition.max.record.locks',
    minFrom: 'group.share.min.partition.max.record.locks',
    maxFrom: 'group.share.max.partition.max.record.locks',
    level: 1,
  }),
  int('share.record.lock.duration.ms', '30000', {
    min: 1000,
    defaultFrom: 'group.share.record.lock.duration.ms',
    minFrom: 'group.share.min.record.lock.duration.ms',
    maxFrom: 'group.share.max.record.lock.duration.ms',
    level: 1,
  }),
  boolean('share.renew.acknowledge.enable', 'true', { level: 1 }),
  int('share.session.timeout.ms', '45000', {
    min: 1,
    defaultFrom: 'group.share.session.timeout.ms',
    minFrom: 'group.share.min.session.timeout.ms',
    maxFrom: 'group.share.max.session.timeout.ms',
    level: 1,
  }),
  long('streams.acceptable.recovery.lag', '10000', {
    min: 0,
    internal: true,
    defaultFrom: 'group.streams.acceptable.recovery.lag',
    level: 1,
  }),
  int('streams.assignment.interval.ms', '1000', {
    min: 0,
    defaultFrom: 'group.streams.assignment.interval.ms',
    minFrom: 'group.streams.min.assignment.interval.ms',
    maxFrom: 'group.streams.max.assignment.interval.ms',
    level: 1,
  }),
  string('streams.assignor.name', null, { defaultFrom: 'group.streams.assignors', level: 1 }),
  boolean('streams.assignor.offload.enable', 'true', {
    internal: true,
    defaultFrom: 'group.streams.assignor.offload.enable',
    level: 1,
  }),
  int('streams.heartbeat.interval.ms', '5000', {
    min: 1,
    defaultFrom: 'group.streams.heartbeat.interval.ms',
    minFrom: 'group.streams.min.heartbeat.interval.ms',
    maxFrom: 'group.streams.max.heartbeat.interval.ms',
    level: 1,
  }),
  int('streams.initial.rebalance.delay.ms', '3000', {
    min: 0,
    defaultFrom: 'group.streams.initial.rebalance.delay.ms',
    level: 1,
  }),
  int('streams.num.standby.replicas', '0', {
    min: 0,
    defaultFrom: 'group.streams.num.standby.replicas',
    maxFrom: 'group.streams.max.standby.replicas',
    level: 1,
  }),
  int('streams.num.warmup.replicas', '2', {
    min: 0,
    internal: true,
    defaultFrom: 'group.streams.num.warmup.replicas',
    maxFrom: 'group.streams.max.warmup.replicas',
    level: 1,
  }),
  list('streams.rack.aware.assignment.tags', '', {
    importance: 'low',
    valid: anyItems,
    defaultFrom: 'group.streams.rack.aware.assignment.tags',
    level: 1,
  }),
  int('streams.session.timeout.ms', '45000', {
    min: 1,
    defaultFrom: 'group.streams.session.timeout.ms',
    minFrom: 'group.streams.min.session.timeout.ms',
    maxFrom: 'group.streams.max.session.timeout.ms',
    level: 1,
  }),
  int('streams.task.offset.interval.ms', '60000', {
    min: 1,
    internal: true,
    defaultFrom: 'group.streams.task.offset.interval.ms',
    minFrom: 'group.streams.min.task.offset.interval.ms',
    level: 1,
  }),
]

/** The settings of cluster links: Kafka client settings, and Ottla's own. */
export const LINK_KEYS: readonly ConfigKey[] = [
  boolean('acls', 'false', { level: 3 }),
  string('bootstrap.servers', null, { valid: { nonEmpty: true }, level: 3 }),
  list('groups', '*', { valid: anyItems, level: 3 }),
  int('interval.ms', '5000', { min: 100, level: 3 }),
  list('own.groups', '', { valid: anyItems, level: 3 }),
  boolean('quotas', 'false', { level: 3 }),
  password('sasl.jaas.config', null, { level: 3 }),
  // GSSAPI requires this setting, so its level keeps that mechanism from brokers that do not know it.
  string('sasl.kerberos.service.name', null, { valid: { nonEmpty: true }, level: 6 }),
  string('sasl.mechanism', null, { valid: { oneOf: ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'GSSAPI'] }, level: 3 }),
  string('security.protocol', 'PLAINTEXT', {
    valid: { oneOf: ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] },
    level: 3,
  }),
  string('ssl.endpoint.identification.algorithm', 'https', { level: 3 }),
  string('ssl.keystore.certificate.chain', null, { level: 3 }),
  password('ssl.keystore.key', null, { level: 3 }),
  password('ssl.key.password', null, { level: 3 }),
  string('ssl.keystore.type', 'PEM', { valid: { oneOf: ['PEM'] }, level: 3 }),
  string('ssl.truststore.certificates', null, { level: 3 }),
  string('ssl.truststore.type', 'PEM', { valid: { oneOf: ['PEM'] }, level: 3 }),
  list('topics', '', { valid: anyItems, level: 3 }),
]

export const CLIENT_METRICS_KEYS: readonly ConfigKey[] = [
  int('interval.ms', '300000', { min: 100, max: 3600000, level: 1 }),
  list('match', '', { valid: { ...anyItems, form: 'client metrics match' }, level: 1 }),
  list('metrics', '', { valid: anyItems, level: 1 }),
]
