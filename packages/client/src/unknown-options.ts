/**
 * Rejects a name that a call does not know, and suggests the right one. TypeScript catches most such mistakes, but a
 * JavaScript application that passes `linger` for `lingerMs`, or kafkajs's `fromBeginning`, would silently get the
 * default.
 */
import { isObject, nearest } from '@ottla/base'

/**
 * The keys are the valid names. A name with the value false is accepted, but never suggested. A value that is an object
 * lists the names within that option.
 */
export interface Names {
  readonly [name: string]: boolean | Names
}

export const NO_OPTIONS = {}
export const SIGNAL = { signal: true }
export const WAIT = { signal: true, timeoutMs: true }

export const SSL = { ca: true, cert: true, key: true, passphrase: true, checkHostName: true, nodeOptions: true }
export const SASL = {
  mechanism: true,
  username: true,
  password: true,
  tokenauth: true,
  token: true,
  tokenTimeoutMs: true,
  extensions: true,
}
export const KERBEROS = { principal: true, keytab: true, ticketCache: true, serviceName: true }

/**
 * An item that names a partition. It may have the other fields of a result or a record, so that a program can pass one
 * on, or spread it into the item.
 */
export const PARTITION: Names = {
  ...accepted('offset timestampMs leaderEpoch metadata topicId endOffset lag logStartOffset error at'),
  ...accepted('leader replicas isr offlineReplicas adding removing producers key value headers deliveryCount'),
  topic: true,
  partition: true,
}

/** The options that have the same names within them in every call. */
const NESTED: ReadonlyMap<string, Names> = new Map<string, Names>([
  ['ssl', SSL],
  ['sasl', SASL],
  ['kerberos', KERBEROS],
  ['auth', { username: true, password: true, token: true }],
  ['backoff', { firstMs: true, maxMs: true }],
  ['rateLimit', { max: true, perMs: true }],
  ['autoCommit', { everyMs: true }],
  ['concurrency', { keys: true, partitions: true }],
  ['deadLetters', { producer: true, topic: true }],
])

const FROM_BEGINNING = "write from: 'beginning'"
const IDEMPOTENT = "idempotence is always enabled with acks 'all', which is the default"
const OF_PRODUCER = 'it is an option of the producer, as in kafka.producer({ acks, compression })'

/**
 * Advice for the names of other libraries, which are in lower case and without dots here. A row applies if the call
 * knows the name in its second column. Without advice, that name is suggested.
 */
// biome-ignore format: one row for each hint
const HINTS: readonly (readonly [foreign: string, known: string, advice?: string])[] = [
  ['bootstrap bootstrapservers', 'brokers', "specify the bootstrap servers as brokers: ['HOST:PORT', 'HOST:PORT']"],
  ['brokers bootstrapservers', 'bootstrap', "specify the bootstrap servers as bootstrap: 'HOST:PORT,HOST:PORT'"],
  ['rejectunauthorized', 'ca', 'set ca to the CA certificate that signed the certificates of the brokers'],
  ['oauthbearerprovider', 'token', 'write token: () => TOKEN'],
  ['idempotent enableidempotence', 'acks', IDEMPOTENT],
  ['createpartitioner', 'partitioner', 'write partitioner'],
  ['acks compression', 'signal', OF_PRODUCER],
  ['frombeginning autooffsetreset', 'from', FROM_BEGINNING],
  ['groupid', 'group', 'use the "group" option'],
  ['enableautocommit', 'autoCommit', 'set autoCommit: false, or omit the option'],
  ['autocommitinterval', 'autoCommit', 'set autoCommit: { everyMs }'],
  ['partitionsconsumedconcurrently', 'concurrency', 'write concurrency'],
  ['jobid', 'id', 'use the "id" option'],
  ['limiter', 'rateLimit', 'write rateLimit: { max, perMs }'],
  ['repeat', 'delayMs', 'call queue.schedule(job, { name, cron })'],
  ['tz', 'timeZone', 'write timeZone'],
  ['host baseurl baseurls urls schemaregistryurl', 'url'],
  ['configentries', 'configs', 'write configs: { NAME: VALUE }'],
  ['replicaassignment', 'assignments'],
  ['topic', 'topics', "write topics: ['NAME']"],
  ['topic', 'name'],
  ['count partitions', 'total'],
  ['dryrun', 'validateOnly'],
  ['user username', 'principal'],
  ['topic name', 'resourceName'],
  ['resourcepatterntype', 'patternType'],
]

/** A shorter name would be the prefix of too many options. */
const PREFIX_LENGTH_MIN = 3

/** Throws TypeError for an unknown name, in `options` or in a nested option. Anything but an object passes. */
export function checkNames(of: string, options: unknown, known: Names): void {
  if (!isObject(options)) return
  for (const name of Object.keys(options)) {
    const nested = NESTED.get(name) ?? known[name]
    if (!Object.hasOwn(known, name)) rejectName(of, { name, options, known })
    else if (typeof nested === 'object') checkEach(`"${name}" of ${of}`, options[name], nested)
  }
}

/** Like `checkNames`, for an object or for each item of an array. */
export function checkEach(of: string, given: unknown, known: Names): void {
  for (const item of Array.isArray(given) ? given : [given]) checkNames(of, item, known)
}

/**
 * Throws TypeError for a name that is not `known`, unless it asks for nothing: its value is undefined, or it is private
 * by its leading underscore, as the state behind a class's getters is.
 */
export function rejectName(
  of: string,
  { name, options, known }: { name: string; options: object; known: Names },
): void {
  if (name.startsWith('_') || Reflect.get(options, name) === undefined) return
  const suggested = Object.keys(known).filter((one) => known[one])
  throw new TypeError(`${of} has no option "${name}": ${adviceFor(name, suggested)}`)
}

/** Returns names, separated by spaces, that are accepted but never suggested. */
export function accepted(names: string): Names {
  return Object.fromEntries(names.split(' ').map((name) => [name, false]))
}

function adviceFor(name: string, known: readonly string[]): string {
  if (known.length === 0) return 'it has no options'
  const plain = plainName(name)
  const [, hinted, advice] =
    HINTS.find(([foreign, own]) => foreign.split(' ').includes(plain) && known.includes(own)) ?? []
  // The edit distance of a name without its unit suffix is too large for `nearest`.
  const isBeginning = (of: string): boolean => plain.length >= PREFIX_LENGTH_MIN && plainName(of).startsWith(plain)
  const meant = hinted ?? known.find(isBeginning) ?? nearest(name, known)
  return advice ?? (meant === null ? `its options are ${known.join(', ')}` : `did you mean "${meant}"?`)
}

/** Normalizes a name, so that `linger.ms` and `lingerMs` compare as equal. */
function plainName(name: string): string {
  return name.toLowerCase().replaceAll(/[^a-z]/g, '')
}
