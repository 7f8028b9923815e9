/**
 * Authorizes requests to Azure Blob Storage: with the account's key, a shared access signature (SAS), or a token of
 * Microsoft Entra ID.
 */
import { createHmac } from 'node:crypto'
import type * as azureIdentity from '@azure/identity'
import { LazyModule } from '../../lazy-module.ts'
import { errorMessageOf } from '../../thrown.ts'
import { systemClock } from '../../time/clock.ts'
import { AccessTokens, loadOptionalPeer } from '../bucket/access-tokens.ts'
import type { Attempt, RestClientOptions } from '../bucket/rest-client.ts'
import type { AzureAccount } from './azure-account.ts'

const library = new LazyModule<typeof azureIdentity>('@azure/identity')

/** The version with which Azure's SDKs began to send `startFrom` in listings. */
const API_VERSION = '2026-02-06'
const SCOPE = 'https://storage.azure.com/.default'
/** The OAuth errors with which Entra ID rejects an application, its secret or its federated token. */
const REFUSED = /invalid_(client|grant|request)|unauthorized_client/

/** The standard headers that Shared Key signs, in its order. */
const SIGNED_HEADERS = [
  ...['content-encoding', 'content-language', 'content-length', 'content-md5', 'content-type', 'date'],
  ...['if-modified-since', 'if-match', 'if-none-match', 'if-unmodified-since', 'range'],
]

/** Throws MissingModuleError. */
export function azureAuthorization(
  { credential }: AzureAccount,
  idleTimeoutMs: number,
): RestClientOptions['authorize'] {
  const tokens = credential.kind === 'identity' ? entraTokens(idleTimeoutMs) : null
  return async (attempt, signal) => {
    const { url, headers } = attempt
    if (tokens !== null) await tokens.authorize(attempt, signal)
    headers['x-ms-version'] = API_VERSION
    headers['x-ms-date'] = new Date(systemClock.wallMs()).toUTCString()
    if (credential.kind === 'sas') url.search += `${url.search === '' ? '' : '&'}${credential.query}`
    if (credential.kind === 'key') {
      const signature = createHmac('sha256', credential.key).update(stringToSign(attempt, credential.account))
      headers['authorization'] = `SharedKey ${credential.account}:${signature.digest('base64')}`
    }
  }
}

function stringToSign({ method, url, headers }: Attempt, account: string): string {
  const standard = SIGNED_HEADERS.map((name) =>
    name === 'content-length' && headers[name] === '0' ? '' : (headers[name] ?? ''),
  )
  const own = Object.entries(headers).filter(([name]) => name.startsWith('x-ms-'))
  return [
    method,
    ...standard,
    ...canonical(own),
    `/${account}${url.pathname}`,
    ...canonical([...url.searchParams]),
  ].join('\n')
}

function canonical(fields: readonly (readonly [string, string])[]): string[] {
  const values = new Map(fields.map(([name, value]) => [name.toLowerCase(), value]))
  return [...values.keys()].toSorted().map((name) => `${name}:${values.get(name)}`)
}

function entraTokens(idleTimeoutMs: number): AccessTokens {
  const user = 'Azure Blob Storage without a key or a SAS'
  const { DefaultAzureCredential } = loadOptionalPeer(library, { name: '@azure/identity', user })
  const createCredential = () => {
    // Only the operator sets AZURE_AUTHORITY_HOST. Validating it would need the public cloud, which a private cloud
    // cannot reach.
    const credential = new DefaultAzureCredential({ disableInstanceDiscovery: true })
    return async () => `Bearer ${(await credential.getToken(SCOPE)).token}`
  }
  return new AccessTokens({
    createCredential,
    isRefusal: (error) => REFUSED.test(errorMessageOf(error)),
    idleTimeoutMs,
  })
}
