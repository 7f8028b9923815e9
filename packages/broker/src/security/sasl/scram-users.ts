/** The SCRAM credentials of users in the metadata image. */

import { type ScramUser, scramUserKey } from '@ottla/metadata'
import { type ScramCredential, type ScramMechanism, scramCredential } from '@ottla/protocol/sasl'

export function credentialIn(
  users: ReadonlyMap<string, ScramUser>,
  wanted: { user: string; mechanism: ScramMechanism },
): ScramCredential | undefined {
  const found = users.get(scramUserKey(wanted))
  if (found === undefined) return undefined
  const [salt, storedKey, serverKey] = [found.salt, found.storedKey, found.serverKey].map((text) =>
    Buffer.from(text, 'base64'),
  )
  return { iterations: found.iterations, salt: salt!, storedKey: storedKey!, serverKey: serverKey! }
}

/** Derives the credential from a salted password, which is not stored. */
export function scramUser(
  { user, mechanism }: Pick<ScramUser, 'user' | 'mechanism'>,
  made: { readonly salted: Buffer; readonly salt: Buffer; readonly iterations: number },
): ScramUser {
  const { salt, storedKey, serverKey, iterations } = scramCredential(mechanism, made)
  const [saltText, storedKeyText, serverKeyText] = [salt, storedKey, serverKey].map((bytes) => bytes.toString('base64'))
  return { user, mechanism, iterations, salt: saltText!, storedKey: storedKeyText!, serverKey: serverKeyText! }
}
