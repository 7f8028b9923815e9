/** Lists and alters the quotas of users and client ids. */

import { type ProtocolError, QUOTA_ENTITY_TYPES, type QuotaEntity, type QuotaName } from '@ottla/protocol'
import { DescribeClientQuotas } from '@ottla/protocol/apis/48-describe-client-quotas.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import type { Client } from '../client.ts'
import { outcomesInBatches } from './batches.ts'
import { type AdminOptions, adminRequest, controllerRequest, errorOf, RetryState } from './call.ts'
import { checkList } from './forms.ts'
import { checkCall, checkItems } from './option-names.ts'

export interface ClientQuotas {
  readonly entity: QuotaEntity
  /** Quota values by name. Apache Kafka may return names that `QuotaName` does not list. */
  readonly values: ReadonlyMap<string, number>
}

export interface QuotaChange {
  readonly entity: QuotaEntity
  /** A null value removes the quota. Omitted quotas are unchanged. */
  readonly values: { readonly [name in QuotaName]?: number | null }
}

/**
 * Returns the quotas of all entities that match the given names, including entities with additional entity components.
 */
export async function listQuotas(
  client: Client,
  entity: QuotaEntity = {},
  options: AdminOptions = {},
): Promise<ClientQuotas[]> {
  checkCall('listQuotas', options)
  checkItems('A quota entity', entity)
  const components = partsOf(entity).map(({ entityType, entityName }) => ({
    entityType,
    matchType: entityName === null ? 1 : 0,
    match: entityName,
  }))
  const request = { components, strict: false }
  const response = await adminRequest(client, { api: DescribeClientQuotas, request, reads: true }, options)
  const error = errorOf('list the quotas', response.errorCode, response.errorMessage)
  if (error !== null) throw error
  return (response.entries ?? []).map((entry) => ({
    entity: Object.fromEntries(entry.entity.map(({ entityType, entityName }) => [entityType, entityName])),
    values: new Map(entry.values.map(({ key, value }) => [key, value])),
  }))
}

/** Resolves with the error of each change, or null. changes.ts describes the operation. */
export async function alterQuotas(
  client: Client,
  changes: readonly QuotaChange[],
  options: AdminOptions = {},
): Promise<(ProtocolError | null)[]> {
  checkCall('alterQuotas', options)
  checkList('alterQuotas', changes)
  return await outcomesInBatches(changes, {
    send: (some) => alter(client, some, options),
    failed: (_, error) => error,
    signal: options.signal,
  })
}

async function alter(
  client: Client,
  changes: readonly QuotaChange[],
  options: AdminOptions,
): Promise<(ProtocolError | null)[]> {
  const entries = changes.map(({ entity, values }) => ({
    entity: partsOf(entity),
    ops: Object.entries(values).map(([key, value]) => ({ key, value: value ?? 0, remove: value === null })),
  }))
  const codes = (response: { readonly entries: readonly { readonly errorCode: number }[] }) =>
    response.entries.map(({ errorCode }) => errorCode)
  const request = { entries, validateOnly: false }
  const response = await controllerRequest(
    client,
    { api: AlterClientQuotas, request, reads: false, retryState: new RetryState(), codes },
    options,
  )
  // Apache Kafka responds in any order.
  const results = new Map(response.entries.map((entry) => [keyOf(entry.entity), entry]))
  return entries.map(({ entity }) => {
    const { errorCode = -1, errorMessage = null } = results.get(keyOf(entity)) ?? {}
    return errorOf('change the quotas', errorCode, errorMessage)
  })
}

function keyOf(parts: readonly { readonly entityType: string; readonly entityName: string | null }[]): string {
  return JSON.stringify(parts.map(({ entityType, entityName }) => [entityType, entityName]).sort())
}

function partsOf(entity: QuotaEntity) {
  return QUOTA_ENTITY_TYPES.filter((type) => entity[type] !== undefined).map((type) => ({
    entityType: type,
    entityName: entity[type] ?? null,
  }))
}
