/**
 * The certified provider `oidc-provider`, with TLS. Its pages are replaced, because its own load a font from another
 * host.
 */
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import OidcProvider, { type Configuration } from 'oidc-provider'
import type { CertifiedKey } from '../../support/certificates.ts'
import { CLIENT_SECRET, PEOPLE, type Provider } from './company.ts'

const RESOURCE = 'urn:kafka'
const FORM =
  '<!doctype html><form method="post"><input name="username"><input name="password"><button>Go</button></form>'

export interface NpmProvider extends Provider, AsyncDisposable {
  /** The audience of new access tokens. */
  audience: string
  isUnreachable: boolean
}

export async function startNpmProvider({ cert, key }: CertifiedKey, consoleUrl: string): Promise<NpmProvider> {
  const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const issuer = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const state = { tokenSeconds: 600, groups: { ...PEOPLE } }
  const own: NpmProvider = {
    issuer,
    keysUrl: `${issuer}/jwks`,
    audience: 'kafka',
    isUnreachable: false,
    setTokenSeconds: async (seconds) => void Object.assign(state, { tokenSeconds: seconds }),
    removeFromPayments: async (user) => void Object.assign(state.groups, { [user]: [] }),
    confirmSignOut: (page) => page.getByRole('button', { name: 'Confirm' }).click(),
    async [Symbol.asyncDispose]() {
      server.close().closeAllConnections()
      await once(server, 'close')
    },
  }
  const provider = new OidcProvider(issuer, configuration(consoleUrl, { own, state }))
  const respond = provider.callback()
  server.on('request', (request, response) => {
    if (own.isUnreachable) response.destroy()
    else if (request.url!.startsWith('/interaction/')) void logIn(provider, { request, response })
    else void respond(request, response)
  })
  return own
}

async function logIn(
  provider: OidcProvider,
  { request, response }: { request: IncomingMessage; response: ServerResponse },
) {
  if (request.method === 'GET') return void response.writeHead(200, { 'content-type': 'text/html' }).end(FORM)
  const accountId = new URLSearchParams(await text(request)).get('username')!
  await provider.interactionFinished(request, response, { login: { accountId } })
}

function configuration(
  consoleUrl: string,
  { own, state }: { own: NpmProvider; state: { tokenSeconds: number; groups: typeof PEOPLE } },
): Configuration {
  const urls = {
    redirect_uris: [`${consoleUrl}/oidc/callback`],
    post_logout_redirect_uris: [`${consoleUrl}/oidc/signed-out`],
  }
  return {
    clients: [{ client_id: 'console', client_secret: CLIENT_SECRET, ...urls }],
    jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
    cookies: { keys: ['the key of the provider’s cookies'] },
    // Each request gets a new grant below, which would void the codes of other tabs.
    expiresWithSession: () => false,
    pkce: { required: () => true },
    claims: { openid: ['sub'], profile: ['name'] },
    ttl: { AccessToken: () => state.tokenSeconds, Grant: 3_600, IdToken: 3_600, Interaction: 3_600, Session: 3_600 },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, name: sub[0]!.toUpperCase() + sub.slice(1) }) }),
    extraTokenClaims: (_, token) => {
      const user = 'accountId' in token ? token.accountId : ''
      return { preferred_username: user, groups: [...state.groups[user]!] }
    },
    async loadExistingGrant({ oidc }) {
      const grant = new oidc.provider.Grant({ clientId: 'console', accountId: oidc.session!.accountId })
      grant.addOIDCScope('openid profile')
      await grant.save()
      return grant
    },
    renderError: (context, error) => void Object.assign(context, { body: error }),
    features: {
      devInteractions: { enabled: false },
      resourceIndicators: {
        defaultResource: () => RESOURCE,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: '', audience: own.audience, accessTokenFormat: 'jwt' }),
      },
      rpInitiatedLogout: {
        logoutSource(context, form) {
          context.body = `<!doctype html>${form}<button form="op.logoutForm" name="logout" value="yes">Confirm</button>`
        },
      },
    },
  }
}
