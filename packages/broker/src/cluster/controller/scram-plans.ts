/**
 * Pure functions that plan setting and deleting the SCRAM credentials of users, and return the same errors as Kafka.
 */

import { encodeScramUser, type MetadataImage, scramKey, scramUserKey, tokenKey } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { ScramChange } from '../commands/controller-client.ts'
import type { Plan } from './plan.ts'

export function planScramChange(image: MetadataImage, change: ScramChange): Plan<null> | ProtocolError {
  const key = scramKey(change)
  const { credential } = change
  if (credential !== null) {
    return {
      sets: [{ ifRevision: [], puts: [{ key, value: encodeScramUser(credential) }], deletes: [] }],
      success: null,
    }
  }
  if (!image.scramUsers.has(scramUserKey(change)))
    return new ProtocolError('RESOURCE_NOT_FOUND', 'Attempt to delete a user credential that does not exist')
  // The tokens go first, so that a retry after a partial change still finds the credential.
  const keys = [...orphanedTokens(image, change).map(tokenKey), key]
  return { sets: keys.map((one) => ({ ifRevision: [], puts: [], deletes: [one] })), success: null }
}

/**
 * Returns the ids of the delegation tokens that would outlive a user's last credential. Unlike in Kafka, they end with
 * it, because both the owner and the requester of a token can authenticate with it.
 */
function orphanedTokens({ scramUsers, tokens }: MetadataImage, { user, mechanism }: ScramChange): string[] {
  const other = mechanism === 'SCRAM-SHA-256' ? 'SCRAM-SHA-512' : 'SCRAM-SHA-256'
  if (scramUsers.has(scramUserKey({ user, mechanism: other }))) return []
  const held = tokens.values().filter(({ owner, requester }) => [owner, requester].includes(`User:${user}`))
  return Array.from(held, ({ id }) => id)
}
