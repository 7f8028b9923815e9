/** Finds the name of a person in the claims of a token. It is for display only, because people can often choose it. */

/** The claims of OpenID Connect, and `upn` of Entra ID, the most readable first. */
const NAME_CLAIMS = ['name', 'preferred_username', 'upn', 'email']

export function personNameIn(claims: Readonly<Record<string, unknown>>): string | undefined {
  return NAME_CLAIMS.map((claim) => claims[claim]).find(
    (one): one is string => typeof one === 'string' && one.trim() !== '',
  )
}
