/**
 * The client of AWS, set up for a bucket of S3 or of a store that speaks its protocol. It signs and repeats requests, and finds
 * credentials as all tools of AWS do: environment, files, web identity, the role of a container or an instance.
 */
import { createHash, getFips } from 'node:crypto'
import type { S3Client } from '@aws-sdk/client-s3'

export type S3Library = typeof import('@aws-sdk/client-s3')

export interface S3Place {
  readonly bucket: string
  /** In front of all keys: empty, or ends with a `/`. */
  readonly prefix: string
  /** Null to find it as AWS's tools do. */
  readonly region: string | null
  /** The URL of a store that is not AWS's. */
  readonly endpoint: string | null
  /** Whether the bucket is in the path of the URL, not in the name of the host. */
  readonly pathStyle: boolean
  /** Null leaves it to the bucket. The key is one of AWS's key management. */
  readonly encryption: { readonly algorithm: 'AES256' | 'aws:kms'; readonly key: string | null } | null
  /** Trusted certificates as a PEM text. Null for those that Node trusts. */
  readonly authorities: string | null
  /** A request fails, and is repeated, after this time without a byte. */
  readonly silenceMsMax: number
}

/** The waits between them grow from 50 ms, or from 500 ms after `503 Slow Down`, up to 20 s. */
const ATTEMPTS_MAX = 5
const CONNECT_MS_MAX = 5_000
const CONNECTIONS_MAX = 64
/** For another store if nothing names a region. Most accept any. */
const OTHER_REGION = 'us-east-1'

export function makeClient(library: S3Library, place: S3Place): S3Client {
  const { region, endpoint, pathStyle, authorities, silenceMsMax } = place
  const connections = { keepAlive: true, maxSockets: CONNECTIONS_MAX }
  const chosen = region ?? (endpoint === null ? null : process.env['AWS_REGION'] || OTHER_REGION)
  const client = new library.S3Client({
    ...(chosen === null ? {} : { region: chosen }),
    ...(endpoint === null ? {} : { endpoint }),
    forcePathStyle: pathStyle,
    maxAttempts: ATTEMPTS_MAX,
    retryMode: 'standard',
    // The signature covers the content. Several other stores refuse the newer checksums.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // It would need a new connection for each large request.
    expectContinueHeader: false,
    requestHandler: {
      connectionTimeout: Math.min(CONNECT_MS_MAX, silenceMsMax),
      socketTimeout: silenceMsMax,
      httpAgent: connections,
      httpsAgent: { ...connections, rejectUnauthorized: true, ...(authorities === null ? {} : { ca: authorities }) },
    },
  })
  client.middlewareStack.add(
    (next, context) => (args) => {
      if (context['commandName'] === 'DeleteObjectsCommand') useMd5(args.request as HttpRequest)
      return next(args)
    },
    { step: 'build', priority: 'low', name: 'useMd5' },
  )
  return client
}

interface HttpRequest {
  readonly headers: Record<string, string>
  readonly body: string | Uint8Array
}

/**
 * For a list of deletions AWS takes any checksum. Older versions of other stores know only this one, which a machine with FIPS does not
 * have.
 */
function useMd5({ headers, body }: HttpRequest): void {
  if (getFips() === 1) return
  for (const name of Object.keys(headers)) if (/^x-amz-(sdk-)?checksum-/i.test(name)) delete headers[name]
  headers['content-md5'] = createHash('md5').update(body).digest('base64')
}
