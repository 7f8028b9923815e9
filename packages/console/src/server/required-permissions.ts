/**
 * Checks the caller's permissions before a route reads a large body, or acts with credentials other than the caller's.
 */
import type { Client } from '@ottla/client'
import type { AccessCheck } from '@ottla/client/admin'
import { checkPermissions } from '@ottla/insight/access'
import { HttpError } from '@ottla/service'

/**
 * Rejects with status 403 if the brokers deny a permission. With `isFinal`, nothing else checks it, so the brokers must
 * confirm it.
 */
export async function requirePermissions(
  client: Client,
  needs: readonly AccessCheck[],
  { isFinal = false }: { readonly isFinal?: boolean } = {},
): Promise<void> {
  const answers = await checkPermissions(client, needs)
  const index = answers.findIndex((allowed) => allowed === false || (isFinal && allowed === null))
  if (index < 0) return
  const { operation, resourceType, resourceName } = needs[index]!
  const resource = resourceType === 'cluster' ? 'the cluster' : `the ${resourceType} "${resourceName}"`
  const permission = `${operation[0]!.toUpperCase()}${operation.slice(1)} on ${resource}`
  if (answers[index] === false) throw new HttpError(403, `Not authorized: the required permission is ${permission}`)
  throw new HttpError(403, `The brokers have not confirmed that you have ${permission}. It needs Describe as well`)
}
