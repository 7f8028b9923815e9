/**
 * Owns the class `SchemaRegistry`: formats for typed topics whose schemas are in a registry. Records have the form of Confluent's
 * serializers, so programs in all languages can read and write them.
 */
import { nearest, systemRandom } from '@ottla/base'
import { type HttpClient, httpRequest } from '@ottla/base/http'
import { systemClock, systemTimers } from '@ottla/base/time'
import type { Longs, SchemaType } from '@ottla/schemas'
import type { AsyncFormat, LateFormat } from '../formats.ts'
import { checkOptions } from '../option-names.ts'
import { type SslOptions, tlsOf } from '../ssl.ts'
import { RegistryConnection } from './registry-connection.ts'
import { RegistryFormat, type RegistryFormatOptions } from './registry-format.ts'
import { type RegistryPorts, RetryingRegistry } from './retrying-registry.ts'

export interface SchemaRegistryOptions {
  /** `http://registry:8081`. Several addresses belong to one registry: the next one is asked when one does not answer. */
  readonly url: string | readonly string[]
  /** A login, or a token. A function is called for each request. */
  readonly auth?:
    | { readonly username: string; readonly password: string }
    | { readonly token: string | (() => string | Promise<string>) }
  /** For `https`, as for a client. The public authorities are trusted when left out. */
  readonly ssl?: SslOptions
  /** How long a registry that does not answer is asked again, in ms. Default: 30,000. */
  readonly timeoutMs?: number
  /** @internal */
  readonly ports?: RegistryPorts & { readonly request: HttpClient }
}

export interface AvroOptions extends RegistryFormatOptions {
  /** What `long` is in programs: with `number` a value above 2^53 cannot be decoded, with `bigint` all are bigints. Default: `number`. */
  readonly longs?: Longs
}

export interface ProtobufOptions extends AvroOptions {
  /** The message of a file with several ones, with or without its package. Default: the first one. */
  readonly message?: string
}

/**
 * The text of a schema, or the object that it is in JSON: records are written with it, and read as it has them. A number is the id of such
 * a schema in the registry. `latest`: written with the newest schema of the subject, and read as they were written.
 */
export type SchemaSource = string | number | object | 'latest'

const NAMES: Readonly<Record<keyof SchemaRegistryOptions, true>> = {
  url: true,
  auth: true,
  ssl: true,
  timeoutMs: true,
  ports: true,
}
/** What other libraries call the address. */
const ADDRESSES = ['host', 'baseURLs', 'baseUrl', 'urls', 'schema.registry.url']
const TIMEOUT_MS = 30_000
const SYSTEM = { clock: systemClock, timers: systemTimers, random: systemRandom, request: httpRequest }

/** Makes formats for typed topics. Each one finds its schemas in the registry, and keeps them. */
export class SchemaRegistry {
  readonly #registry: RetryingRegistry

  /** Asks nothing before the first record. Throws TypeError for options that do not exist, and TlsSettingsError. */
  constructor(options: SchemaRegistryOptions) {
    checkNames(options)
    const { url, auth, ssl, timeoutMs = TIMEOUT_MS } = options
    const ports = options.ports ?? SYSTEM
    if (ssl !== undefined) checkOptions('ssl', ssl)
    const urls = [url].flat().flatMap((text) => text.split(',').map((one) => one.trim()))
    for (const one of urls) {
      if (!/^https?:\/\//i.test(one) || !URL.canParse(one))
        throw new TypeError(`"${one}" is no address like http://registry:8081`)
    }
    const login = auth !== undefined && 'username' in auth ? `${auth.username}:${auth.password}` : null
    const token = auth !== undefined && 'token' in auth ? auth.token : null
    const tls = ssl === undefined ? {} : { tls: tlsOf(ssl) }
    const connection = new RegistryConnection({ urls, login, token, ...tls }, ports.request)
    this.#registry = new RetryingRegistry(connection, { ports, timeoutMs })
  }

  /** `T` is what programs send and get: nothing compares it with the schema before a record does. */
  avro<T = unknown>(schema: SchemaSource = 'latest', options: AvroOptions = {}): AsyncFormat<T> & LateFormat<T> {
    // A plain type, as `string`, stands in quotes in JSON.
    const isPlain = typeof schema === 'string' && schema !== 'latest' && /^\w+$/.test(schema)
    return this.#format('AVRO', isPlain ? JSON.stringify(schema) : schema, options)
  }

  /** Values are checked when they are sent and, with a given schema, when they are read. */
  json<T = unknown>(
    schema: SchemaSource = 'latest',
    options: RegistryFormatOptions = {},
  ): AsyncFormat<T> & LateFormat<T> {
    return this.#format('JSON', schema, options)
  }

  /** The schema is the text of a `.proto` file. */
  protobuf<T = unknown>(
    schema: string | number = 'latest',
    options: ProtobufOptions = {},
  ): AsyncFormat<T> & LateFormat<T> {
    return this.#format('PROTOBUF', schema, options)
  }

  #format<T>(type: SchemaType, schema: SchemaSource, options: ProtobufOptions): AsyncFormat<T> & LateFormat<T> {
    const { longs = 'number', message = null } = options
    const text = typeof schema === 'object' ? JSON.stringify(schema) : schema
    const format = new RegistryFormat({ registry: this.#registry, type, schema: text, longs, message, options })
    return format as AsyncFormat<unknown> as AsyncFormat<T> & LateFormat<T>
  }
}

function checkNames(options: SchemaRegistryOptions): void {
  for (const name of Object.keys(options)) {
    if (Object.hasOwn(NAMES, name)) continue
    const known = Object.keys(NAMES).filter((one) => one !== 'ports')
    const meant = ADDRESSES.includes(name) ? 'url' : nearest(name, known)
    const advice = meant === null ? `its options are ${known.join(', ')}` : `did you mean "${meant}"?`
    throw new TypeError(`SchemaRegistry has no option "${name}": ${advice}`)
  }
  if (options.url === undefined) throw new TypeError("SchemaRegistry needs an address: url: 'http://registry:8081'")
}
