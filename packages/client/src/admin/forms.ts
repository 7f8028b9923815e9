/**
 * Usage examples for JavaScript callers who pass the wrong arguments. Many users migrate from kafkajs, whose admin
 * methods take a single object.
 */
const FORMS = {
  createTopics: "createTopics([{ name: 'TOPIC', partitions: 3 }])",
  deleteTopics: "deleteTopics(['TOPIC'])",
  createPartitions: "createPartitions([{ name: 'TOPIC', total: 6 }])",
  describeTopics: "describeTopics(['TOPIC'])",
  deleteRecords: "deleteRecords([{ topic: 'TOPIC', partition: 0, beforeOffset: 100 }])",
  describeConfigs: "describeConfigs([{ type: 'topic', name: 'TOPIC' }])",
  incrementalAlterConfigs: 'incrementalAlterConfigs([{ resource, changes }])',
  createAcls: 'createAcls([ACL])',
  deleteAcls: 'deleteAcls([QUERY])',
  explainAccess: "explainAccess({ principal: 'User:NAME', groups: ['GROUP'], checks: [CHECK] })",
  alterQuotas: 'alterQuotas([CHANGE])',
  describeGroups: "describeGroups(['GROUP'])",
  deleteGroups: "deleteGroups(['GROUP'])",
  removeMembers: "removeMembers('GROUP', { members: [{ memberId: 'ID' }] })",
  alterGroupOffsets: "alterGroupOffsets('GROUP', { offsets: [{ topic: 'TOPIC', partition: 0, offset: 100 }] })",
  resetGroupOffsets: "resetGroupOffsets('GROUP', { topics: ['TOPIC'], to: 'beginning' })",
  deleteGroupOffsets: "deleteGroupOffsets('GROUP', { partitions: [{ topic: 'TOPIC', partition: 0 }] })",
  alterPartitionReassignments: "alterPartitionReassignments([{ topic: 'TOPIC', partition: 0, replicas: [1, 2] }])",
  describeTransactions: "describeTransactions(['TRANSACTIONAL-ID'])",
  describeProducers: "describeProducers([{ topic: 'TOPIC', partition: 0 }])",
  listOffsets: "listOffsets([{ topic: 'TOPIC', partition: 0, at: 'end' }])",
} as const

/** The operations whose lists hold names. The others take objects. */
const OF_NAMES = [
  'deleteTopics',
  'describeTopics',
  'describeGroups',
  'deleteGroups',
  'describeTransactions',
  'resetGroupOffsets',
]

/**
 * Throws TypeError with a usage example if the argument is not a list, or has names instead of objects or the reverse.
 */
export function checkList(of: keyof typeof FORMS, given: unknown): void {
  if (!Array.isArray(given)) throw new TypeError(`${of} expects an array: ${FORMS[of]}`)
  // It takes a list of each kind.
  if (of === 'explainAccess') return
  const type = OF_NAMES.includes(of) ? 'string' : 'object'
  if (given.some((item) => typeof item !== type || item === null))
    throw new TypeError(`${of} expects an array of ${type}s: ${FORMS[of]}`)
}
