import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AnyApi, RequestInputOf } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import { loadedApis } from '../testing/loaded-apis.ts'
import { minimalRequest } from '../testing/minimal-requests.ts'
import type { RawClient } from '../testing/raw-client.ts'

const AUTHORIZER = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'
const [ADMIN_HOST, CLIENT_HOST] = ['10.0.0.1', '10.0.0.2']
const [TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID, USER] = [2, 3, 4, 5, 7]
const [LITERAL, ALL, ALLOW] = [3, 2, 3]

/** Grants clients at this host all operations on the given resource types. */
async function allow(admin: RawClient, host: string, types: readonly number[]): Promise<void> {
  const entry = { resourcePatternType: LITERAL, principal: 'User:ANONYMOUS', host, operation: ALL }
  const creations = types.map((resourceType) => {
    const resourceName = resourceType === CLUSTER ? 'kafka-cluster' : '*'
    return { ...entry, permissionType: ALLOW, resourceType, resourceName }
  })
  const { results } = await admin.request(CreateAcls, 3, { creations })
  assert.ok(results.every(({ errorCode }) => errorCode === 0))
}

/** A broker with the topic `t`, the group `g` and the transactional id `x`. */
async function guarded(allowed: readonly number[]): Promise<BrokerFixture> {
  const settings = { 'authorizer.class.name': AUTHORIZER, 'allow.everyone.if.no.acl.found': 'true' }
  const fixture = await BrokerFixture.start({ settings })
  const admin = await fixture.connect({ host: ADMIN_HOST })
  await fixture.createTopic(admin, 't', { partitions: 2 })
  await admin.request(FindCoordinator, 4, { coordinatorKeys: ['g'] })
  const partitions = [{ partitionIndex: 0, committedOffset: 0, committedMetadata: null }]
  await admin.request(OffsetCommit, 8, { groupId: 'g', memberId: '', topics: [{ name: 't', partitions }] })
  await admin.request(InitProducerId, 4, { transactionalId: 'x', transactionTimeoutMs: 1000 })
  await allow(admin, ADMIN_HOST, [CLUSTER, TOPIC, GROUP, TRANSACTIONAL_ID, USER])
  await allow(admin, CLIENT_HOST, allowed)
  return fixture
}

/** Returns a copy of the value with the resource name replaced. */
function renamed<Value>(value: Value, from: string, to: string): Value {
  if (value === from) return to as Value
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  if (Array.isArray(value)) return value.map((item) => renamed(item, from, to)) as Value
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, renamed(item, from, to)])) as Value
}

function textOf(value: unknown): string {
  return JSON.stringify(value, (_, field) => (typeof field === 'bigint' ? `${field}` : field))
}

async function replyTo(fixture: BrokerFixture, api: AnyApi, version: number, request: RequestInputOf<AnyApi>) {
  using client = await fixture.connect({ host: CLIENT_HOST })
  client.send(api, version, request)
  // Advance the clock, because some error responses are delayed, for example after a failed authentication.
  await fixture.time.run(200)
  return client.ended ? null : await client.receive(api, version)
}

for (const [kind, name, allowed] of [
  ['topic', 't', [GROUP, TRANSACTIONAL_ID, USER]],
  ['group', 'g', [TOPIC, TRANSACTIONAL_ID, USER]],
  ['transactional id', 'x', [TOPIC, GROUP, USER]],
] as const) {
  test(`no API reveals to an unauthorized client whether a ${kind} exists`, async () => {
    await using fixture = await guarded(allowed)
    let compared = 0
    for (const { api, versions } of await loadedApis()) {
      for (const version of new Set(versions)) {
        const request = renamed(minimalRequest(api.key, version, { topics: true }), 'none', 't')
        // The fixture's group is a consumer group, and share groups use different requests.
        const there = kind === 'group' ? request : renamed(request, 'g', 'another')
        const missing = renamed(there, name, 'missing')
        if (textOf(missing) === textOf(there)) continue
        const replies = [await replyTo(fixture, api, version, there), await replyTo(fixture, api, version, missing)]
        assert.equal(textOf(renamed(replies[0], name, 'missing')), textOf(replies[1]), `${api.name} ${version}`)
        compared++
      }
    }
    assert.ok(compared > 5)
  })
}
