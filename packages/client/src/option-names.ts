/**
 * Lists the valid option names, and rejects others. TypeScript catches most mistakes, but a JavaScript application that
 * passes `linger` for `lingerMs`, or kafkajs's `fromBeginning`, would otherwise silently get the default.
 */
import { nearest } from '@ottla/base'
import { checkValues } from './option-values.ts'

const CLIENT = {
  bootstrap: true,
  findBrokers: true,
  clientId: true,
  waitForBrokersMs: true,
  connectTimeoutMs: true,
  requestTimeoutMs: true,
  adminRequestTimeoutMs: true,
  requestsInFlightMax: true,
  metadataAgeMsMax: true,
  backoff: true,
  ssl: true,
  sasl: true,
  customSasl: true,
  kerberos: true,
  onEvent: true,
  onRequest: true,
  tracing: true,
  retriesToken: true,
  caller: true,
  ports: true,
}

const { bootstrap: _byAnotherName, ...KAFKA_CLIENT } = CLIENT
const KAFKA = { ...KAFKA_CLIENT, brokers: true, producer: true }
const WAIT = { signal: true, timeoutMs: true }

const SSL = { ca: true, cert: true, key: true, passphrase: true, checkHostName: true, nodeOptions: true }

const SASL = {
  mechanism: true,
  username: true,
  password: true,
  tokenauth: true,
  token: true,
  tokenTimeoutMs: true,
  extensions: true,
}

const KERBEROS = { principal: true, keytab: true, ticketCache: true, serviceName: true }

const PRODUCER = {
  acks: true,
  compression: true,
  compressionLevel: true,
  lingerMs: true,
  batchBytesMax: true,
  requestBytesMax: true,
  recordBytesMax: true,
  bufferBytesMax: true,
  waitingSendsMax: true,
  deliveryTimeoutMs: true,
  requestTimeoutMs: true,
  topicTimeoutMs: true,
  autoCreateTopics: true,
  transactionalId: true,
  transactionTimeoutMs: true,
  partitioner: true,
  isRelay: true,
  onTopicMissing: true,
  onLogStart: true,
  isSingleAttempt: true,
}

const FETCH = {
  isolation: true,
  rack: true,
  onOutOfRange: true,
  fetchWaitMs: true,
  fetchBytesMin: true,
  fetchBytesMax: true,
  partitionBytesMax: true,
  bufferBytesMax: true,
  topicTimeoutMs: true,
  marksAborted: true,
  rewindsRecreated: true,
  showsControl: true,
  reportsProgress: true,
  onPartitionError: true,
}

const SHARE = { group: true, topics: true, recordsMax: true, autoCreateTopics: true }
const SHARE_FOR_EACH = { signal: true, concurrency: true, backoffMs: true }

const ASSIGNED = { ...FETCH, assignments: true, addedPartitionsOf: true }

const { onOutOfRange: _ofAssignedConsumers, ...GROUP_FETCH } = FETCH
const MEMBER = {
  ...GROUP_FETCH,
  group: true,
  topics: true,
  pattern: true,
  autoCreateTopics: true,
  protocol: true,
  assignors: true,
  serverAssignor: true,
  groupInstanceId: true,
  sessionTimeoutMs: true,
  heartbeatIntervalMs: true,
  rebalanceTimeoutMs: true,
  processingTimeoutMs: true,
  drainTimeoutMs: true,
  from: true,
}
const GROUP = { ...MEMBER, batchRecordsMax: true, autoCommit: true, onAssigned: true, onRevoked: true, onLost: true }
const BULK = { ...MEMBER, recordsMax: true, bytesMax: true, waitMs: true }
const BULK_FOR_EACH = { signal: true, attempts: true, backoff: true, deadLetters: true }

const FOR_EACH = {
  signal: true,
  concurrency: true,
  attempts: true,
  backoff: true,
  deadLetters: true,
}

