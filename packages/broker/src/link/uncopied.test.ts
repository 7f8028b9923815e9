/** Tests what a comparison says about the things that a link does not copy, before and after the link exists. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type Acl,
  alterQuotas,
  createAcls,
  createTopics,
  incrementalAlterConfigs,
  listConfigResources,
  listTopics,
  setUserCredential,
  type VerifyOptions,
  verifyLink,
} from '@ottla/client/admin'
import { isCaughtUp, LinkedClusters, SECURED_CREDENTIALS } from '../testing/linked-clusters.ts'

const PROPOSED = { 'bootstrap.servers': 'source:9092', topics: 'orders' }
const ALLOWED = { patternType: 'literal', host: '*', permission: 'allow' } as const
const CLUSTER = { resourceType: 'cluster', resourceName: 'kafka-cluster' } as const
const ALL_GROUPS = { resourceType: 'group', resourceName: '*' } as const

async function reasons(clusters: LinkedClusters, options: VerifyOptions = {}): Promise<Record<string, string>> {
  const { differences } = await clusters.until(verifyLink(clusters.here, 'old', options))
  return Object.fromEntries(differences.map(({ name, status, reason }) => [`${name} ${status}`, reason]))
}

async function grant(clusters: LinkedClusters, ...acls: Pick<Acl, 'resourceType' | 'resourceName' | 'operation'>[]) {
  const ofLink = acls.map((acl) => ({ ...ALLOWED, principal: 'User:link', ...acl }))
  await clusters.until(createAcls(clusters.there, ofLink))
}

test('users, cluster ACLs, quotas and group settings are reported until this cluster has them', async () => {
  await using clusters = await LinkedClusters.startSecured()
  const { there, here } = clusters
  await grant(
    clusters,
    ...(['read', 'describeConfigs'] as const).map(
      (operation) => ({ resourceType: 'topic', resourceName: '*', operation }) as const,
    ),
    ...(['describe', 'describeConfigs'] as const).map((operation) => ({ ...CLUSTER, operation })),
    { ...ALL_GROUPS, operation: 'describe' },
  )
  const configure = async (client: typeof here) => {
    await setUserCredential(client, { user: 'shop', password: 'secret', mechanism: 'SCRAM-SHA-512' })
    await createAcls(client, [{ ...ALLOWED, ...CLUSTER, principal: 'User:shop', operation: 'create' }])
    await alterQuotas(client, [{ entity: { user: 'shop' }, values: { producer_byte_rate: 1e6 } }])
    const changes = [{ name: 'consumer.session.timeout.ms', operation: 'set', value: '55000' } as const]
    await incrementalAlterConfigs(client, [{ resource: { type: 'group', name: 'billing' }, changes }])
  }
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  await clusters.until(configure(there))
  await clusters.until(setUserCredential(here, { user: 'shop', password: 'secret', mechanism: 'SCRAM-SHA-256' }))
  const proposed = { ...PROPOSED, ...SECURED_CREDENTIALS, acls: 'true' }
  assert.match((await reasons(clusters, { proposed }))['group-settings note']!, /may not read those of: billing$/)
  await grant(clusters, { ...ALL_GROUPS, operation: 'describeConfigs' })
  const before = await reasons(clusters, { proposed })
  await clusters.link('orders', proposed)
  await clusters.reach(isCaughtUp(0))
  await clusters.time.run(1000)
  for (const found of [before, await reasons(clusters)]) {
    assert.match(found['users note']!, /: shop \(SCRAM-SHA-512\)$/)
    assert.match(found['other-acls note']!, /User:shop/)
    assert.doesNotMatch(found['other-acls note']!, /User:link/)
    assert.match(found['other-quotas note']!, /shop/)
    assert.match(found['group-settings:billing note']!, /timeout\.ms is 55000 in the source and 45000 in this cluster/)
  }
  await clusters.until(configure(here))
  assert.deepEqual(await reasons(clusters), {})
})

test('an inherited topic setting is either copied or reported', async () => {
  const source = { 'compression.type': 'gzip', 'log.segment.bytes': '2000000' }
  await using clusters = await LinkedClusters.start(source, {
    'compression.type': 'producer',
    'log.segment.bytes': '3000000',
  })
  await clusters.until(createTopics(clusters.there, [{ name: 'orders' }]))
  const expected = /cluster: segment\.bytes is 2000000 in the source and 3000000 in this cluster$/
  assert.match((await reasons(clusters, { proposed: PROPOSED }))['defaults note']!, expected)
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(0))
  assert.match((await reasons(clusters))['defaults note']!, expected)
})

test('checking a proposed link stores nothing, and finds an unreachable source and invalid settings', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, here } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  assert.deepEqual(Object.keys(await reasons(clusters, { proposed: PROPOSED })), ['topic:orders pending'])
  const unreachable = { ...PROPOSED, 'bootstrap.servers': 'nowhere:9092' }
  assert.deepEqual(Object.keys(await reasons(clusters, { proposed: unreachable })), ['source unknown'])
  await assert.rejects(reasons(clusters, { proposed: { ...PROPOSED, other: 'x' } }), { error: 'INVALID_CONFIG' })
  assert.deepEqual(await clusters.until(listTopics(here)), [])
  assert.deepEqual(await clusters.until(listConfigResources(here, 'link')), [])
})

test('checking a proposed link needs the permission to create it', async () => {
  await using clusters = await LinkedClusters.startSecured()
  await grant(clusters, { ...CLUSTER, operation: 'describe' }, { ...CLUSTER, operation: 'describeConfigs' })
  const reader = await clusters.client('source', { mechanism: 'plain', username: 'link', password: 'secret' })
  const check = () =>
    clusters.until(verifyLink(reader, 'back', { proposed: { ...PROPOSED, 'bootstrap.servers': 'own:9092' } }))
  await assert.rejects(check(), { error: 'CLUSTER_AUTHORIZATION_FAILED' })
  await grant(clusters, { ...CLUSTER, operation: 'alterConfigs' })
  await check()
  await clusters.until(reader[Symbol.asyncDispose]())
})
