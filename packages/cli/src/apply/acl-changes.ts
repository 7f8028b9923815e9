/**
 * Plans the changes to ACLs. Deny rules are created before allow rules and deleted after them, so that no intermediate
 * state permits what both the old and the new ACLs deny.
 */
import { type Acl, listAcls } from '@ottla/client/admin'
import { ruleText } from '@ottla/insight/access'
import { addAcls, errorsOf, removeAcls } from '@ottla/insight/changes'
import { throwFirst } from '../exit-codes.ts'
import type { Change, Planning } from './change.ts'

export async function aclChanges(declared: readonly Acl[], { client, signal, prune }: Planning): Promise<Change[]> {
  const [wanted, existing] = [byKey(declared), byKey(await listAcls(client, {}, { signal }))]
  const creations = missingFrom(existing, wanted).map((acl): Change => {
    const execute = async () => throwFirst(errorsOf(await addAcls(client, [acl], { signal })))
    return { action: 'create', ...described(acl), execute }
  })
  const unlisted = prune.has('acls') ? missingFrom(wanted, existing).toReversed() : []
  const deletions = unlisted.map((acl): Change => {
    const execute = async () => throwFirst(errorsOf(await removeAcls(client, [acl], { signal })))
    return { action: 'delete', ...described(acl), execute }
  })
  return [...creations, ...deletions]
}

function byKey(acls: readonly Acl[]): Map<string, Acl> {
  return new Map(acls.map((acl) => [JSON.stringify(acl, Object.keys(acl).toSorted()), acl]))
}

/** Returns the ACLs of `all` that `some` lacks, with the deny rules first. */
function missingFrom(some: ReadonlyMap<string, Acl>, all: ReadonlyMap<string, Acl>): Acl[] {
  const missing = [...all].filter(([key]) => !some.has(key)).map(([, acl]) => acl)
  return missing.toSorted((a, b) => Number(b.permission === 'deny') - Number(a.permission === 'deny'))
}

function described(acl: Acl): Pick<Change, 'kind' | 'name' | 'detail'> {
  return { kind: 'acl', name: acl.principal, detail: ruleText(acl) }
}
