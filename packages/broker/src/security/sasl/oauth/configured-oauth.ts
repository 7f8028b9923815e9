/** Creates a listener's OAUTHBEARER mechanism from Kafka's `sasl.oauthbearer.…` settings. */
import { fileURLToPath } from 'node:url'
import { parseJaas, parseRequiredClaims, REQUIRED_CLAIMS_SYNTAX, type RequiredClaims } from '@ottla/base'
import { type Disk, DiskError } from '@ottla/base/disk'
import { httpRequest, ProviderUrlError, providerUrl } from '@ottla/base/http'
import type { Logger } from '@ottla/base/logging'
import { NetworkError } from '@ottla/base/network'
import type { Clock, Timers } from '@ottla/base/time'
import { type ClientTls, clientTls, TlsSettingsError } from '@ottla/base/tls'
import { GROUPS_CLAIM, items, REQUIRED_CLAIMS } from '@ottla/config'
import { NO_GROUPS } from '../../authorizer.ts'
import type { SaslMechanism } from '../mechanism.ts'
import { KeySetError } from './json-web-token.ts'
import { KeyEndpoint, KeyFile, type ProviderKeys } from './keys.ts'
import { type OauthBearerOptions, oauthBearer } from './oauthbearer.ts'
import { groupsIn } from './token-groups.ts'

