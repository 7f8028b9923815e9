/** The names that admin operations accept, for the warnings about other names. */
import { type Reporter, warnOfUnknown } from '../ignored-options.ts'

/**
 * The options of each operation, besides those of AdminOptions. A type check in wrong-use.test.ts compares them with
 * the signatures.
 */
export const OWN_OPTIONS = {
  alterGroupOffsets: ['offsets', 'share'],
  alterPartitionReassignments: ['allowReplicationFactorChange'],
  createPartitions: ['validateOnly'],
  createTopics: ['validateOnly'],
  deleteGroupOffsets: ['partitions'],
  describeCluster: ['includeFenced'],
  describeConfigs: ['names', 'explained', 'nodeId'],
  describeLogDirs: ['nodeIds', 'topics'],
  describeProducers: ['nodeId'],
  electLeaders: ['partitions'],
  incrementalAlterConfigs: ['validateOnly'],
  listGroups: ['states', 'types'],
  listPartitionReassignments: ['partitions'],
  listTransactions: ['states', 'producerIds', 'olderThanMs', 'idPattern'],
  removeMembers: ['members'],
  resetGroupOffsets: ['topics', 'to'],
  updateFeatures: ['validateOnly'],
} as const

const ACL_QUERY = ['resourceType', 'patternType', 'resourceName', 'principal', 'host', 'operation', 'permission']
const CREDENTIAL = ['user', 'password', 'mechanism', 'iterations']

/** The fields of the arguments that have optional fields, where a misnamed field would silently get its default. */
const ITEM_FIELDS = {
  createTopics: ['name', 'partitions', 'replicationFactor', 'assignments', 'configs'],
  deleteAcls: ACL_QUERY,
  deleteUserCredential: CREDENTIAL,
  describeConfigs: ['type', 'name'],
  explainAccess: ['checks', 'principal', 'groups', 'host'],
  listAcls: ACL_QUERY,
  listQuotas: ['user', 'client-id', 'ip'],
  setUserCredential: CREDENTIAL,
  updateFeatures: ['name', 'level', 'direction'],
}

export function warnOfCall(client: Reporter, operation: string, options: unknown): void {
  const own: Readonly<Record<string, readonly string[]>> = OWN_OPTIONS
  warnOfUnknown(client, operation, { options, known: namesOf([...(own[operation] ?? []), 'timeoutMs', 'signal']) })
}

export function warnOfItems(client: Reporter, operation: keyof typeof ITEM_FIELDS, items: unknown): void {
  if (!Array.isArray(items)) return
  const known = namesOf(ITEM_FIELDS[operation])
  for (const options of items) warnOfUnknown(client, `An item of ${operation}`, { options, known })
}

function namesOf(names: readonly string[]): Record<string, boolean> {
  return Object.fromEntries(names.map((name) => [name, true]))
}
