/**
 * Copies and compares the ACLs and quotas of a link's source cluster. Only additions are copied: entries that are removed or changed in the
 * source remain unchanged in this cluster.
 */

import type { Client } from '@ottla/client'
import { type AdminOptions, alterQuotas, createAcls, hasError, listAcls, listQuotas } from '@ottla/client/admin'
import type { Acl } from '@ottla/protocol'
import { canApply } from '../security/acl-authorizer.ts'
import { type ComparedClusters, WAIT } from './compared-clusters.ts'

type Clusters = Pick<ComparedClusters, 'source' | 'own' | 'bounds'>

/** ACLs on cluster, user and delegation token resources may belong to the source cluster's operators, so they are only reported. */
const OF_APPLICATIONS: ReadonlySet<string> = new Set(['topic', 'group', 'transactionalId'])

/** Whether to copy the ACL. The source may have ACLs that cannot match any client, which this cluster would reject. */
function isWanted(acl: Acl): boolean {
  return OF_APPLICATIONS.has(acl.resourceType) && canApply(acl)
}

/** Returns the ACLs of a cluster, or null if it has no authorizer. */
async function aclsOf(client: Client, options: AdminOptions): Promise<Acl[] | null> {
  return await listAcls(client, {}, options).catch((error: unknown) => {
    if (hasError(error, 'SECURITY_DISABLED')) return null
    throw error
  })
}

function without(acls: readonly Acl[], others: readonly Acl[]): Acl[] {
  const known = new Set(others.map(aclText))
  return acls.filter((acl) => isWanted(acl) && !known.has(aclText(acl)))
}

function aclText({ permission, principal, host, operation, resourceType, patternType, resourceName }: Acl): string {
  return `${permission} ${principal} from ${host} to ${operation} ${resourceType} "${resourceName}" (${patternType})`
}

export async function copyAcls({ source, own, bounds }: Clusters): Promise<void> {
  const missing = without((await aclsOf(source, bounds)) ?? [], (await aclsOf(own, bounds)) ?? [])
  if (missing.length === 0) return
  const rejected = (await createAcls(own, missing, bounds)).find(({ error }) => error !== null)
  if (rejected !== undefined) throw rejected.error
}

export async function compareAcls({ source, own, bounds, differences }: ComparedClusters): Promise<void> {
  const theirs = (await aclsOf(source, bounds)) ?? []
  const ours = await aclsOf(own, bounds)
  const [status, remedy] =
    ours === null
      ? (['different', 'Set authorizer.class.name on the brokers of this cluster'] as const)
      : (['pending', WAIT] as const)
  for (const acl of without(theirs, ours ?? [])) {
    differences.add('acls', {
      status,
      reason: `A source cluster ACL is missing from this cluster: ${aclText(acl)}`,
      remedy,
    })
  }
  for (const acl of without(ours ?? [], theirs)) {
    const reason = `An ACL exists only in this cluster: ${aclText(acl)}`
    differences.add('acls', {
      status: 'note',
      reason,
      remedy: 'Delete the ACL in this cluster if it was deleted in the source',
    })
  }
}

/** Describes the source's ACLs that are missing in this cluster and that the link will not add. */
export async function uncopiedAcls(
  { source, own, bounds }: Clusters,
  { copies, linkUser }: { readonly copies: boolean; readonly linkUser: string | null },
): Promise<string[]> {
  const [theirs, ours] = await Promise.all([aclsOf(source, bounds), aclsOf(own, bounds)])
  const known = new Set(ours?.map(aclText))
  const isOfLink = ({ principal }: Acl): boolean => linkUser !== null && principal === `User:${linkUser}`
  const left = (theirs ?? []).filter((acl) => !(copies && isWanted(acl)) && !isOfLink(acl))
  return left.map(aclText).filter((text) => !known.has(text))
}

/** Returns each quota entity of the source, together with its local quotas, if any. */
async function pairedQuotas({ source, own, bounds }: Clusters) {
  const theirs = await listQuotas(source, {}, bounds)
  // Sort the keys, because brokers return the parts of an entity in different orders.
  const textOf = (entity: object): string => JSON.stringify(entity, Object.keys(entity).sort())
  const ours = new Map((await listQuotas(own, {}, bounds)).map(({ entity, values }) => [textOf(entity), values]))
  return theirs.map((quotas) => ({ ...quotas, text: textOf(quotas.entity), here: ours.get(textOf(quotas.entity)) }))
}

/** Describes the entities that have quotas only in the source. */
export async function uncopiedQuotas(clusters: Clusters): Promise<string[]> {
  return (await pairedQuotas(clusters)).filter(({ here }) => here === undefined).map(({ text }) => text)
}

export async function copyQuotas(clusters: Clusters): Promise<void> {
  const missing = (await pairedQuotas(clusters)).filter(({ here }) => here === undefined)
  if (missing.length === 0) return
  const changes = missing.map(({ entity, values }) => ({ entity, values: Object.fromEntries(values) }))
  const rejected = (await alterQuotas(clusters.own, changes, clusters.bounds)).find((error) => error !== null)
  if (rejected != null) throw rejected
}

export async function compareQuotas(clusters: ComparedClusters): Promise<void> {
  for (const { text, values, here } of await pairedQuotas(clusters)) {
    for (const [name, value] of values.entries().filter(([key, limit]) => here?.get(key) !== limit)) {
      const reason = `${name} of ${text} is ${value} in the source and ${here?.get(name) ?? 'not set'} in this cluster`
      const [status, remedy] =
        here === undefined
          ? (['pending', WAIT] as const)
          : (['different', 'Set the quota in this cluster (ottla quota)'] as const)
      clusters.differences.add('quotas', { status, reason, remedy })
    }
  }
}
