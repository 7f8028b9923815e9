import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName, type RequestInputOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { DescribeAcls } from '@ottla/protocol/apis/29-describe-acls.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { BrokerFixture, batchOf, fetchOne, fetchRequest, produceError } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const FILTER = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
}
const ACL = {
  resourceType: 2,
  resourceName: 'a',
  resourcePatternType: 3,
  principal: 'User:a',
  host: '*',
  operation: 3,
  permissionType: 3,
}

test('without an authorizer, every ACL request returns SECURITY_DISABLED', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  for (let version = 1; version <= 3; version++) {
    const shown = await client.request(DescribeAcls, version, FILTER)
    const { results } = await client.request(CreateAcls, version, { creations: [ACL, ACL] })
    const { filterResults } = await client.request(DeleteAcls, version, { filters: [FILTER, FILTER] })
    for (const entries of [[shown], results, filterResults]) {
      assert.ok(entries.every(({ errorCode }) => errorName(errorCode) === 'SECURITY_DISABLED'))
      assert.match(entries[0]!.errorMessage ?? '', /No authorizer is configured/)
    }
    assert.deepEqual([shown.resources, results.length, filterResults.length], [[], 2, 2])
  }
})

type Creation = Partial<RequestInputOf<typeof CreateAcls>['creations'][number]>

const AUTHORIZER = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'
const [CLUSTER, LITERAL, PREFIXED, MATCH, ALL, ANYBODY] = [4, 3, 4, 2, 2, 'User:ANONYMOUS']
const [READ, WRITE, DENY] = [3, 4, 2]
const ADMIN_HOST = '10.0.0.1'

/**
 * A broker on which clients at ADMIN_HOST have all permissions, and other clients have only the permissions that a test
 * grants.
 */
