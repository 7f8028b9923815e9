import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACL_OPERATIONS, ACL_RESOURCE_TYPES, type ErrorName, errorCode, type RequestOf } from '@ottla/protocol'
import { ACCESS_CHECKS_MAX, ExplainAccess } from '@ottla/protocol/apis/10030-explain-access.ts'
import { fakeCluster } from '../testing/fake-broker.ts'
import { type AccessCheck, type AccessQuery, explainAccess } from './access.ts'

const READ: AccessCheck = { resourceType: 'topic', resourceName: 't', operation: 'read' }
const CALLER = { principal: 'User:ann', groups: ['staff'], host: '192.0.2.1' }

/**
 * The broker allows only the topic `t`, by a rule of the cluster. It gives an unknown resource type for other topics.
 */
async function fixture(error: ErrorName = 'NONE') {
  const { time, broker, open } = await fakeCluster()
  const requests: RequestOf<typeof ExplainAccess>[] = []
  broker.on(ExplainAccess, (request) => {
    requests.push(request)
    const decisions = request.checks.map(({ resourceName }) => {
      const isAllowed = resourceName === 't'
      const resourceType = isAllowed ? ACL_RESOURCE_TYPES.cluster : 99
      return { isAllowed, rule: 'some-rule', resourceType, superUser: null, acls: [] }
    })
    return { ...CALLER, errorCode: errorCode(error), errorMessage: null, decisions }
  })
  const client = await open()
  return { broker, requests, explain: (query: AccessQuery) => time.until(explainAccess(client, query)) }
}

test('each check gets its decision, and the caller is described as the broker knows it', async () => {
  const { requests, explain } = await fixture()
  const other = { ...READ, resourceName: 'u' }
  const common = { rule: 'some-rule', superUser: null, acls: [] }
  assert.deepEqual(await explain({ checks: [READ, other] }), {
    ...CALLER,
    decisions: [
      { ...READ, ...common, isAllowed: true, ruleResourceType: 'cluster' },
      { ...other, ...common, isAllowed: false, ruleResourceType: 'topic' },
    ],
  })
  await explain({ ...CALLER, checks: [READ] })
  const sent = { resourceType: ACL_RESOURCE_TYPES.topic, resourceName: 't', operation: ACL_OPERATIONS.read }
  assert.deepEqual(requests, [
    { principal: null, groups: [], host: null, checks: [sent, { ...sent, resourceName: 'u' }] },
    { ...CALLER, checks: [sent] },
  ])
})

test('many checks are divided into full requests, and their decisions stay in order', async () => {
  for (const [length, sizes] of [
    [0, [0]],
    [ACCESS_CHECKS_MAX, [ACCESS_CHECKS_MAX]],
    [2 * ACCESS_CHECKS_MAX + 1, [ACCESS_CHECKS_MAX, ACCESS_CHECKS_MAX, 1]],
  ] as const) {
    const { requests, explain } = await fixture()
    const names = Array.from({ length }, (_, index) => `t${index}`)
    const { decisions } = await explain({ checks: names.map((resourceName) => ({ ...READ, resourceName })) })
    assert.deepEqual(
      [decisions.map((one) => one.resourceName), requests.map((one) => one.checks.length)],
      [names, sizes],
    )
  }
})

test('a question is asked again after a lost connection', async () => {
  const { broker, explain } = await fixture()
  broker.on(ExplainAccess, () =>
    broker.count(ExplainAccess) === 1 ? 'hang-up' : { ...CALLER, errorCode: 0, errorMessage: null, decisions: [] },
  )
  assert.deepEqual(await explain({ checks: [] }), { ...CALLER, decisions: [] })
})

test('the broker’s error rejects the call, and names the principal', async () => {
  const { explain } = await fixture('CLUSTER_AUTHORIZATION_FAILED')
  const expected = { error: 'CLUSTER_AUTHORIZATION_FAILED', message: /access of User:bob/ }
  await assert.rejects(explain({ principal: 'User:bob', checks: [READ] }), expected)
})

test('a malformed query is rejected before it is sent', async () => {
  const { requests, explain } = await fixture()
  const checks = [{ resourceType: 'table' }, { operation: 'fly' }, { resourceName: 7 }].map((one) => ({
    ...READ,
    ...one,
  }))
  for (const query of [
    undefined,
    { checks: READ },
    { checks: [], groups: 'staff' },
    ...checks.map((one) => ({ checks: [one] })),
  ])
    await assert.rejects(explain(query as never), { name: 'TypeError', message: /explainAccess expects/ })
  assert.deepEqual(requests, [])
})
