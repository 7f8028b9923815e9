/**
 * Copies and compares the ACLs and quotas of a link's source cluster. A copied ACL is removed with its original. Quotas
 * that are removed or changed in the source remain unchanged in this cluster.
 */

import { listed } from '@ottla/base'
import type { Client } from '@ottla/client'
import {
  type AdminOptions,
  alterQuotas,
  type ClientQuotas,
  createAcls,
  deleteAcls,
  describeCluster,
  hasError,
  incrementalAlterConfigs,
  listAcls,
  listQuotas,
} from '@ottla/client/admin'
import { GROUPS_CLAIM } from '@ottla/config'
import { dynamicConfig, type MetadataImage } from '@ottla/metadata'
import { type Acl, ProtocolError } from '@ottla/protocol'
import { planAlterQuotas } from '../cluster/controller/quota-plans.ts'
import { groupAclRejection } from '../security/group-acls.ts'
import { type ComparedClusters, WAIT } from './compared-clusters.ts'
import {
  type AclScope,
  type AclTarget,
  aclsLeftBehind,
  aclsToCopy,
  aclText,
  lostDenials,
  markOf,
  marksOfPromoted,
  obsoleteMarks,
  revokedAcls,
  type SourceAcls,
} from './copied-acls.ts'
import { aclMarksOf, OWN_GROUPS } from './link-settings.ts'

type Clusters = Pick<ComparedClusters, 'source' | 'own' | 'bounds'>

interface Link {
  readonly link: string
  readonly image: () => MetadataImage
}

const REJECTIONS_LISTED_MAX = 50
/** The controller compares each item of a change with the whole list, on its event loop. */
const MARKS_PER_CHANGE_MAX = 200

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

function marksOf({ link, image }: Link): string[] {
  return aclMarksOf(dynamicConfig(image(), 'link', link).values)
}

/** Returns null if the source has no authorizer. It may still store ACLs, so that does not mean that it has none. */
async function sourceAcls({ source, bounds }: Clusters): Promise<SourceAcls | null> {
  const theirs = await aclsOf(source, bounds)
  return theirs && { theirs, sourceId: (await describeCluster(source, bounds)).clusterId }
}

async function changeMarks(
  { own, bounds }: Clusters,
  { link, operation, marks }: { link: string; operation: 'append' | 'subtract'; marks: readonly string[] },
): Promise<void> {
  for (let at = 0; at < marks.length; at += MARKS_PER_CHANGE_MAX) {
    const changes = [{ name: OWN_GROUPS, operation, value: marks.slice(at, at + MARKS_PER_CHANGE_MAX).join() }]
    const [outcome] = await incrementalAlterConfigs(own, [{ resource: { type: 'link', name: link }, changes }], bounds)
    if (outcome!.error !== null) throw outcome!.error
  }
}

/** Copies the source's new ACLs, and removes the copies of those that it has removed. */
export async function syncAcls(clusters: Clusters, of: Link): Promise<void> {
  const { own, bounds } = clusters
  const inSource = await sourceAcls(clusters)
  if (inSource === null) return
  const ours = (await aclsOf(own, bounds)) ?? []
  const missing = aclsToCopy(inSource.theirs, ours, aclTargetOf(of.image()))
  const added = missing.map((acl) => markOf(acl, inSource.sourceId))
  await changeMarks(clusters, { link: of.link, operation: 'append', marks: added })
  // Additions come first, so that a replaced ACL leaves no gap. One that is rejected must not hold up a revocation.
  const outcomes = missing.length === 0 ? [] : await createAcls(own, missing, bounds)
  const marks = marksOf(of)
  const revoked = revokedAcls({ ours, marks }, inSource)
  if (revoked.length > 0) await deleteAcls(own, revoked, bounds)
  await changeMarks(clusters, { link: of.link, operation: 'subtract', marks: obsoleteMarks(marks, inSource) })
  const rejected = outcomes.find(({ error }) => error !== null)
  if (rejected !== undefined) throw rejected.error
}

/** Makes the ACLs of topics that are being promoted this cluster's own. It does not contact the source. */
export async function keepAcls(clusters: Clusters, of: Link, topics: readonly string[]): Promise<void> {
  const { acls, topicsByName } = of.image()
  const marks = marksOf(of)
  const hasOtherMirrors = topicsByName
    .values()
    .some(({ name, configs }) => configs.get('mirror.link') === of.link && !topics.includes(name))
  const kept =
    hasOtherMirrors && marks.length > 0 ? marksOfPromoted({ ours: [...acls.values()], marks }, topics) : marks
  await changeMarks(clusters, { link: of.link, operation: 'subtract', marks: kept })
}

export async function compareAcls(clusters: ComparedClusters, of: Link): Promise<void> {
  const { own, bounds, differences } = clusters
  const inSource = await sourceAcls(clusters)
  const theirs = inSource?.theirs ?? []
  const ours = await aclsOf(own, bounds)
  const target = aclTargetOf(of.image())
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
  for (const acl of lostDenials(theirs, target)) {
    differences.add('acls', {
      status: 'different',
      reason: `This cluster has no user groups, so it would allow what the source denies: ${aclText(acl)}`,
      remedy: `Set ${GROUPS_CLAIM} on the brokers of this cluster, or remove the ACL in the source`,
    })
  }
  const revoked = inSource === null ? [] : revokedAcls({ ours: ours ?? [], marks: marksOf(of) }, inSource)
  for (const acl of revoked)
    differences.add('acls', {
      status: 'pending',
      reason: `The source has removed an ACL: ${aclText(acl)}`,
      remedy: WAIT,
    })
  for (const acl of aclsToCopy(ours ?? [], [...theirs, ...revoked], target)) {
    const reason = `An ACL exists only in this cluster: ${aclText(acl)}`
    differences.add('acls', {
      status: 'note',
      reason,
      remedy: 'The link leaves it as it is. Delete it if the applications do not need it',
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
    const texts = rejected.map(({ text, values, rejection }) => {
      return `${text} has ${Array.from(values, (pair) => pair.join('=')).join(', ')} (${rejection})`
    })
    clusters.differences.add('quotas', {
      status: 'different',
      reason: `These quotas of the source cannot be copied: ${listed(texts, { max: REJECTIONS_LISTED_MAX, separator: '; ' })}`,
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
