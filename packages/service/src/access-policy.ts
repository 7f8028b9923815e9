/**
 * The access policy of an address, for all its services. It turns the operator's settings into the rules that guard.ts
 * enforces:
 *
 * - A listener with SASL or client certificates authenticates the callers of every service.
 * - Otherwise, once any service has a token, no service is anonymous unless `NAME.allow.anonymous` opens it. A proxy
 *   makes remote callers look local, and a token that closed only one service of a port would protect nothing.
 * - Without any token, a service admits the callers that its entry names.
 * - On a loopback address, anonymous callers must use a host name that another site cannot rebind to this machine.
 * - With OpenID Connect, browsers sign in on the listeners that accept the provider's tokens.
 * - On a separate inter-broker listener, every caller acts with its own address and credentials, even the holder of a
 *   signed token.
 * - A plaintext `--http` address serves no service if all listeners use TLS.
 */
import { parseRequiredClaims, type RequiredClaims } from '@ottla/base'
import type { AccessPolicy, ClusterAddress, ServiceConfig } from './service-config.ts'
import { originsIn } from './web-apps.ts'

/** The rules that decide who may use a service at one address. */
export interface AccessRules extends AccessPolicy {
  /** The name of the service. */
  readonly name: string
  /**
   * The token that callers must present, unless the cluster has SASL. If it is null, the `anonymous` policy applies.
   */
  readonly token: string | null
  /** The secret of signed tokens, and the SASL credentials (USER:PASSWORD) with which their holders act. */
  readonly jwt?: { readonly secret: string; readonly userInfo: string | null }
  /** The token setting, possibly of another service, because of which this service admits no anonymous caller. */
  readonly closedBy?: string
  /** Whether the address serves no service, because it lacks the TLS that all listeners have. */
  readonly lacksTls?: boolean
  readonly isLoopback?: boolean
  /** The host names that anonymous callers may use, besides localhost and IP addresses. */
  readonly hosts?: readonly string[]
  /** The origins that are allowed to make cross-origin requests to the service. */
  readonly origins?: readonly string[]
  /** The public origin of the service, if browsers sign in to it at this address. */
  readonly signInOrigin?: string
  readonly cluster: ClusterAddress
}

export interface SignInSettings {
  /** The service's public URL, which ends with a slash. */
  readonly url: URL
  readonly issuer: URL
  readonly clientId: string
  readonly clientSecret: string
  readonly scope: string
  /** Further parameters of the authorization request. */
  readonly parameters: URLSearchParams
  /** `client_secret_basic` or `client_secret_post`. Null to follow the provider's metadata. */
  readonly authMethod: string | null
  /** Replaces the provider's `end_session_endpoint`. */
  readonly logoutUrl: string | null
  readonly requiredClaims: RequiredClaims
}

/** Returns null unless OpenID Connect is configured. The host has validated the settings. */
export function signInSettings(settings: ServiceConfig['settings']): SignInSettings | null {
  const text = (name: string): string => settings[name]?.trim() ?? ''
  if (text('oidc.issuer') === '') return null
  return {
    url: new URL(text('url').replace(/\/?$/, '/')),
    issuer: new URL(text('oidc.issuer')),
    clientId: text('oidc.client.id'),
    clientSecret: text('oidc.client.secret'),
    scope: [...new Set(['openid', ...(text('oidc.scope') || 'profile').split(/[\s,]+/)])].join(' '),
    parameters: new URLSearchParams(text('oidc.authorization.parameters')),
    authMethod: text('oidc.client.auth.method') || null,
    logoutUrl: text('oidc.logout.url') || null,
    requiredClaims: parseRequiredClaims(text('oidc.required.claims')) ?? new Map(),
  }
}

/** Whether the callers without an identity of their own act with credentials or network access that they share. */
export function sharesIdentity({ settings }: ServiceConfig, { token, cluster }: AccessRules): boolean {
  return token !== null || isOpenedBy(settings) || cluster.tls?.identity != null
}

function isOpenedBy(settings: ServiceConfig['settings']): boolean {
  return settings['allow.anonymous']?.toLowerCase() === 'true'
}

/**
 * Returns the rules for callers on the given Kafka client listener or, if no listener is given, for callers on any
 * other address.
 */
export function rulesAt(
  { name, settings, access, cluster, listeners, policy = {} }: ServiceConfig,
  listener: string | undefined,
): AccessRules {
  const own = listener === undefined ? undefined : listeners?.[listener]
  // Treat the `--http` address separately, because it may be reachable from networks that cannot reach any client
  // listener.
  const isForClients = own !== undefined || listeners === undefined
  const isOpened = isOpenedBy(settings)
  const secret = settings['jwt.secret']
  const closedBy = secret !== undefined ? `${name}.jwt.secret` : isOpened ? undefined : policy.tokenSetting
  const signIn = (own ?? cluster).oauth === undefined ? null : signInSettings(settings)
  return {
    ...access,
    name,
    anonymous: (access?.anonymous === 'clients' || isOpened) && isForClients ? 'clients' : 'local',
    token: settings['token'] ?? null,
    ...(secret !== undefined && { jwt: { secret, userInfo: settings['jwt.user.info'] ?? null } }),
    ...(closedBy !== undefined && { closedBy }),
    lacksTls: listener === undefined && policy.isHttpWithoutTls === true,
    isLoopback: policy.loopback?.includes(listener ?? '') === true,
    hosts: policy.allowedHosts ?? [],
    origins: originsIn(settings['allowed.origins']),
    ...(signIn !== null && { signInOrigin: signIn.url.origin }),
    cluster: own ?? cluster,
  }
}
