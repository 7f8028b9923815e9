/** Validates the settings with which people sign in to the console, for `ottla start` and `ottla serve`. */
import { parseRequiredClaims, REQUIRED_CLAIMS_SYNTAX } from '@ottla/base'

const SECRET = 'console.oidc.client.secret'
const REQUIRED = ['console.url', 'console.oidc.issuer', 'console.oidc.client.id', SECRET]
const PARAMETERS = 'console.oidc.authorization.parameters'
const AUTH_METHOD = 'console.oidc.client.auth.method'
const LOGOUT_URL = 'console.oidc.logout.url'
const CLAIMS = 'console.oidc.required.claims'
const OPTIONAL = ['console.oidc.scope', CLAIMS, PARAMETERS, AUTH_METHOD, LOGOUT_URL]
const AUTH_METHODS = ['client_secret_basic', 'client_secret_post']
/**
 * The parameters that the console sets itself, or that would replace its request or move the response out of the query.
 */
const OWN_PARAMETER =
  /^(?:client_id|client_secret|redirect_uri|response_(?:type|mode)|scope|state|nonce|code_challenge(?:_method)?|request(?:_uri)?)$/
/** Anyone can get a cookie that is encrypted with a key from the secret, and then try to guess the secret offline. */
const SECRET_LENGTH_MIN = 32
/** A semicolon is excluded because the path becomes an attribute of cookies. */
const SECURE_URL =
  /^(?:https:\/\/[^\s/?#@\\]+|http:\/\/(?:localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?)(?:\/[^\s?#;]*)?$/i

/** Yields one message per problem. `setting` returns null for a setting that is not set. */
export function* signInProblems(
  setting: (name: string) => string | null,
  { acceptsTokens }: { readonly acceptsTokens: boolean },
): Generator<string> {
  if ([...REQUIRED, ...OPTIONAL].every((name) => setting(name) === null)) return
  const text = (name: string): string => setting(name)?.trim() ?? ''
  const missing = REQUIRED.filter((name) => text(name) === '')
  if (missing.length > 0) yield `Cannot sign users in to the console: set ${missing.join(', ')} too`
  for (const name of ['console.url', 'console.oidc.issuer']) {
    if (missing.includes(name) || (SECURE_URL.test(text(name)) && URL.canParse(text(name)))) continue
    yield `Cannot use "${name}": expected a URL like https://HOST/PATH, without a user or a query. Only localhost may use http`
  }
  if (!missing.includes(SECRET) && text(SECRET).length < SECRET_LENGTH_MIN)
    yield `Cannot use "${SECRET}": expected at least ${SECRET_LENGTH_MIN} characters, because it also protects the cookies`
  if (setting(CLAIMS) !== null && parseRequiredClaims(text(CLAIMS)) === null)
    yield `Cannot use "${CLAIMS}": expected ${REQUIRED_CLAIMS_SYNTAX}`
  yield* optionProblems(text)
  if (!acceptsTokens)
    yield 'Cannot sign users in to the console: it needs a client listener with SASL and the mechanism OAUTHBEARER'
}

function* optionProblems(text: (name: string) => string): Generator<string> {
  if (!/^(?:[\w.-]+=[^&]*(?:&(?!$)|$))*$/.test(text(PARAMETERS)))
    yield `Cannot use "${PARAMETERS}": expected NAME=VALUE, separated by &, such as audience=kafka`
  const own = new URLSearchParams(text(PARAMETERS)).keys().find((name) => OWN_PARAMETER.test(name))
  if (own !== undefined) yield `Cannot use "${PARAMETERS}": the console controls the parameter ${own}`
  if (!['', ...AUTH_METHODS].includes(text(AUTH_METHOD)))
    yield `Cannot use "${AUTH_METHOD}": expected ${AUTH_METHODS.join(' or ')}`
  const logoutUrl = text(LOGOUT_URL)
  if (logoutUrl !== '' && !(SECURE_URL.test(logoutUrl.split('?', 1)[0]!) && URL.canParse(logoutUrl)))
    yield `Cannot use "${LOGOUT_URL}": expected a URL like https://HOST/PATH?QUERY. Only localhost may use http`
}
