/**
 * Asks which operations this client may perform on a resource (KIP-430). Unlike `explainAccess`, it works on Apache
 * Kafka too.
 */

import { ACL_OPERATIONS, type Acl, errorName, ProtocolError } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import type { Client } from '../client.ts'
import { Coordinator } from '../coordinator.ts'
import { type AdminOptions, adminRequest, groupBounds } from './call.ts'

type Resource = Pick<Acl, 'resourceType' | 'resourceName'>

/** The first versions with authorized operations. */
const METADATA_VERSION_MIN = 8
const GROUPS_VERSION_MIN = 3
/** Later versions return an error instead of the operations for a group that is not a classic group. */
const GROUPS_VERSION_MAX = 5
const NOT_REPORTED = -1

/**
 * Resolves with the permitted operations, or with null if the brokers do not report them. The set is empty if the
 * client may not describe the resource, because the brokers then conceal its other permissions.
 */
export async function authorizedOperations(
  client: Client,
  resource: Resource,
  options: AdminOptions = {},
): Promise<ReadonlySet<Acl['operation']> | null> {
  const bits = await bitsOf(client, resource, options).catch((error: unknown) => {
    if (error instanceof ProtocolError && error.error.endsWith('_AUTHORIZATION_FAILED')) return 0
    throw error
  })
  if (bits < 0) return null
  const operations = Object.keys(ACL_OPERATIONS) as Acl['operation'][]
  return new Set(operations.filter((operation) => (bits & (1 << ACL_OPERATIONS[operation])) !== 0))
}

async function bitsOf(client: Client, { resourceType, resourceName }: Resource, options: AdminOptions) {
  if (resourceType === 'cluster') {
    const request = { includeClusterAuthorizedOperations: true, includeFencedBrokers: false }
    const response = await adminRequest(client, { api: DescribeCluster, request, reads: true }, options)
    return reported(response.errorCode, response.clusterAuthorizedOperations)
  }
  if (resourceType === 'topic') {
    const topics = [{ name: resourceName }]
    const request = { topics, allowAutoTopicCreation: false, includeTopicAuthorizedOperations: true }
    const call = { api: Metadata, request, reads: true, versionMin: METADATA_VERSION_MIN }
    const [topic] = (await adminRequest(client, call, options)).topics
    return topic === undefined ? NOT_REPORTED : reported(topic.errorCode, topic.topicAuthorizedOperations)
  }
  if (resourceType !== 'group') return NOT_REPORTED
  const response = await new Coordinator(client, resourceName).request({
    api: DescribeGroups,
    request: { groups: [resourceName], includeAuthorizedOperations: true },
    codes: ({ groups }) => groups.map(({ errorCode }) => errorCode),
    versionMin: GROUPS_VERSION_MIN,
    versionMax: GROUPS_VERSION_MAX,
    ...groupBounds(options),
  })
  const [group] = response.groups
  return group === undefined ? NOT_REPORTED : reported(group.errorCode, group.authorizedOperations)
}

function reported(errorCode: number, bits: number): number {
  return errorName(errorCode).endsWith('_AUTHORIZATION_FAILED') ? 0 : bits
}
