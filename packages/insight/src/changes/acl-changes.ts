/** Adds ACLs, and plans and executes their removal. */
import { type Client, isOneOf } from '@ottla/client'
import { type Acl, type AclQuery, createAcls, deleteAcls, listAcls } from '@ottla/client/admin'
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

/** Returns the ACLs that match any of the queries. Changes nothing. */
export async function planAclRemoval(
  client: Client,
  queries: readonly AclQuery[],
  options: ChangeOptions = {},
): Promise<Acl[]> {
  const found: Acl[][] = []
  for (const query of queries) found.push(await listAcls(client, query, options))
  return [...byKey(found.flat()).values()]
}

/** Removes what matches now, so that an ACL that was added after the plan does not outlast the revocation. */
export async function removeAcls(
  client: Client,
  queries: readonly AclQuery[],
  options: ChangeOptions = {},
): Promise<ChangeResult<Acl>> {
  // If the response to the deletion is lost, only this listing shows which ACLs existed.
  const planned = await planAclRemoval(client, queries, options).catch((error: unknown) => {
    // A user who is denied only Describe may still remove ACLs, such as that rule.
    if (isOneOf(error, ['CLUSTER_AUTHORIZATION_FAILED'])) return []
    throw error
  })
  try {
    const deleted = await retryChange(client, () => deleteAcls(client, queries, options), options)
    return { done: [...byKey([...planned, ...deleted]).values()], failed: [] }
  } catch (error) {
    const left = byKey(await planAclRemoval(client, queries, options).catch(() => planned))
    if (left.size === 0) throw error
    const all = byKey([...planned, ...left.values()])
    return resultOf(Array.from(all, ([key, part]) => ({ part, error: left.has(key) ? (error as Error) : null })))
  }
}

function byKey(acls: readonly Acl[]): Map<string, Acl> {
  return new Map(acls.map((acl) => [JSON.stringify(acl), acl]))
}
