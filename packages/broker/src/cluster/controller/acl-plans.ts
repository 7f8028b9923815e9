/** Pure functions that plan the creation and deletion of ACLs, and return the same errors as Kafka. */

import { aclKey, encodeAcl, findAcls, type MetadataImage } from '@ottla/metadata'
import { type Acl, type AclFilter, ProtocolError } from '@ottla/protocol'
import { type Plan, splitChangeSet } from './plan.ts'

/** The maximum number of ACLs that one request may change, as in Kafka. */
const ACLS_CHANGED_MAX = 10_000

/** Returns one plan for each ACL. An ACL that already exists, or occurs twice in the request, is created only once. */
export function planCreateAcls(image: MetadataImage, acls: readonly Acl[]): (Plan<null> | ProtocolError)[] {
  if (acls.length > ACLS_CHANGED_MAX) return acls.map(tooMany)
  const planned = new Set<string>()
  return acls.map((acl) => {
    const key = aclKey(acl)
    if (image.acls.has(key) || planned.has(key)) return { sets: [], success: null }
    planned.add(key)
    return { sets: [{ ifRevision: [], puts: [{ key, value: encodeAcl() }], deletes: [] }], success: null }
  })
}

export function planDeleteAcls(image: MetadataImage, filters: readonly AclFilter[]): Plan<Acl[][]> | ProtocolError {
  const found = filters.map((filter) => findAcls(image, filter))
  const deletes = [...new Set(found.flat().map(aclKey))]
  if (deletes.length > ACLS_CHANGED_MAX) return tooMany()
  return { sets: splitChangeSet({ ifRevision: [], puts: [], deletes }), success: found }
}

function tooMany(): ProtocolError {
  return new ProtocolError('INVALID_REQUEST', `A request may change at most ${ACLS_CHANGED_MAX} ACLs`)
}
