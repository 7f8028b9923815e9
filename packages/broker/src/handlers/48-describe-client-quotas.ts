/** DescribeClientQuotas (48): returns the client quotas of the entities that match all filter components. */

import {
  ProtocolError,
  QUOTA_ENTITY_TYPES,
  type QuotaEntity,
  type QuotaEntityType,
  type QuotaName,
  type RequestOf,
} from '@ottla/protocol'
import { DescribeClientQuotas } from '@ottla/protocol/apis/48-describe-client-quotas.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'
import { invalidRequest } from './request/reply-errors.ts'

type Component = RequestOf<typeof DescribeClientQuotas>['components'][number]

/** The sort order of entity types in the response. It matches Kafka's, because some clients rely on it. */
const ENTITY_ORDER: readonly QuotaEntityType[] = ['ip', 'client-id', 'user']
const VALUE_ORDER: readonly QuotaName[] = [
  'connection_creation_rate',
  'request_percentage',
  'producer_byte_rate',
  'consumer_byte_rate',
  'controller_mutation_rate',
]

/** Kafka's match types: an exact name, the default, or any specified name. */
const [EXACT, DEFAULT, SPECIFIED] = [0, 1, 2]

export function describeClientQuotas({ image }: Pick<BrokerParts, 'image'>): ServedApi<typeof DescribeClientQuotas> {
  const handle: Handler<typeof DescribeClientQuotas> = (context, { components, strict }) => {
    requireOnCluster(context, 'describeConfigs')
    check(components)
    const found = image()
      .quotas.values()
      .filter(({ entity }) => matches(components, entity, strict))
    const entries = found.map(({ entity, values }) => ({
      entity: typesOf(entity).map((type) => ({ entityType: type, entityName: entity[type] ?? null })),
      values: VALUE_ORDER.filter((key) => values.has(key)).map((key) => ({ key, value: values.get(key)! })),
    }))
    return { errorCode: 0, errorMessage: '', entries: [...entries] }
  }
  return serve(DescribeClientQuotas, handle, (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    entries: null,
  }))
}

function check(components: readonly Component[]): void {
  const types = components.map(({ entityType }) => entityType)
  if (types.includes('')) throw invalidRequest('Unexpected empty filter component entity type')
  for (const { entityType, matchType, match } of components) {
    if (!(QUOTA_ENTITY_TYPES as readonly string[]).includes(entityType)) {
      throw new ProtocolError('UNSUPPORTED_VERSION', `Custom entity type ${entityType} not supported`)
    }
    if (types.indexOf(entityType) !== types.lastIndexOf(entityType)) {
      throw invalidRequest(`Duplicate filter component entity type ${entityType}`)
    }
    const isValid = matchType === EXACT ? match !== null : [DEFAULT, SPECIFIED].includes(matchType) && match === null
    if (!isValid) throw invalidRequest(`The match value for ${entityType} is not valid for match type ${matchType}`)
  }
  if (types.includes('ip') && types.length > 1) {
    throw invalidRequest(
      'Invalid entity filter component combination, IP filter component should not be used with others',
    )
  }
}

function matches(components: readonly Component[], entity: QuotaEntity, strict: boolean): boolean {
  if (strict && typesOf(entity).length !== components.length) return false
  return components.every(({ entityType, matchType, match }) => {
    const name = entity[entityType as QuotaEntityType]
    return name !== undefined && (matchType === SPECIFIED || name === match)
  })
}

function typesOf(entity: QuotaEntity): QuotaEntityType[] {
  return ENTITY_ORDER.filter((type) => entity[type] !== undefined)
}
