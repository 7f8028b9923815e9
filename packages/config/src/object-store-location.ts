/**
 * Parses `object.store`, which specifies where tiered topics store their old segments:
 *
 *   file:///PATH
 *   s3://BUCKET[/PREFIX][?name=value[&name=value …]]
 *   gs://BUCKET[/PREFIX][?…]
 *   azblob://CONTAINER[/PREFIX][?…]
 *
 * | option     | for    | value                                                                           |
 * | ---------- | ------ | ------------------------------------------------------------------------------- |
 * | endpoint   | all    | http(s)://HOST[:PORT] of a compatible store, or of a private endpoint           |
 * | ca         | all    | PEM file with the trusted certificates, instead of Node's own                   |
 * | timeout-ms | all    | a request is retried after this time without progress; 10000                    |
 * | region     | s3     | the AWS region, if the SDK cannot detect it                                     |
 * | path-style | s3     | whether the bucket is in the path of the URL; true with an endpoint, else false |
 * | encryption | s3     | AES256 or aws:kms; otherwise the bucket's default                               |
 * | kms-key    | s3     | the key for aws:kms                                                             |
 * | account    | azblob | the storage account, if the environment does not name it                        |
 *
 * Credentials are not part of the URL. As with the clouds' own tools, they come from the environment, files or a
 * workload identity.
 */
import type { AzureLocation } from '@ottla/base/objects/azure'
import type { GoogleLocation } from '@ottla/base/objects/google'
import type { S3Location } from '@ottla/base/objects/s3'

export type ObjectStoreLocation =
  | { readonly type: 'directory'; readonly path: string }
  | BucketLocation<'s3', S3Location>
  | BucketLocation<'google', GoogleLocation>
  | BucketLocation<'azure', AzureLocation>

type BucketLocation<Type, Location> = Omit<Location, 'authorities'> & {
  readonly type: Type
  /** The path of the PEM file with the trusted CA certificates. */
  readonly ca: string | null
}

/**
 * Thrown for an invalid value. The message is a sentence fragment that gives the reason, and never contains a password.
 */
export class ObjectStoreProblem extends Error {
  override readonly name = 'ObjectStoreProblem'
}

const FORMS = 'file:///PATH or s3://BUCKET/PREFIX or gs://BUCKET/PREFIX or azblob://CONTAINER/PREFIX'

const SCHEMES = {
  s3: {
    noun: 'bucket',
    names: /^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/,
    options: ['region', 'endpoint', 'path-style', 'encryption', 'kms-key', 'ca', 'timeout-ms'],
    credentials: 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use an AWS credentials file or an IAM role',
  },
  gs: {
    noun: 'bucket',
    names: /^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$/,
    options: ['endpoint', 'ca', 'timeout-ms'],
    credentials: 'set GOOGLE_APPLICATION_CREDENTIALS, or use a workload identity',
  },
  azblob: {
    noun: 'container',
    names: /^(?=.{3,63}$)[a-z0-9]+(-[a-z0-9]+)*$/,
    options: ['account', 'endpoint', 'ca', 'timeout-ms'],
    credentials:
      'name the account with the option "account", and set AZURE_STORAGE_CONNECTION_STRING or use a workload identity',
  },
}

const BUCKET_URL = /^(s3|gs|azblob):\/\/([^/?]+)(\/[^?]*)?(?:\?(.*))?$/
const PREFIX = /^[\w.=-]+(\/[\w.=-]+)*$/
const PREFIX_LENGTH_MAX = 200
const TIMEOUT_MS = { least: 100, most: 600_000, default: 10_000 }
const LOOPBACK = /^http:\/\/(localhost|127(\.\d+){3}|\[::1\])([:/]|$)/

/** Parses an `object.store` value. Throws ObjectStoreProblem if it is invalid. */
export function parseObjectStore(text: string): ObjectStoreLocation {
  if (text.startsWith('file:')) return { type: 'directory', path: pathOf(text) }
  const [, scheme, bucket, path = '', query = ''] = BUCKET_URL.exec(text) ?? []
  if (bucket === undefined) throw new ObjectStoreProblem(`expected ${FORMS}`)
  const rules = SCHEMES[scheme as keyof typeof SCHEMES]
  // A connection string or a SAS in the place of the name must not be quoted.
  const hasCredentials = /[@:]/.test(bucket) || (scheme === 'azblob' && bucket.includes('='))
  if (hasCredentials) throw new ObjectStoreProblem(`the URL must not contain credentials: ${rules.credentials}`)
  if (!rules.names.test(bucket)) throw new ObjectStoreProblem(`"${bucket}" is not a valid ${rules.noun} name`)
  const options = optionsOf(query, rules.options)
  const endpoint = endpointOf(options.get('endpoint'), { allowsAccount: scheme === 'azblob' })
  const idleTimeoutMs = timeoutOf(options.get('timeout-ms'))
  const common = { bucket, prefix: prefixOf(path), endpoint, ca: options.get('ca') ?? null, idleTimeoutMs }
  if (scheme === 's3') {
    const pathStyle = pathStyleOf(options.get('path-style')) ?? endpoint !== null
    return {
      type: 's3',
      ...common,
      region: options.get('region') ?? null,
      pathStyle,
      encryption: encryptionOf(options),
    }
  }
  // Unlike a signature of S3, a token gives access to whoever reads it.
  if (endpoint?.startsWith('http:') && !LOOPBACK.test(endpoint)) {
    const variable = scheme === 'gs' ? 'STORAGE_EMULATOR_HOST' : 'AZURE_STORAGE_CONNECTION_STRING'
    throw new ObjectStoreProblem(`an endpoint on another host must use https. For an emulator, set ${variable}`)
  }
  if (common.prefix.includes('./')) throw new ObjectStoreProblem('a name in the prefix must not end with "."')
  if (scheme === 'gs') return { type: 'google', ...common }
  return { type: 'azure', ...common, account: accountOf(options.get('account')) }
}