async function guarded(): Promise<{ fixture: BrokerFixture; admin: RawClient; client: RawClient } & AsyncDisposable> {
  const settings = { 'authorizer.class.name': AUTHORIZER, 'allow.everyone.if.no.acl.found': 'true' }
  const fixture = await BrokerFixture.start({ settings })
  const admin = await fixture.connect({ host: ADMIN_HOST })
  const client = await fixture.connect()
  await fixture.createTopic(admin, 't')
  const everything = { principal: ANYBODY, host: ADMIN_HOST, operation: ALL }
  const errors = await create(admin, [
    { ...everything, resourceType: CLUSTER, resourceName: 'kafka-cluster' },
    { ...everything, resourceName: '*' },
  ])
  assert.deepEqual(errors, ['NONE', 'NONE'])
  return { fixture, admin, client, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

async function create(client: RawClient, acls: readonly Creation[]): Promise<string[]> {
  const { results } = await client.request(CreateAcls, 3, { creations: acls.map((acl) => ({ ...ACL, ...acl })) })
  return results.map(({ errorCode }) => errorName(errorCode))
}

async function shown(client: RawClient, filter: Partial<RequestInputOf<typeof DescribeAcls>> = {}) {
  const { errorCode, resources } = await client.request(DescribeAcls, 3, { ...FILTER, ...filter })
  assert.equal(errorName(errorCode), 'NONE')
  return resources.map(({ resourceName, acls }) => `${resourceName} ${acls.map(({ operation }) => operation)}`).sort()
}

test('an ACL takes effect as soon as CreateAcls responds, and persists across a restart until it is deleted', async () => {
  await using one = await guarded()
  const { admin, client, fixture } = one
  assert.equal(await produceError(client, batchOf()), 'TOPIC_AUTHORIZATION_FAILED')
  const writing = { resourceName: 't', principal: ANYBODY, operation: WRITE }
  assert.deepEqual(await create(admin, [writing, writing]), ['NONE', 'NONE'])
  assert.equal(await produceError(client, batchOf()), 'NONE')
  assert.deepEqual(await create(client, [writing]), ['CLUSTER_AUTHORIZATION_FAILED'])
  await using again = await fixture.restart()
  const later = await again.connect({ host: ADMIN_HOST })
  assert.equal(await produceError(await again.connect(), batchOf()), 'NONE')
  const { filterResults } = await later.request(DeleteAcls, 3, {
    filters: [
      { ...FILTER, resourceNameFilter: 't' },
      { ...FILTER, operation: WRITE },
      { ...FILTER, operation: 99 },
    ],
  })
  assert.deepEqual(
    filterResults.map(({ errorCode, matchingAcls }) => [errorName(errorCode), matchingAcls.length]),
    [
      ['NONE', 1],
      ['NONE', 1],
      ['INVALID_REQUEST', 0],
    ],
  )
  assert.equal(await produceError(await again.connect(), batchOf()), 'TOPIC_AUTHORIZATION_FAILED')
})

test('a fetch authorization failure is logged with its topic, although other fetch errors are not logged', async () => {
  await using one = await guarded()
  const before = one.fixture.logger.lines.length
  await fetchOne(one.admin, { topic: 'none' })
  await fetchOne(one.client)
  const logged = one.fixture.logger.lines.slice(before).map(({ message }) => message)
  assert.deepEqual(logged, ['Rejected Fetch for "t-0": TOPIC_AUTHORIZATION_FAILED'])
})

test('filters match ACLs as in Kafka', async () => {
  await using one = await guarded()
  const { admin } = one
  await create(admin, [
    { resourceName: 'orders' },
    { resourceName: 'ord', resourcePatternType: PREFIXED },
    { resourceName: 'orders', resourcePatternType: PREFIXED, operation: WRITE },
  ])
  const named = { resourceTypeFilter: 2, resourceNameFilter: 'orders' }
  assert.deepEqual(await shown(admin, { ...named, patternTypeFilter: MATCH }), ['* 2', 'ord 3', 'orders 3', 'orders 4'])
  assert.deepEqual(await shown(admin, named), ['orders 3', 'orders 4'])
  assert.deepEqual(await shown(admin, { ...named, patternTypeFilter: LITERAL }), ['orders 3'])
  assert.deepEqual(await shown(admin, { ...named, operation: ALL }), [])
  assert.deepEqual(await shown(admin, { ...named, operation: 99 }), [])
})

test('invalid ACLs are rejected individually, and an ACL field with the value UNKNOWN closes the connection', async () => {
  await using one = await guarded()
  const wrong = [
    { resourceType: CLUSTER, resourceName: 'mine' },
    { resourceName: '' },
    { principal: 'alice' },
    { principal: 'Group:admins' },
    { principal: 'user:alice' },
    { principal: 'User:' },
    { host: '' },
    { host: 'localhost' },
    { host: '10.0.0.1/33' },
    { host: '10.0.0.*' },
    { host: '10.0.0.1-10.0.0.9' },
    { host: '10.0.0.1,10.0.0.2' },
    { operation: 1 },
    { operation: 99 },
    { resourceType: 1 },
    { resourcePatternType: MATCH },
    { permissionType: 1 },
  ]
  const errors = await create(one.admin, [...wrong, {}])
  assert.deepEqual(errors, [...wrong.map(() => 'INVALID_REQUEST'), 'NONE'])
  await assert.rejects(create(one.admin, [{ operation: 0 }]), /closed the connection/)
})

test('a waiting fetch fails immediately when its read permission is revoked', async () => {
  await using one = await guarded()
  const { admin, client } = one
  await create(admin, [{ resourceName: 't', principal: ANYBODY, operation: READ }])
  assert.equal(errorName((await fetchOne(client)).errorCode), 'NONE')
  const waiting = client.request(Fetch, 12, fetchRequest({ maxWaitMs: 100_000 }))
  await create(admin, [{ resourceName: 't', principal: ANYBODY, operation: READ, permissionType: DENY }])
  const [topic] = (await waiting).responses
  assert.equal(errorName(topic!.partitions[0]!.errorCode), 'TOPIC_AUTHORIZATION_FAILED')
  assert.ok(one.fixture.time.monotonicMs() < 100_000)
})
