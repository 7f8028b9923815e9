/** Rejects quotas that could never apply. The messages name the options of `ottla quota set`. */
import type { QuotaChange } from '@ottla/client/admin'
import { AccessInputError } from './input-error.ts'

export function checkQuotaChange({ entity, values }: QuotaChange): void {
  // Validate the entity only when a quota is set, so that a quota on an invalid entity can still be removed.
  if (Object.values(values).some((value) => value !== null)) checkEntity(entity)
  const isOfAddress = (name: string): boolean => name === 'connection_creation_rate'
  if (Object.keys(values).some((name) => isOfAddress(name) !== (entity.ip !== undefined))) {
    throw new AccessInputError(
      '--connections applies only to addresses; the other quotas apply to users and client ids',
    )
  }
}

/**
 * Rejects `<default>`, `*` and ACL-style principals, which brokers would treat as literal names that match no client.
 */
function checkEntity({ user, 'client-id': clientId, ip }: QuotaChange['entity']): void {
  const isDefault = (name: string | null | undefined): boolean => name === '<default>' || name === '*'
  if (isDefault(user))
    throw new AccessInputError(`"${user}" is not a user name: for the default user quota, use --every-user`)
  if (isDefault(clientId))
    throw new AccessInputError(
      `"${clientId}" is not a client id: for the default client id quota, use --every-client-id`,
    )
  if (isDefault(ip))
    throw new AccessInputError(`"${ip}" is not an address: for the default address quota, use --every-address`)
  if (user?.startsWith('User:') === true)
    throw new AccessInputError(`"${user}" is not a user name: use --user ${user.slice(5)}`)
}
