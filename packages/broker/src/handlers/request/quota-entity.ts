/** Whose quota for changes counts what a request creates and deletes. */
import type { Payer } from '../../cluster/commands/mutation-quota.ts'
import { userOf } from '../../quotas/client-quotas.ts'
import type { RequestContext } from './context.ts'

/**
 * Older versions of a request know no error for a client beyond its quota. For them the controller carries the request out, and the
 * client pauses afterwards.
 */
export function payerOf(context: RequestContext, { strictSince }: { strictSince: number }): Payer {
  const { principal, clientId, apiVersion } = context
  return { user: userOf(principal), clientId, isStrict: apiVersion >= strictSince }
}
