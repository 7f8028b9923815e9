/**
 * Pure functions that plan setting and deleting the SCRAM credentials of users, and return the same errors as Kafka.
 */

import { encodeScramUser, type MetadataImage, scramKey, scramUserKey } from '@ottla/metadata'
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
  if (image.scramUsers.has(scramUserKey(change)))
    return { sets: [{ ifRevision: [], puts: [], deletes: [key] }], success: null }
  return new ProtocolError('RESOURCE_NOT_FOUND', 'Attempt to delete a user credential that does not exist')
}
