/** Decides where the requests for a Google bucket go, and gets their tokens from Application Default Credentials. */
import { readFile } from 'node:fs/promises'
import type * as googleAuth from 'google-auth-library'
import { LazyModule } from '../../lazy-module.ts'
import { decodeAscii, markedEncoding } from '../../text-file-decoding.ts'
import { errorMessageOf } from '../../thrown.ts'
import { AccessTokens, loadOptionalPeer } from '../bucket/access-tokens.ts'
import { failureOfStatus } from '../bucket/bucket-api.ts'
import type { RestClientOptions, RestLocation } from '../bucket/rest-client.ts'
import { ObjectEnvironmentError } from '../object-store.ts'

const library = new LazyModule<typeof googleAuth>('google-auth-library')

const PUBLIC_ENDPOINT = 'https://storage.googleapis.com'
/** Every kind of credential accepts this scope. IAM limits what the token may do. */
const SCOPE = 'https://www.googleapis.com/auth/cloud-platform'
const KEY_FILE = 'GOOGLE_APPLICATION_CREDENTIALS'
const NO_CREDENTIALS = /Could not load the default credentials|Unable to read the credential file/

class KeyFileError extends Error {}

/** Throws ObjectEnvironmentError, or MissingModuleError. */
export function googleAccess(location: RestLocation): Pick<RestClientOptions, 'endpoint' | 'authorize'> {
  const { endpoint, idleTimeoutMs } = location
  const emulator = process.env['STORAGE_EMULATOR_HOST']?.trim()
  if (endpoint === null && emulator) return { endpoint: emulatorEndpoint(emulator), authorize: async () => {} }
  const { GoogleAuth } = loadOptionalPeer(library, { name: 'google-auth-library', user: 'Google Cloud Storage' })
  const createCredential = () => {
    const clientOptions = { transporterOptions: { timeout: idleTimeoutMs } }
    // No request needs a project. Without one, the library would search for it by running gcloud and calling other
    // services.
    const auth = new GoogleAuth({ scopes: [SCOPE], projectId: 'unused', clientOptions })
    let loaded: Promise<void> | undefined
    return async () => {
      loaded ??= loadKeyFile(auth)
      await loaded
      // Before version 10, the library returns a plain object.
      return new Headers(await auth.getRequestHeaders()).get('authorization') ?? ''
    }
  }
  const tokens = new AccessTokens({ createCredential, isRefusal, idleTimeoutMs })
  return { endpoint: endpoint ?? PUBLIC_ENDPOINT, authorize: (attempt, signal) => tokens.authorize(attempt, signal) }
}

/**
 * The library would accept only plain UTF-8, and its errors quote the variable, which is often set to the key itself by
 * mistake.
 */
async function loadKeyFile(auth: googleAuth.GoogleAuth): Promise<void> {
  const path = process.env[KEY_FILE]
  if (!path) return
  const bytes = await readFile(path).catch(({ code }: NodeJS.ErrnoException) => {
    throw new KeyFileError(`${KEY_FILE} is not the path of a readable file (${code})`)
  })
  // The library prints a warning for a federation that it has not read itself, and always for the option `credentials`.
  if (markedEncoding(bytes) === null) return
  try {
    auth.jsonContent = JSON.parse(decodeAscii(bytes))
    await auth.getClient()
  } catch (error) {
    const reason = error instanceof SyntaxError ? 'it is not JSON' : errorMessageOf(error)
    throw new KeyFileError(`the file "${path}" in ${KEY_FILE} is invalid: ${reason}`)
  }
}

/** Accepts the forms that Google's clients do: HOST:PORT, or a URL, which may end with the API's path. */
function emulatorEndpoint(text: string): string {
  const url = URL.parse(text.includes('://') ? text : `http://${text}`)
  if (url !== null && /^https?:$/.test(url.protocol) && /^(\/storage\/v1)?\/?$/.test(url.pathname)) return url.origin
  throw new ObjectEnvironmentError('STORAGE_EMULATOR_HOST is not of the form HOST:PORT or http://HOST:PORT')
}

function isRefusal(error: unknown): boolean {
  if (error instanceof KeyFileError) return true
  const status = (error as { readonly response?: { readonly status?: number } }).response?.status ?? 0
  return failureOfStatus(status) === 'denied' || NO_CREDENTIALS.test(errorMessageOf(error))
}