export interface OauthSources {
  /**
   * Returns the value of a setting for this mechanism on this listener, or null if there is neither a value nor a
   * default.
   */
  readonly setting: (name: string) => string | null
  /** The Java class that validates tokens, if a handler class is configured for this mechanism. */
  readonly handlerClass: string | null
  /** The client id of the console, if people sign in to it. */
  readonly consoleId?: string | undefined
  readonly files: Pick<Disk, 'readFile' | 'stat'>
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

/** Thrown for an invalid OAUTHBEARER setting. The message names the setting and explains how to fix it. */
export class OauthSettingsError extends Error {
  override readonly name = 'OauthSettingsError'
}

export const HANDLER_CLASS = 'sasl.server.callback.handler.class'
const URL_SETTING = 'sasl.oauthbearer.jwks.endpoint.url'
/**
 * The Java classes whose behaviour this module implements. If none of them is configured, Kafka accepts unsigned
 * tokens.
 */
const CLASSES: readonly string[] = ['OAuthBearerValidatorCallbackHandler', 'DefaultJwtValidator', 'BrokerJwtValidator']

/** Throws OauthSettingsError if a setting is invalid. */
export function configuredOauth(sources: OauthSources): SaslMechanism & Disposable {
  const { setting, handlerClass, clock } = sources
  const validator = 'sasl.oauthbearer.jwt.validator.class'
  for (const [name, text] of [
    [HANDLER_CLASS, handlerClass],
    [validator, setting(validator)],
  ] as const) {
    if (text === null || CLASSES.includes(text.slice(text.lastIndexOf('.') + 1))) continue
    throw new OauthSettingsError(`${name}=${text} names a Java class, which Ottla cannot load; remove the setting`)
  }
  const clockSkewSeconds = numberOf(sources, 'sasl.oauthbearer.clock.skew.seconds')
  const rules = {
    audiences: items(setting('sasl.oauthbearer.expected.audience') ?? ''),
    allowsAnyAudience: setting('sasl.oauthbearer.allow.unverified.audience')?.trim().toLowerCase() === 'true',
    issuer: issuerOf(sources),
    clockSkewSeconds,
    subjectClaim: claimName(sources, 'sasl.oauthbearer.sub.claim.name'),
    scopeClaim: claimName(sources, 'sasl.oauthbearer.scope.claim.name'),
    required: requiredClaimsOf(sources),
    consoleId: sources.consoleId,
  }
  const groupsOf = groupsReader(sources)
  const { keys, tls } = keySourceOf(sources)
  const isGate = setting('sasl.oauthbearer.jwks.gate.enable')?.trim().toLowerCase() !== 'false'
  return {
    ...oauthBearer({ keys, rules, groupsOf, clock }),
    ...(isGate && { restartProblem: () => keys.problem }),
    ...(tls && { providerTls: tls }),
  }
}

/** Providers sign the tokens of all their tenants with the same keys, so only the issuer identifies the tenant. */
function issuerOf({ setting }: OauthSources): string | null {
  const [name, allowed] = ['sasl.oauthbearer.expected.issuer', 'sasl.oauthbearer.allow.unverified.issuer']
  const issuer = setting(name)?.trim() || null
  if (issuer !== null || setting(allowed)?.trim().toLowerCase() === 'true') return issuer
  throw new OauthSettingsError(
    `${name} is missing, so the tokens of the provider's other tenants would be accepted. Set it to the "iss" of your tokens, or set ${allowed}=true if the keys sign only yours`,
  )
}

function requiredClaimsOf({ setting }: OauthSources): RequiredClaims | undefined {
  const text = setting(REQUIRED_CLAIMS)
  const required = text === null ? undefined : parseRequiredClaims(text)
  if (required === null) throw new OauthSettingsError(`${REQUIRED_CLAIMS}=${text} must be ${REQUIRED_CLAIMS_SYNTAX}`)
  return required
}

function groupsReader(sources: OauthSources): OauthBearerOptions['groupsOf'] {
  if (sources.setting(GROUPS_CLAIM) === null) return () => null
  const path = claimName(sources, GROUPS_CLAIM)
  if (/^\$[.[]|^["'[]/.test(path)) {
    throw new OauthSettingsError(
      `${GROUPS_CLAIM}=${path} is not a claim: write nested names with dots and without quotes, such as realm_access.roles`,
    )
  }
  let isFirst = true
  return (claims) => {
    const groups = groupsIn(claims, path)
    // Only the first token is reported, because a user without groups looks like a mistyped setting.
    if (groups === undefined && isFirst) {
      sources.logger.warn(
        `A token lacks the claim "${path}", so its user has no groups. If the user should have some, correct ${GROUPS_CLAIM}, or have the identity provider add the claim to access tokens`,
        { event: 'authentication.groups-claim-missing', claims: Object.keys(claims).join(', ') },
      )
    }
    isFirst = false
    return groups ?? NO_GROUPS
  }
}

interface KeySource {
  readonly keys: ProviderKeys
  readonly tls?: ClientTls
}

function keySourceOf(sources: OauthSources): KeySource {
  const text = sources.setting(URL_SETTING)?.trim() ?? ''
  if (text === '') {
    const why = 'tokens cannot be verified without the keys of an identity provider'
    throw new OauthSettingsError(`${URL_SETTING} is missing: ${why}`)
  }
  try {
    const url = providerUrl(text)
    return url.protocol === 'file:' ? { keys: new KeyFile(fileURLToPath(url), sources) } : endpoint(url, sources)
  } catch (error) {
    const isExpected = [ProviderUrlError, DiskError, KeySetError, TlsSettingsError].some(
      (kind) => error instanceof kind,
    )
    if (!isExpected) throw error
    // The message omits the value, because a URL may contain a password.
    throw new OauthSettingsError(`${URL_SETTING} cannot be used: ${(error as Error).message}`)
  }
}

function endpoint(url: URL, sources: OauthSources): KeySource {
  const { files, clock, timers, logger, setting } = sources
  // As in Kafka, the TLS settings for the identity provider are options of the JAAS login module.
  const options = parseJaas(setting('sasl.jaas.config') ?? '')?.options ?? new Map<string, string>()
  const tls = clientTls({ setting: (name) => options.get(name) ?? null, readFile: (path) => files.readFile(path) })
  const load = async (): Promise<string> => {
    const { status, body } = await httpRequest({ url, tls, headers: { accept: 'application/json' } })
    if (status === 200) return body
    throw new NetworkError(`the endpoint returned HTTP status ${status}`, 'EPROTO')
  }
  const keys = new KeyEndpoint({
    address: `${url.origin}${url.pathname}`,
    load,
    refreshMs: numberOf(sources, 'sasl.oauthbearer.jwks.endpoint.refresh.ms', 1),
    retryBackoffMs: numberOf(sources, 'sasl.oauthbearer.jwks.endpoint.retry.backoff.ms'),
    retryMsMax: numberOf(sources, 'sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms'),
    clock,
    timers,
    logger,
  })
  return { keys, tls }
}

function claimName({ setting }: OauthSources, name: string): string {
  const claim = setting(name)?.trim() ?? ''
  if (claim === '') throw new OauthSettingsError(`${name} is empty`)
  return claim
}

function numberOf({ setting }: OauthSources, name: string, least = 0): number {
  const text = setting(name)!
  const value = Number(text)
  if (text.trim() !== '' && Number.isSafeInteger(value) && value >= least) return value
  throw new OauthSettingsError(`${name}=${text} must be an integer of at least ${least}`)
}
