/**
 * Copies and compares the ACLs and quotas of a link's source cluster. Only additions are copied: entries that are
 * removed or changed in the source remain unchanged in this cluster.
 */

import type { Client } from '@ottla/client'
import {
  type AdminOptions,
  alterQuotas,
  type ClientQuotas,
  createAcls,
  hasError,
  listAcls,
  listQuotas,
} from '@ottla/client/admin'
import type { MetadataImage } from '@ottla/metadata'
import { type Acl, ProtocolError } from '@ottla/protocol'
import { planAlterQuotas } from '../cluster/controller/quota-plans.ts'
import { groupAclRejection } from '../security/group-acls.ts'
import { type ComparedClusters, WAIT } from './compared-clusters.ts'
import { type AclScope, type AclTarget, aclsLeftBehind, aclsToCopy, aclText } from './copied-acls.ts'

type Clusters = Pick<ComparedClusters, 'source' | 'own' | 'bounds'>

const REJECTIONS_LISTED_MAX = 50

/** Returns the ACLs of a cluster, or null if it has no authorizer. */
async function aclsOf(client: Client, options: AdminOptions): Promise<Acl[] | null> {
  return await listAcls(client, {}, options).catch((error: unknown) => {
    if (hasError(error, 'SECURITY_DISABLED')) return null
    throw error
  })
}

export function aclTargetOf(image: MetadataImage): AclTarget {
  return { acceptsGroups: groupAclRejection(image) === null }
}

export async function copyAcls({ source, own, bounds }: Clusters, target: AclTarget): Promise<void> {
  const missing = aclsToCopy((await aclsOf(source, bounds)) ?? [], (await aclsOf(own, bounds)) ?? [], target)
  if (missing.length === 0) return
  const rejected = (await createAcls(own, missing, bounds)).find(({ error }) => error !== null)
  if (rejected !== undefined) throw rejected.error
}

export async function compareAcls(
  { source, own, bounds, differences }: ComparedClusters,
  target: AclTarget,
): Promise<void> {
  const theirs = (await aclsOf(source, bounds)) ?? []
  const ours = await aclsOf(own, bounds)
  const [status, remedy] =
    ours === null
      ? (['different', 'Set authorizer.class.name on the brokers of this cluster'] as const)
      : (['pending', WAIT] as const)
  for (const acl of aclsToCopy(theirs, ours ?? [], target)) {
    differences.add('acls', {
      status,
      reason: `A source cluster ACL is missing from this cluster: ${aclText(acl)}`,
      remedy,
    })
  }
  for (const acl of aclsToCopy(ours ?? [], theirs, target)) {
    const reason = `An ACL exists only in this cluster: ${aclText(acl)}`
    differences.add('acls', {
      status: 'note',
      reason,
      remedy: 'Delete the ACL in this cluster if it was deleted in the source',
    })
  }
}

/** Describes the source's ACLs that are missing in this cluster and that the link will not add. */
export async function uncopiedAcls({ source, own, bounds }: Clusters, scope: AclScope): Promise<string[]> {
  const [theirs, ours] = await Promise.all([aclsOf(source, bounds), aclsOf(own, bounds)])
  return aclsLeftBehind(theirs ?? [], ours ?? [], scope).map(aclText)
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

/**
 * Returns why this cluster would reject the quotas, or null. Earlier versions of Kafka accept more, such as a quota
 * of 0.
 */
function quotaRejection({ entity, values }: ClientQuotas, image: MetadataImage): string | null {
  const [plan] = planAlterQuotas(image, [
    {
      entity: Object.entries(entity).map(([type, name]) => ({ type, name })),
      changes: Array.from(values, ([name, value]) => ({ name, value })),
    },
  ])
  return plan instanceof ProtocolError ? plan.message : null
}

export async function compareQuotas(clusters: ComparedClusters, image: MetadataImage): Promise<void> {
  const paired = (await pairedQuotas(clusters)).map((quotas) => ({
    ...quotas,
    rejection: quotaRejection(quotas, image),
  }))
  const rejected = paired.filter(({ rejection }) => rejection !== null)
  if (rejected.length > 0) {
    const texts = rejected.slice(0, REJECTIONS_LISTED_MAX).map(({ text, values, rejection }) => {
      return `${text} has ${Array.from(values, (pair) => pair.join('=')).join(', ')} (${rejection})`
    })
    const more = rejected.length > texts.length ? ` (and ${rejected.length - texts.length} more)` : ''
    clusters.differences.add('quotas', {
      status: 'different',
      reason: `These quotas of the source cannot be copied: ${texts.join('; ')}${more}`,
      remedy:
        'Correct or remove them in the source (ottla quota). To block a client, use an ACL that denies it instead of a quota of 0',
    })
  }
  for (const { text, values, here } of paired.filter(({ rejection }) => rejection === null)) {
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
