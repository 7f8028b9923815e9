/** Determines the entity whose quota applies to a request. */

import type { MutationQuotaEntity } from '../../cluster/commands/mutation-quota.ts'
import { type ClientQuotas, userOf } from '../../quotas/client-quotas.ts'
import type { RequestContext } from './handler.ts'

/**
 * The entity whose controller mutation quota is charged for a request's creations and deletions. Older request versions
 * have no error for an exceeded quota. For these versions, the controller executes the request, and the client is
 * throttled afterwards. Brokers have no quota.
 */
export function quotaEntityOf(
  context: RequestContext,
  { strictSince }: { strictSince: number },
): MutationQuotaEntity | undefined {
  const { principal, clientId, apiVersion, brokerId } = context
  if (brokerId !== null) return undefined
  return { user: userOf(principal), clientId, isStrict: apiVersion >= strictSince }
}

/**
 * The maximum size of a fetch response under the quota, which is the consumer's byte allowance for one quota window.
 */
export function fetchBurstOf(quotas: ClientQuotas, { principal, clientId }: RequestContext): number {
  return quotas.count === 0 ? Infinity : quotas.burstOf('consumer_byte_rate', { user: userOf(principal), clientId })
}
