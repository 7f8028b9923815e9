/**
 * Determines what the client may do, so that a tool need not offer what the brokers would refuse. Ottla's brokers
 * decide each check. Apache Kafka reports only the operations on a resource that the client may describe, so some
 * answers remain unknown there.
 */
import { getOrInsert } from '@ottla/base'
import type { Client } from '@ottla/client'
import { type AccessCheck, authorizedOperations, explainAccess } from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { RESPONSE_MS_MAX } from '../cluster/log-directories.ts'
import { CLUSTER } from './acls.ts'

type Operations = ReadonlySet<string> | null

const BOUND = { timeoutMs: RESPONSE_MS_MAX }
/** The operations that imply Describe. A client that may not describe a resource has none of them. */
const IMPLYING_DESCRIBE: readonly string[] = ['describe', 'read', 'write', 'delete', 'alter']

/**
 * Resolves with one answer for each check. Null means that the answer is unknown, for example because no broker has
 * responded.
 */
export async function checkPermissions(client: Client, checks: readonly AccessCheck[]): Promise<(boolean | null)[]> {
  if (checks.length === 0) return []
  try {
    const { decisions } = await explainAccess(client, { checks }, BOUND)
    return decisions.map(({ isAllowed }) => isAllowed)
  } catch (error) {
    if (!(error instanceof UnsupportedVersionError)) return checks.map(() => null)
  }
  const asked = new Map<string, Promise<Operations>>()
  const operationsOn = (resource: Omit<AccessCheck, 'operation'>): Promise<Operations> =>
    getOrInsert(asked, `${resource.resourceType}:${resource.resourceName}`, () =>
      authorizedOperations(client, resource, BOUND).catch(() => null),
    )
  return await Promise.all(
    checks.map(async (check) => {
      const [own, cluster] = await Promise.all([operationsOn(check), operationsOn(CLUSTER)])
      return inferred(check, { own, cluster })
    }),
  )
}

/** Derives an answer from the authorized operations of the resource and of the cluster. */
export function inferred(
  { resourceType, operation }: Pick<AccessCheck, 'resourceType' | 'operation'>,
  { own, cluster }: { readonly own: Operations; readonly cluster: Operations },
): boolean | null {
  const direct = answerOf(own, operation)
  if (resourceType !== 'topic' || direct === true) return direct
  if (operation === 'create') {
    const onCluster = answerOf(cluster, 'create')
    return onCluster === false ? direct : onCluster
  }
  // Delete on the cluster covers every topic, but is not reported. It comes with All, which also grants ClusterAction.
  if (operation === 'delete' && (cluster === null || cluster.has('clusterAction'))) return null
  return direct
}

function answerOf(operations: Operations, operation: string): boolean | null {
  if (operations === null) return null
  if (operations.size > 0) return operations.has(operation)
  return IMPLYING_DESCRIBE.includes(operation) ? false : null
}