function pathOf(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null
  const isPath = url !== null && text.startsWith('file:///') && url.pathname !== '/' && url.search + url.hash === ''
  if (!isPath || /%(?![\da-f]{2})/i.test(url.pathname)) throw new ObjectStoreProblem(`expected ${FORMS}`)
  const path = decodeURIComponent(url.pathname)
  // Remove the leading slash before a Windows drive letter, as in file:///C:/objects.
  return /^\/[a-z]:/i.test(path) ? path.slice(1) : path
}

function prefixOf(path: string): string {
  const prefix = path.replace(/^\/+|\/+$/g, '')
  if (prefix === '') return ''
  if (PREFIX.test(prefix) && prefix.length <= PREFIX_LENGTH_MAX) return `${prefix}/`
  throw new ObjectStoreProblem('the prefix may contain only letters, digits, ".", "_", "=", "-" and "/"')
}

function optionsOf(query: string, valid: readonly string[]): ReadonlyMap<string, string> {
  const options = new Map<string, string>()
  for (const [name, value] of new URLSearchParams(query)) {
    // Omit the option name from the message, because it may be a fragment of a secret.
    if (!valid.includes(name)) throw new ObjectStoreProblem(`unknown option; valid options are ${valid.join(', ')}`)
    if (options.has(name)) throw new ObjectStoreProblem(`the option "${name}" is specified twice`)
    if (value === '') throw new ObjectStoreProblem(`the option "${name}" is empty`)
    options.set(name, value)
  }
  return options
}

/** An emulator of Azure has the account in its path. */
function endpointOf(text: string | undefined, { allowsAccount }: { allowsAccount: boolean }): string | null {
  if (text === undefined) return null
  const url = URL.canParse(text) ? new URL(text) : null
  const paths = allowsAccount ? /^(\/[a-z0-9]+)?\/?$/ : /^\/$/
  const isPlain =
    url !== null && /^https?:$/.test(url.protocol) && url.search + url.hash + url.username + url.password === ''
  if (isPlain && paths.test(url.pathname)) return url.origin + url.pathname.replace(/\/$/, '')
  throw new ObjectStoreProblem('the endpoint is not of the form http://HOST:PORT or https://HOST:PORT')
}

function accountOf(text: string | undefined): string | null {
  if (text === undefined || /^[a-z0-9]{3,24}$/.test(text)) return text ?? null
  throw new ObjectStoreProblem('the account must have 3 to 24 lowercase letters and digits')
}

function pathStyleOf(text: string | undefined): boolean | null {
  if (text === undefined) return null
  if (text === 'true' || text === 'false') return text === 'true'
  throw new ObjectStoreProblem(`expected path-style=true or path-style=false, found path-style=${text}`)
}

function encryptionOf(options: ReadonlyMap<string, string>): S3Location['encryption'] {
  const [algorithm, key = null] = [options.get('encryption'), options.get('kms-key')]
  if (algorithm === undefined && key === null) return null
  if (algorithm !== 'aws:kms' && key !== null) throw new ObjectStoreProblem('kms-key requires encryption=aws:kms')
  if (algorithm === 'aws:kms' || algorithm === 'AES256') return { algorithm, key }
  throw new ObjectStoreProblem(`expected encryption=AES256 or encryption=aws:kms, found encryption=${algorithm}`)
}

function timeoutOf(text: string | undefined): number {
  if (text === undefined) return TIMEOUT_MS.default
  const { least, most } = TIMEOUT_MS
  if (/^\d{1,9}$/.test(text) && Number(text) >= least && Number(text) <= most) return Number(text)
  throw new ObjectStoreProblem(`expected timeout-ms from ${least} to ${most}, found timeout-ms=${text}`)
}
