/** Determines the entity whose controller mutation quota is charged for a request's creations and deletions. */
import type { MutationQuotaEntity } from '../../cluster/commands/mutation-quota.ts'
import { userOf } from '../../quotas/client-quotas.ts'
import type { RequestContext } from './context.ts'

/**
 * Older request versions have no error for an exceeded quota. For these versions, the controller executes the request, and the client is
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
