/**
 * Plans the changes to ACLs. Deny rules are created before allow rules and deleted after them, so that no intermediate
 * state permits what both the old and the new ACLs deny.
 */
import { type Acl, aclIdentity, distinctAcls, listAcls } from '@ottla/client/admin'
import { ruleText } from '@ottla/insight/access'
import { addAcls, errorsOf, removeAcls } from '@ottla/insight/changes'
import { type Change, PartlyDoneError, type Planning } from './change.ts'

export async function aclChanges(declared: readonly Acl[], { client, signal, prune }: Planning): Promise<Change[]> {
  const existing = await listAcls(client, {}, { signal })
  const changesOf = (action: 'create' | 'delete', acls: readonly Acl[]): Change[] => {
    const execute = async () => {
      const result = await (action === 'create' ? addAcls : removeAcls)(client, acls, { signal })
      if (result.failed.length > 0) throw new PartlyDoneError(acls.length - result.failed.length, errorsOf(result))
    }
    return acls.map((acl) => ({ action, kind: 'acl', name: acl.principal, detail: ruleText(acl), execute }))
  }
  const missing = missingFrom(existing, distinctAcls(declared))
  const unlisted = missingFrom(declared, prune.has('acls') ? existing.toReversed() : [])
  return [
    ...changesOf('create', missing.deny),
    ...changesOf('create', missing.allow),
    ...changesOf('delete', unlisted.allow),
    ...changesOf('delete', unlisted.deny),
  ]
}

/** Returns the ACLs of `all` that `some` lacks. */
function missingFrom(some: readonly Acl[], all: readonly Acl[]): Record<Acl['permission'], Acl[]> {
  const known = new Set(some.map(aclIdentity))
  const missing = all.filter((acl) => !known.has(aclIdentity(acl)))
  return { allow: [], deny: [], ...Object.groupBy(missing, ({ permission }) => permission) }
}
