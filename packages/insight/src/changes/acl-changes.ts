/** Adds and removes ACLs. */
import { type Client, isOneOf } from '@ottla/client'
import {
  type Acl,
  type AclQuery,
  aclIdentity,
  createAcls,
  deleteAcls,
  distinctAcls,
  matchingAcls,
} from '@ottla/client/admin'
import { type ChangeOptions, type ChangeResult, resultOf } from './change-result.ts'
import { retryChange } from './retry-change.ts'

export async function addAcls(
  client: Client,
  acls: readonly Acl[],
  options: ChangeOptions = {},
): Promise<ChangeResult<Acl>> {
  const outcomes = await retryChange(client, () => createAcls(client, acls, options), options)
  return resultOf(outcomes.map(({ acl: part, error }) => ({ part, error })))
}

/** Removes what matches now, so that an ACL that was added after the plan does not outlast the revocation. */
export async function removeAcls(
  client: Client,
  queries: readonly AclQuery[],
  options: ChangeOptions = {},
): Promise<ChangeResult<Acl>> {
  // If the response to the deletion is lost, only this listing shows which ACLs existed.
  const planned = await matchingAcls(client, queries, options).catch((error: unknown) => {
    // A user who is denied only Describe may still remove ACLs, such as that rule.
    if (isOneOf(error, ['CLUSTER_AUTHORIZATION_FAILED'])) return []
    throw error
  })
  try {
    const deleted = await retryChange(client, () => deleteAcls(client, queries, options), options)
    return { done: distinctAcls([...planned, ...deleted]), failed: [] }
  } catch (error) {
    const left = await matchingAcls(client, queries, options).catch(() => planned)
    if (left.length === 0) throw error
    const kept = new Set(left.map(aclIdentity))
    const all = distinctAcls([...planned, ...left])
    return resultOf(all.map((part) => ({ part, error: kept.has(aclIdentity(part)) ? (error as Error) : null })))
  }
}
