/** Rejects quotas that could never apply. The messages name the options of `ottla quota set`. */
import type { QuotaChange } from '@ottla/client/admin'
import { quotaNameMistake } from '../access-mistakes.ts'
import { AccessInputError } from './input-error.ts'

const ENTITIES = [
  { type: 'user', noun: 'a user name', label: 'user', option: '--every-user' },
  { type: 'client-id', noun: 'a client id', label: 'client id', option: '--every-client-id' },
  { type: 'ip', noun: 'an address', label: 'address', option: '--every-address' },
] as const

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

function checkEntity(entity: QuotaChange['entity']): void {
  for (const { type, noun, label, option } of ENTITIES) {
    const name = entity[type] ?? ''
    const mistake = quotaNameMistake(name, type)
    if (mistake === null) continue
    const advice =
      mistake === 'default' ? `for the default ${label} quota, use ${option}` : `use --user ${name.slice(5)}`
    throw new AccessInputError(`"${name}" is not ${noun}: ${advice}`)
  }
}
