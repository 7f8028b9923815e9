/**
 * Lets a client properties file use librdkafka's names, as the files of kcat and of Python, Go and .NET applications
 * do. The rest of the command line asks only for Java's names. If a file has both, Java's takes precedence.
 */
import { errorMessageOf } from '@ottla/base'
import { UsageError } from '../arguments/arguments.ts'

type Get = (name: string) => string | undefined

export interface Sources {
  /** Returns a value as the file has it. */
  readonly get: Get
  readonly readText: (path: string) => string
  /** Returns the names in a directory, or null if the path is no directory. */
  readonly namesIn: (path: string) => readonly string[] | null
}

interface Translation {
  /** librdkafka's settings from which the value is derived. */
  readonly from: readonly string[]
  /** Java's settings that configure the same thing, apart from this one. */
  readonly unless?: readonly string[]
  /** Default: the value of the first setting in `from` that is present. */
  readonly derive?: (sources: Sources) => string | undefined
}

const CA = ['ssl.ca.pem', 'ssl.ca.location']
const CERTIFICATE = ['ssl.certificate.pem', 'ssl.certificate.location']
const KEY = ['ssl.key.pem', 'ssl.key.location']
const TRUSTSTORE = ['ssl.truststore.location', 'ssl.truststore.certificates']
const KEYSTORE = ['ssl.keystore.location', 'ssl.keystore.key', 'ssl.keystore.certificate.chain']
const LOGIN = ['sasl.username', 'sasl.password', 'sasl.kerberos.keytab', 'sasl.oauthbearer.extensions']

/**
 * In a directory of CAs, such as /etc/ssl/certs, OpenSSL trusts only the files that are named after a subject's hash.
 */
const HASHED_NAME = /^[0-9a-f]{8}\.\d+$/

const TRANSLATIONS: ReadonlyMap<string, Translation> = new Map<string, Translation>([
  ['bootstrap.servers', { from: ['metadata.broker.list'] }],
  ['sasl.mechanism', { from: ['sasl.mechanisms'] }],
  ['sasl.jaas.config', { from: LOGIN, derive: jaasConfigOf }],
  ['sasl.oauthbearer.client.credentials.client.id', { from: ['sasl.oauthbearer.client.id'] }],
  ['sasl.oauthbearer.client.credentials.client.secret', { from: ['sasl.oauthbearer.client.secret'] }],
  ['request.timeout.ms', { from: ['socket.timeout.ms'] }],
  ['acks', { from: ['request.required.acks'] }],
  ['compression.type', { from: ['compression.codec'] }],
  ['ssl.truststore.type', { from: CA, unless: TRUSTSTORE, derive: () => 'PEM' }],
  ['ssl.truststore.certificates', { from: CA, unless: TRUSTSTORE, derive: pemOf('ssl.ca') }],
  ['ssl.keystore.type', { from: [...KEY, ...CERTIFICATE], unless: KEYSTORE, derive: () => 'PEM' }],
  ['ssl.keystore.key', { from: KEY, unless: KEYSTORE, derive: pemOf('ssl.key') }],
  ['ssl.keystore.certificate.chain', { from: CERTIFICATE, unless: KEYSTORE, derive: pemOf('ssl.certificate') }],
])

/**
 * Whether only librdkafka has this setting. Its files have no escape sequences, so a backslash in such a value stands
 * for itself.
 */
export function isOfLibrdkafka(name: string): boolean {
  return TRANSLATIONS.values().some(({ from }) => from.includes(name))
}

/**
 * Returns the value of one of Java's settings. Throws UsageError if librdkafka's settings for it are incomplete or
 * unreadable.
 */
export function translated(name: string, sources: Sources): string | undefined {
  const own = sources.get(name)
  if (name === 'ssl.endpoint.identification.algorithm' && own?.toLowerCase() === 'none') return ''
  const [first] = originsOf(name, sources.get)
  if (first === undefined) return own
  const { derive } = TRANSLATIONS.get(name)!
  return derive === undefined ? sources.get(first) : derive(sources)
}

