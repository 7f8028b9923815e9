/** Pure functions that plan changes of client quotas, with the same checks and errors as Kafka. */

import { encodeQuotas, type MetadataImage, quotasKey } from '@ottla/metadata'
import {
  ADDRESS_QUOTA_NAMES,
  CLIENT_QUOTA_NAMES,
  ProtocolError,
  QUOTA_ENTITY_TYPES,
  type QuotaEntity,
  type QuotaEntityType,
} from '@ottla/protocol'
import type { AlterQuotas } from '../commands/controller-client.ts'
import { attempt, type Plan } from './plan.ts'

const FRACTIONS: ReadonlySet<string> = new Set(['request_percentage', 'controller_mutation_rate'])
/** The quota value that Kafka's tools and scripts use to mean unlimited. */
const INT64_MAX = 2 ** 63
/** The maximum connection rate. As in Kafka, it means unlimited. */
const INT32_MAX = 2 ** 31 - 1
/** Like Kafka, treat a value as an integer if its rounding error is within this tolerance. */
const ROUNDING = 1e-6

/** Returns one plan for each alteration. Each alteration is atomic. */
export function planAlterQuotas(
  image: MetadataImage,
  alterations: readonly AlterQuotas[],
): (Plan<null> | ProtocolError)[] {
  const entities = alterations.map(({ entity }) => attempt(() => entityOf(entity)))
  const keys = entities.map((entity) => (entity instanceof ProtocolError ? null : quotasKey(entity)))
  return alterations.map((alteration, i) => {
    const entity = entities[i]!
    if (entity instanceof ProtocolError) return entity
    if (keys.indexOf(keys[i]!) !== keys.lastIndexOf(keys[i]!)) return invalid(`Duplicate quota entity ${keys[i]}`)
    return attempt(() => planEntity(image, entity, alteration.changes))
  })
}

function planEntity(image: MetadataImage, entity: QuotaEntity, changes: AlterQuotas['changes']): Plan<null> {
  const key = quotasKey(entity)
  const before = image.quotas.get(key)
  const values = new Map(before?.values)
  const changed = new Set<string>()
  for (const { name, value } of changes) {
    if (changed.has(name)) throw invalid(`Duplicate quota key ${name}`)
    changed.add(name)
    if (value === null) values.delete(name)
    else values.set(name, checked(entity, name, value))
  }
  if (isSame(values, before?.values ?? new Map())) return { sets: [], success: null }
  const ifRevision = [{ key, revision: before?.revision ?? 0 }]
  const change =
    values.size === 0 ? { puts: [], deletes: [key] } : { puts: [{ key, value: encodeQuotas(values) }], deletes: [] }
  return { sets: [{ ifRevision, ...change }], success: null }
}

function entityOf(parts: AlterQuotas['entity']): QuotaEntity {
  if (parts.length === 0) throw invalid('Invalid empty client quota entity')
  const entity: { [type in QuotaEntityType]?: string | null } = {}
  for (const { type, name } of parts) {
    if (!isEntityType(type)) throw invalid(`Unhandled client quota entity type: ${type}`)
    if (entity[type] !== undefined) throw invalid(`Invalid client quota entity, duplicate entity entry ${type}`)
    if (name === '') throw invalid(`Empty ${type} not supported`)
    entity[type] = name
  }
  if (entity.ip !== undefined && parts.length > 1) throw invalid('An IP entity cannot have a user or a client id')
  return entity
}

function checked(entity: QuotaEntity, name: string, value: number): number {
  const names: readonly string[] = entity.ip === undefined ? CLIENT_QUOTA_NAMES : ADDRESS_QUOTA_NAMES
  if (!names.includes(name)) throw invalid(`Invalid configuration key ${name}`)
  if (!(value > 0)) throw invalid(`Quota ${name} must be greater than 0`)
  if (value > (entity.ip === undefined ? INT64_MAX : INT32_MAX)) throw invalid(`The value for ${name} is too large`)
  if (!FRACTIONS.has(name) && Math.abs(value % 1) > ROUNDING) throw invalid(`${name} cannot be a fractional value`)
  return FRACTIONS.has(name) ? value : Math.round(value)
}

function isEntityType(type: string): type is QuotaEntityType {
  return (QUOTA_ENTITY_TYPES as readonly string[]).includes(type)
}

function isSame(left: ReadonlyMap<string, number>, right: ReadonlyMap<string, number>): boolean {
  return left.size === right.size && left.entries().every(([name, value]) => right.get(name) === value)
}

function invalid(message: string): ProtocolError {
  return new ProtocolError('INVALID_REQUEST', message)
}
