import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACL_OPERATIONS, type Acl, type ErrorName, errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { fakeCluster, metadataResponse } from '../testing/fake-broker.ts'
import { authorizedOperations } from './authorized-operations.ts'

const OMITTED = -(2 ** 31)
const READ_AND_DESCRIBE = (1 << ACL_OPERATIONS.read) | (1 << ACL_OPERATIONS.describe)

interface Answer {
  readonly bits?: number
  readonly error?: ErrorName
  /** The error of the search for a group's coordinator. */
  readonly lookup?: ErrorName
  /** Whether the response lacks the topic or the group. */
  readonly isEmpty?: boolean
  readonly losesFirst?: boolean
}

/** Like Kafka, the broker reports operations only on request. It answers only the request for this type of resource. */
async function operationsOf(resourceType: Acl['resourceType'], answer: Answer = {}) {
  const { bits = READ_AND_DESCRIBE, error = 'NONE', lookup = 'NONE', isEmpty = false } = answer
  const { time, broker, open } = await fakeCluster()
  let losesNext = answer.losesFirst === true
  const respond = <Response>(response: Response) => {
    const isLost = losesNext
    losesNext = false
    return isLost ? ('hang-up' as const) : response
  }
  const bitsIf = (isAsked: boolean, type: string): number => (isAsked && type === resourceType ? bits : OMITTED)
  broker.on(FindCoordinator, () => ({
    coordinators: [{ key: 't', nodeId: 1, host: 'broker', port: 9092, errorCode: errorCode(lookup) }],
  }))
  broker.on(DescribeCluster, ({ includeClusterAuthorizedOperations }) =>
    respond({
      errorCode: errorCode(error),
      errorMessage: null,
      clusterId: 'c',
      controllerId: 1,
      brokers: [],
      clusterAuthorizedOperations: bitsIf(includeClusterAuthorizedOperations, 'cluster'),
    }),
  )
  broker.on(DescribeGroups, ({ groups, includeAuthorizedOperations }, version) => {
    const row = { groupState: 'Dead', protocolType: '', protocolData: '', members: [], errorMessage: null }
    const authorizedOperations = bitsIf(includeAuthorizedOperations, 'group')
    const code = errorCode(version > 5 ? 'GROUP_ID_NOT_FOUND' : error)
    const rows = groups.map((groupId) => ({ ...row, groupId, errorCode: code, authorizedOperations }))
    return respond({ groups: isEmpty ? [] : rows })
  })
  const client = await open()
  const created: string[] = []
  broker.on(Metadata, ({ topics, allowAutoTopicCreation, includeTopicAuthorizedOperations }) => {
    const names = topics?.map(({ name }) => name!) ?? []
    if (allowAutoTopicCreation) created.push(...names)
    const response = metadataResponse({ names: isEmpty ? [] : names, partitions: 1, error })
    const topicAuthorizedOperations = bitsIf(includeTopicAuthorizedOperations, 'topic')
    return respond({ ...response, topics: response.topics.map((topic) => ({ ...topic, topicAuthorizedOperations })) })
  })
  const operations = await time.until(authorizedOperations(client, { resourceType, resourceName: 't' }))
  assert.deepEqual(created, [])
  return operations && [...operations].sort()
}

for (const [type, denial] of [
  ['cluster', 'CLUSTER_AUTHORIZATION_FAILED'],
  ['topic', 'TOPIC_AUTHORIZATION_FAILED'],
  ['group', 'GROUP_AUTHORIZATION_FAILED'],
] as const) {
  test(`a ${type} has the reported operations, none if it is concealed, and null if they are omitted`, async () => {
    assert.deepEqual(await operationsOf(type), ['describe', 'read'])
    assert.deepEqual(await operationsOf(type, { losesFirst: true }), ['describe', 'read'])
    assert.deepEqual(await operationsOf(type, { bits: 0 }), [])
    assert.deepEqual(await operationsOf(type, { bits: OMITTED, error: denial }), [])
    assert.equal(await operationsOf(type, { bits: OMITTED }), null)
  })
}

test('the operations are unknown for other types of resources, and if the response lacks the resource', async () => {
  assert.equal(await operationsOf('transactionalId'), null)
  for (const type of ['topic', 'group'] as const) assert.equal(await operationsOf(type, { isEmpty: true }), null)
})

test('a group whose coordinator is concealed has no operations, but other errors reject', async () => {
  assert.deepEqual(await operationsOf('group', { lookup: 'GROUP_AUTHORIZATION_FAILED' }), [])
  await assert.rejects(operationsOf('group', { lookup: 'INVALID_REQUEST' }), { error: 'INVALID_REQUEST' })
})
