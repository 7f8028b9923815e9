/**
 * Warns about options that have no effect. They are not errors, because earlier releases accepted them; option-names.ts
 * rejects the names that were always errors. A client emits a process warning, as a streams application does, once for
 * each entry point and name.
 */
import { deprecate } from 'node:util'
import { isObject } from '@ottla/base'
import { guessFor, INTERNAL, OPTION_NAMES } from './option-names.ts'

/** The client that reports. Null for an entry point without one. */
export type Reporter = { readonly events: { ignoredOption(key: string, message: () => string): void } } | null

/** The valid names are the keys. */
type Names = Readonly<Record<string, unknown>>

/** The options whose values are objects with options of their own. */
const NESTED: ReadonlyMap<string, Names> = new Map<string, Names>([
  ['ssl', OPTION_NAMES.ssl],
  ['sasl', OPTION_NAMES.sasl],
  ['kerberos', OPTION_NAMES.kerberos],
  ['auth', { username: true, password: true, token: true }],
  ['backoff', { firstMs: true, maxMs: true }],
  ['rateLimit', { max: true, perMs: true }],
  ['autoCommit', { everyMs: true }],
  ['concurrency', { keys: true, partitions: true }],
  ['deadLetters', { producer: true, topic: true }],
])

const OF_PRODUCER = 'it is an option of the producer, as in kafka.producer({ acks, compression })'
/** Advice for kafkajs's names, if the entry point has the option `beside`, or no options. */
const HINTS: ReadonlyMap<string, { readonly advice: string; readonly beside: string }> = new Map([
  ['acks', { advice: OF_PRODUCER, beside: 'signal' }],
  ['compression', { advice: OF_PRODUCER, beside: 'signal' }],
  ['configEntries', { advice: 'write configs: { NAME: VALUE }', beside: 'configs' }],
])

export const SIGNAL = { signal: true }
export const NO_OPTIONS = {}
const RECORD = { partition: true, key: true, value: true, headers: true, timestampMs: true }

/** Warns about the names that `checkOptions` has let pass, and about the unknown names in nested options. */
export function warnOfOptions(client: Reporter, of: keyof typeof OPTION_NAMES, options: unknown): void {
  warnOfUnknown(client, of, { options, known: OPTION_NAMES[of] })
}

/** Warns about each name that is not `known`, unless its value is undefined. Never throws. */
export function warnOfUnknown(
  client: Reporter,
  of: string,
  { options, known }: { options: unknown; known: Names },
): void {
  if (!isObject(options)) return
  for (const name of Object.keys(options)) {
    const value = options[name]
    const nested = NESTED.get(name)
    if (!Object.hasOwn(known, name)) {
      if (value !== undefined) warnOfOption(client, { of, name, advice: () => adviceFor(name, known) })
    } else if (nested !== undefined) warnOfUnknown(client, `"${name}" of ${of}`, { options: value, known: nested })
  }
}

/** Runs for each record that is sent, so it only compares names, and allocates nothing unless a name is unknown. */
export function warnOfFields(client: Reporter, record: object): void {
  for (const name in record) {
    switch (name) {
      case 'value':
      case 'key':
      case 'headers':
      case 'partition':
      case 'timestampMs':
        continue
      // A record from a consumer may be sent on as it is.
      case 'offset':
      case 'topic':
      case 'deliveryCount':
      case 'error':
        if ('offset' in record) continue
    }
    if ((record as Names)[name] !== undefined) warnOfField(client, name)
  }
}

function warnOfField(client: Reporter, name: string): void {
  warnOfOption(client, { of: 'A record', name, advice: () => adviceFor(name, RECORD) })
}

/** Warns about one option, once. */
export function warnOfOption(
  client: Reporter,
  { of, name, advice }: { of: string; name: string; advice: () => string },
): void {
  const message = (): string => `${of} ignores the option "${name}": ${advice()}`
  if (client !== null) client.events.ignoredOption(`${of} ${name}`, message)
  // Node emits the warning of each code once for the whole process, so a call in a loop does not flood the log.
  else deprecate(() => {}, message(), `OTTLA_IGNORED_${`${of}_${name}`.replaceAll(/\W+/g, '_')}`)()
}

function adviceFor(name: string, names: Names): string {
  const known = Object.keys(names).filter((one) => !INTERNAL.includes(one))
  const hint = HINTS.get(name)
  if (hint !== undefined && (known.length === 0 || known.includes(hint.beside))) return hint.advice
  return guessFor(name, known) ?? (known.length === 0 ? 'it has no options' : `its options are ${known.join(', ')}`)
}