/** Replaces Java's names in an error message by those that the file uses. */
export function withWrittenNames(message: string, get: Get): string {
  const usesPemFiles = originsOf('ssl.keystore.type', get).length > 0
  return message.replaceAll(/\b(?:ssl|sasl)(?:\.[a-z]+)+/g, (name) => {
    // Of a key and its certificate, the missing one has no origin.
    const missing = usesPemFiles && KEYSTORE.includes(name) ? TRANSLATIONS.get(name)?.from.at(-1) : undefined
    return originsOf(name, get)[0] ?? missing ?? name
  })
}

/** Returns the settings of the file that stand in for one of Java's. */
function originsOf(name: string, get: Get): string[] {
  const { from = [], unless = [] } = TRANSLATIONS.get(name) ?? {}
  if (from.length === 0 || [name, ...unless].some((one) => get(one) !== undefined)) return []
  return from.filter((one) => get(one) !== undefined)
}

function pemOf(prefix: string): NonNullable<Translation['derive']> {
  return ({ get, readText, namesIn }) => {
    const text = get(`${prefix}.pem`)
    const path = get(`${prefix}.location`)
    if (text !== undefined) return text
    // With "probe", librdkafka looks for the system's CAs.
    if (path === '' || path === 'probe') return undefined
    try {
      const names = prefix === 'ssl.ca' ? namesIn(path!)?.filter((name) => HASHED_NAME.test(name)) : undefined
      if (names?.length === 0) throw new Error(`${path} is a directory without the links of "openssl rehash"`)
      const pem = (names?.map((name) => `${path}/${name}`) ?? [path!]).map((file) => readText(file)).join('\n')
      // An empty value would mean the system's CAs, or no key.
      if (pem.trim() === '') throw new Error(`${path} is empty`)
      return pem
    } catch (error) {
      throw new UsageError(`"${prefix}.location" cannot be used: expected a PEM file (${errorMessageOf(error)})`)
    }
  }
}

function jaasConfigOf({ get }: Sources): string | undefined {
  const needed = (name: string, by: string): string => {
    const value = get(name)
    if (value === undefined) throw new UsageError(`"${by}" needs "${name}", which is missing`)
    return value
  }
  const mechanism = (get('sasl.mechanism') ?? get('sasl.mechanisms'))?.toUpperCase()
  const keyTab = get('sasl.kerberos.keytab')
  if (keyTab !== undefined && (mechanism ?? 'GSSAPI') === 'GSSAPI') {
    const principal = needed('sasl.kerberos.principal', 'sasl.kerberos.keytab')
    return entry('com.sun.security.auth.module.Krb5LoginModule', { useKeyTab: 'true', keyTab, principal })
  }
  if (mechanism === 'OAUTHBEARER') {
    const pairs = (get('sasl.oauthbearer.extensions') ?? '').matchAll(/\s*(\w+)=([^,]*)/g)
    const extensions = Object.fromEntries(pairs.map(([, name, value]) => [`extension_${name}`, value!.trim()]))
    return entry('org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule', extensions)
  }
  if (mechanism === 'GSSAPI' || (get('sasl.username') ?? get('sasl.password')) === undefined) return undefined
  const module = mechanism === 'PLAIN' ? 'plain.PlainLoginModule' : 'scram.ScramLoginModule'
  return entry(`org.apache.kafka.common.security.${module}`, {
    username: needed('sasl.username', 'sasl.password'),
    password: needed('sasl.password', 'sasl.username'),
  })
}

function entry(module: string, options: Readonly<Record<string, string>>): string {
  const texts = Object.entries(options).map(([name, value]) => ` ${name}="${value.replaceAll(/["\\]/g, '\\$&')}"`)
  return `${module} required${texts.join('')};`
}
