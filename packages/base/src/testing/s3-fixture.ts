/** Settings for tests of S3ObjectStore. */
import type { S3Location } from '../objects/s3/s3-client.ts'
import { BUCKET, type S3Server } from './s3-server.ts'

/** A local endpoint on which no server listens. */
const NOWHERE = 'http://127.0.0.1:9'

/**
 * Replaces all AWS environment variables, so that tests neither use the machine's credentials nor fetch credentials
 * remotely.
 */
export function useVariables(variables: Readonly<Record<string, string>>): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
  Object.assign(process.env, {
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_EC2_METADATA_SERVICE_ENDPOINT: NOWHERE,
    AWS_ENDPOINT_URL: NOWHERE,
    ...variables,
  })
}

export function useKeys(): void {
  useVariables({ AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret' })
}

export function locationOf({ endpoint }: S3Server, options: Partial<S3Location> = {}): S3Location {
  return {
    bucket: BUCKET,
    prefix: 'cluster-1/',
    region: null,
    endpoint,
    pathStyle: true,
    encryption: null,
    authorities: null,
    idleTimeoutMs: 10_000,
    ...options,
  }
}