const QUEUE = { value: true, result: true, priorities: true, idWindowMs: true, partitions: true }
const QUEUE_ADD = { ...WAIT, delayMs: true, at: true, id: true, priority: true, headers: true, transaction: true }
const QUEUE_SCHEDULE = {
  name: true,
  cron: true,
  timeZone: true,
  everyMs: true,
  catchUpMs: true,
  priority: true,
  headers: true,
}
const QUEUE_WORK = {
  concurrency: true,
  attempts: true,
  backoff: true,
  timeoutMs: true,
  rateLimit: true,
  signal: true,
}
const QUEUE_RESULT = { ...WAIT, onProgress: true }
const QUEUE_RETRY_DEAD = { countMax: true, signal: true }

/** The valid option names. A type check in wrong-use.test.ts verifies that they match the keys of the option types. */
export const OPTION_NAMES = {
  Kafka: KAFKA,
  openClient: CLIENT,
  ssl: SSL,
  sasl: SASL,
  kerberos: KERBEROS,
  Producer: PRODUCER,
  send: WAIT,
  'AssignedConsumer.open': ASSIGNED,
  'GroupConsumer.join': GROUP,
  forEach: FOR_EACH,
  'BulkConsumer.join': BULK,
  'BulkConsumer.forEach': BULK_FOR_EACH,
  'ShareConsumer.join': SHARE,
  'ShareConsumer.forEach': SHARE_FOR_EACH,
  Queue: QUEUE,
  'Queue.add': QUEUE_ADD,
  'Queue.schedule': QUEUE_SCHEDULE,
  'Queue.result': QUEUE_RESULT,
  'Queue.work': QUEUE_WORK,
  'Queue.retryDead': QUEUE_RETRY_DEAD,
} as const

/** Options that only Ottla's own tools and tests use. */
export const INTERNAL: readonly string[] = [
  'retriesToken',
  'caller',
  'ports',
  'isRelay',
  'onTopicMissing',
  'onLogStart',
  'isSingleAttempt',
]

/**
 * Options that are newer than this check. A name that resembles one of them was accepted before, and must not become an
 * error.
 */
const ADDED: Readonly<Record<string, readonly string[]>> = {
  openClient: ['findBrokers', 'customSasl', 'kerberos', 'onRequest', 'adminRequestTimeoutMs', 'requestsInFlightMax'],
  ssl: ['nodeOptions'],
  'GroupConsumer.join': ['autoCreateTopics', 'drainTimeoutMs', 'batchRecordsMax'],
  'ShareConsumer.join': ['autoCreateTopics'],
}

/** The names that other libraries, `Kafka` and `openClient` use for the broker list option. */
const BROKERS = ['brokers', 'bootstrap', 'bootstrapservers']
const FROM_BEGINNING = "write from: 'beginning'"
const IDEMPOTENT = "idempotence is always enabled with acks 'all', which is the default"

/** Hints for users who pass another library's option name. The keys are in lower case, without dots. */
const FOREIGN_OPTION_HINTS: ReadonlyMap<string, string> = new Map([
  ['frombeginning', FROM_BEGINNING],
  ['autooffsetreset', FROM_BEGINNING],
  ['groupid', 'use the "group" option'],
  ['enableautocommit', 'set autoCommit: false, or omit the option'],
  ['autocommitinterval', 'set autoCommit: { everyMs }'],
  ['rejectunauthorized', 'set ca to the CA certificate that signed the certificates of the brokers'],
  ['idempotent', IDEMPOTENT],
  ['enableidempotence', IDEMPOTENT],
  ['oauthbearerprovider', 'write token: () => TOKEN'],
  ['createpartitioner', 'write partitioner'],
  ['partitionsconsumedconcurrently', 'write concurrency'],
  ['jobid', 'use the "id" option'],
  ['limiter', 'write rateLimit: { max, perMs }'],
  ['repeat', 'call queue.schedule(job, { name, cron })'],
  ['tz', 'write timeZone'],
])

/**
 * The allowed values of each enum-like option. Without validation, an invalid value would silently be treated as one of
 * the allowed values.
 */
