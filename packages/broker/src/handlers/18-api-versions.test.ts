import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SUPPORTED_FEATURES } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { everyApi } from '@ottla/protocol/testing/every-api.ts'
import { BrokerFixture, type Settings } from '../testing/broker-fixture.ts'

const HELLO = { clientSoftwareName: 'test', clientSoftwareVersion: '1.0' }

async function open(settings: Settings = {}) {
  const fixture = await BrokerFixture.start({ settings })
  return { fixture, client: await fixture.connect(), [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

test('every version lists the same APIs, and advertises Produce from version 0 for compatibility with old librdkafka', async () => {
  await using opened = await open()
  for (let version = 0; version <= 5; version++) {
    const reply = await opened.client.request(ApiVersions, version, version >= 3 ? HELLO : {})
    assert.equal(reply.errorCode, 0)
    const advertised = new Map(
      reply.apiKeys.map(({ apiKey, minVersion, maxVersion }) => [apiKey, [minVersion, maxVersion]]),
    )
    assert.deepEqual(advertised.get(0), [0, 13])
    assert.deepEqual(advertised.get(1), [4, 18])
    assert.deepEqual(advertised.get(18), [0, 5])
    for (const removed of [4, 5, 6, 7]) assert.equal(advertised.has(removed), false)
  }
})

test('an unstable API version is advertised and served only if unstable versions are enabled', async () => {
  const unstable = [...everyApi.values()].filter((api) => api.unstableLast).map((api) => api.key)
  const versionsWith = async (settings: Settings) => {
    await using opened = await open(settings)
    const { apiKeys } = await opened.client.request(ApiVersions, 4, HELLO)
    return new Map(apiKeys.map(({ apiKey, maxVersion }) => [apiKey, maxVersion]))
  }
  const [stable, all] = [await versionsWith({}), await versionsWith({ 'unstable.api.versions.enable': 'true' })]
  for (const [key, maxVersion] of all) {
    assert.equal(stable.get(key), unstable.includes(key) ? maxVersion - 1 : maxVersion, `API ${key}`)
  }
  assert.ok([...all.keys()].some((key) => unstable.includes(key)))
})

test('rejects an invalid client software name or version with INVALID_REQUEST', async () => {
  await using opened = await open()
  const good = ['a', 'a-b.c', '9', 'librdkafka', 'apache-kafka-java']
  const bad = ['', '-a', 'a-', '.a', 'a b', 'a_b', 'ä', 'a/b']
  for (const name of [...good, ...bad]) {
    const expected = good.includes(name) ? 'NONE' : 'INVALID_REQUEST'
    const asName = await opened.client.request(ApiVersions, 3, { ...HELLO, clientSoftwareName: name })
    const asVersion = await opened.client.request(ApiVersions, 4, { ...HELLO, clientSoftwareVersion: name })
    assert.deepEqual(
      [asName, asVersion].map(({ errorCode }) => errorName(errorCode)),
      [expected, expected],
      `"${name}"`,
    )
    if (expected !== 'NONE') assert.deepEqual(asName.apiKeys, [])
  }
})

test('lists supported and finalized features, and includes features with a minimum level of 0 only from version 4', async () => {
  await using opened = await open()
  for (let version = 0; version <= 5; version++) {
    const reply = await opened.client.request(ApiVersions, version, version >= 3 ? HELLO : {})
    const expected = SUPPORTED_FEATURES.filter(({ minVersion }) => version >= 4 || (version === 3 && minVersion > 0))
    assert.deepEqual(
      reply.supportedFeatures.map(({ name, minVersion, maxVersion }) => [name, minVersion, maxVersion]),
      expected.map(({ name, minVersion, maxVersion }) => [name, minVersion, maxVersion]),
    )
    assert.ok(reply.finalizedFeatures.every(({ maxVersionLevel }) => maxVersionLevel > 0))
    assert.equal(
      reply.finalizedFeatures.some(({ name }) => name === 'metadata.version'),
      version >= 3,
    )
    assert.equal(reply.zkMigrationReady, false)
  }
})

test('returns REBOOTSTRAP_REQUIRED if the client expects a different broker id or cluster id', async () => {
  await using opened = await open()
  const { clusterId, brokers } = await opened.client.request(DescribeCluster, 0, {
    includeClusterAuthorizedOperations: false,
  })
  const nodeId = brokers[0]!.brokerId
  const resultFor = async (expected: { clusterId?: string | null; nodeId?: number }) => {
    const { errorCode, apiKeys } = await opened.client.request(ApiVersions, 5, { ...HELLO, ...expected })
    assert.equal(apiKeys.length > 0, errorCode === 0)
    return errorName(errorCode)
  }
  assert.equal(await resultFor({ clusterId, nodeId }), 'NONE')
  assert.equal(await resultFor({ clusterId, nodeId: nodeId + 1 }), 'REBOOTSTRAP_REQUIRED')
  assert.equal(await resultFor({ clusterId: 'another', nodeId }), 'REBOOTSTRAP_REQUIRED')
  assert.equal(await resultFor({ clusterId }), 'INVALID_REQUEST')
  assert.equal(await resultFor({ nodeId }), 'INVALID_REQUEST')
})

test('an unsupported newer request version returns the supported versions, and keeps the connection open for a retry', async () => {
  await using opened = await open()
  const request = Buffer.from('0000000c0012006300000007ffff0000', 'hex')
  opened.client.write(request)
  const reply = await opened.client.receive(ApiVersions, 0)
  assert.equal(errorName(reply!.errorCode), 'UNSUPPORTED_VERSION')
  assert.deepEqual(reply!.apiKeys, [{ apiKey: 18, minVersion: 0, maxVersion: 5 }])
  assert.equal((await opened.client.request(ApiVersions, 4, HELLO)).errorCode, 0)
})
