/**
 * Parses `object.store`, which specifies where tiered topics store their old segments:
 *
 *   file:///PATH
 *   s3://BUCKET[/PREFIX][?name=value[&name=value …]]
 *
 * | option     | value                                                                           |
 * | ---------- | ------------------------------------------------------------------------------- |
 * | region     | the AWS region, if the SDK cannot detect it                                     |
 * | endpoint   | http(s)://HOST[:PORT] of an S3-compatible store                                 |
 * | path-style | whether the bucket is in the path of the URL; true with an endpoint, else false |
 * | encryption | AES256 or aws:kms; otherwise the bucket's default                               |
 * | kms-key    | the key for aws:kms                                                             |
 * | ca         | PEM file with the trusted certificates, instead of Node's own                   |
 * | timeout-ms | a request is retried after this time without progress; 10000                    |
 *
 * Credentials are not part of the URL. As with other AWS tools, they come from the environment, files or IAM roles.
 */
import type { S3Location } from '@ottla/base/objects/s3'

export type ObjectStoreLocation = { readonly type: 'directory'; readonly path: string } | BucketLocation

export interface BucketLocation extends Omit<S3Location, 'authorities'> {
  readonly type: 's3'
  /** The path of the PEM file with the trusted CA certificates. */
  readonly ca: string | null
}

/** Thrown for an invalid value. The message is a sentence fragment that gives the reason, and never contains a password. */
export class ObjectStoreProblem extends Error {
  override readonly name = 'ObjectStoreProblem'
}

const FORMS = 'file:///PATH or s3://BUCKET/PREFIX'
const OPTIONS = ['region', 'endpoint', 'path-style', 'encryption', 'kms-key', 'ca', 'timeout-ms']
const BUCKET = /^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/
const PREFIX = /^[\w.=-]+(\/[\w.=-]+)*$/
const PREFIX_LENGTH_MAX = 200
const TIMEOUT_MS = { least: 100, most: 600_000, default: 10_000 }

/** Parses an `object.store` value. Throws ObjectStoreProblem if it is invalid. */
export function parseObjectStore(text: string): ObjectStoreLocation {
  if (text.startsWith('file:')) return { type: 'directory', path: pathOf(text) }
  const [, name, path = '', query = ''] = /^s3:\/\/([^/?]+)(\/[^?]*)?(?:\?(.*))?$/.exec(text) ?? []
  if (name === undefined) throw new ObjectStoreProblem(`expected ${FORMS}`)
  if (/[@:]/.test(name)) {
    throw new ObjectStoreProblem(
      'the URL must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use an AWS credentials file or an IAM role',
    )
  }
  if (!BUCKET.test(name)) throw new ObjectStoreProblem(`"${name}" is not a valid bucket name`)
  const options = optionsOf(query)
  const endpoint = endpointOf(options.get('endpoint'))
  return {
    type: 's3',
    bucket: name,
    prefix: prefixOf(path),
    region: options.get('region') ?? null,
    endpoint,
    pathStyle: pathStyleOf(options.get('path-style')) ?? endpoint !== null,
    encryption: encryptionOf(options),
    ca: options.get('ca') ?? null,
    idleTimeoutMs: timeoutOf(options.get('timeout-ms')),
  }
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

function optionsOf(query: string): ReadonlyMap<string, string> {
  const options = new Map<string, string>()
  for (const [name, value] of new URLSearchParams(query)) {
    // Omit the option name from the message, because it may be a fragment of a secret.
    if (!OPTIONS.includes(name)) throw new ObjectStoreProblem(`unknown option; valid options are ${OPTIONS.join(', ')}`)
    if (options.has(name)) throw new ObjectStoreProblem(`the option "${name}" is specified twice`)
    if (value === '') throw new ObjectStoreProblem(`the option "${name}" is empty`)
    options.set(name, value)
  }
  return options
}

function endpointOf(text: string | undefined): string | null {
  if (text === undefined) return null
  const url = URL.canParse(text) ? new URL(text) : null
  const isOrigin =
    url !== null && /^https?:$/.test(url.protocol) && url.pathname === '/' && url.search + url.hash === ''
  if (isOrigin && url.username + url.password === '') return url.origin
  throw new ObjectStoreProblem('the endpoint is not of the form http://HOST:PORT or https://HOST:PORT')
}

function pathStyleOf(text: string | undefined): boolean | null {
  if (text === undefined) return null
  if (text === 'true' || text === 'false') return text === 'true'
  throw new ObjectStoreProblem(`expected path-style=true or path-style=false, found path-style=${text}`)
}

function encryptionOf(options: ReadonlyMap<string, string>): BucketLocation['encryption'] {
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