const CHOICES: ReadonlyMap<string, readonly unknown[]> = new Map<string, readonly unknown[]>([
  ['acks', ['all', 1, 0]],
  ['from', ['beginning', 'end', 'error']],
  ['isolation', ['read_uncommitted', 'read_committed']],
  ['onOutOfRange', ['error', 'beginning', 'end']],
])

/** Values from other Kafka clients that are accepted because they have the same meaning here. */
const SYNONYMS: ReadonlyMap<string, readonly unknown[]> = new Map<string, readonly unknown[]>([
  ['acks', [-1]],
  ['from', ['earliest', 'latest']],
])

/**
 * The minimum length of a name that is matched as a prefix of an option. A shorter prefix would match too many options.
 */
const PREFIX_LENGTH_MIN = 3

/**
 * Throws TypeError for an unknown option, even if its value is undefined, and RangeError for a value that is not one of
 * an option's choices, or that the protocol cannot carry.
 *
 * A name that does not resemble any option is ignored, except by `Kafka`, queues and bulk consumers: applications
 * written before this check may pass an object with additional fields. Returns these names, so that the caller can
 * warn about them.
 */
export function checkOptions(of: keyof typeof OPTION_NAMES, options: object): string[] {
  const ignored: string[] = []
  const isStrict = of === 'Kafka' || of.startsWith('Queue') || of.startsWith('Bulk')
  for (const [name, value] of Object.entries(options)) {
    if (Object.hasOwn(OPTION_NAMES[of], name)) {
      checkChoice(name, value)
      continue
    }
    const known = Object.keys(OPTION_NAMES[of]).filter((one) => !INTERNAL.includes(one) && !ADDED[of]?.includes(one))
    const advice = adviceFor(name, { of, known }) ?? (isStrict ? `its options are ${known.join(', ')}` : null)
    if (advice !== null) throw new TypeError(`${of} has no option "${name}": ${advice}`)
    ignored.push(name)
  }
  checkValues(of, options)
  return ignored
}

/** Applies the defaults. Unlike a spread, treats an option that is undefined or null as omitted. */
export function withDefaults<Settings extends object>(defaults: Settings, options: Partial<Settings>): Settings {
  return { ...defaults, ...Object.fromEntries(Object.entries(options).filter(([, value]) => value != null)) }
}

function checkChoice(name: string, value: unknown): void {
  const choices = CHOICES.get(name)
  if (choices === undefined || value == null || choices.includes(value) || SYNONYMS.get(name)?.includes(value)) return
  const shown = (one: unknown): string => (typeof one === 'string' ? `'${one}'` : String(one))
  throw new RangeError(`Invalid ${name} ${shown(value)}: choose ${choices.map(shown).join(', ')}`)
}

function adviceFor(
  name: string,
  { of, known }: { of: keyof typeof OPTION_NAMES; known: readonly string[] },
): string | null {
  const plain = plainName(name)
  if (BROKERS.includes(plain) && of === 'Kafka')
    return "specify the bootstrap servers as brokers: ['HOST:PORT', 'HOST:PORT']"
  if (BROKERS.includes(plain) && of === 'openClient')
    return "specify the bootstrap servers as bootstrap: 'HOST:PORT,HOST:PORT'"
  const habit = FOREIGN_OPTION_HINTS.get(plain)
  return habit ?? guessFor(name, known)
}

/** Suggests the option that a name resembles, or returns null. */
export function guessFor(name: string, known: readonly string[]): string | null {
  const plain = plainName(name)
  // Prefixes are matched separately, because the edit distance of a name without its unit suffix is too large for
  // `nearest`.
  const isBeginning = (of: string): boolean => plain.length >= PREFIX_LENGTH_MIN && plainName(of).startsWith(plain)
  const meant = known.find(isBeginning) ?? nearest(name, known)
  return meant === null ? null : `did you mean "${meant}"?`
}

/** Normalizes an option name, so that `linger.ms` and `lingerMs` compare as equal. */
function plainName(name: string): string {
  return name.toLowerCase().replaceAll(/[^a-z]/g, '')
}
