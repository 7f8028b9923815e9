import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { createMissing } from './missing-topics.ts'
import { fakeCluster, metadataResponse, settled } from './testing/fake-broker.ts'

async function fixture() {
  const { time, broker, open } = await fakeCluster()
  const client = await open()
  const errors = new Map<string, 'NONE' | 'TOPIC_AUTHORIZATION_FAILED'>()
  const requests: string[] = []
  broker.on(Metadata, ({ topics }) => {
    const names = topics!.map(({ name }) => name!)
    requests.push(names.join())
    const rows = names.map((name) => {
      const error = errors.get(name) ?? 'UNKNOWN_TOPIC_OR_PARTITION'
      return { ...metadataResponse({ names: ['t'], partitions: error === 'NONE' ? 1 : 0, error }).topics![0]!, name }
    })
    return { ...metadataResponse({ names: [], partitions: 1 }), topics: rows }
  })
  return { time, client, errors, requests }
}

test('all waiting consumers share one request a second, until their topics exist or they stop waiting', async () => {
  const { time, client, errors, requests } = await fixture()
  let foundCount = 0
  for (let i = 0; i < 100; i++) client.missingTopics.watch(['a'], () => foundCount++)
  const other = client.missingTopics.watch(['b', 'denied'], () => assert.fail('Neither topic exists'))
  errors.set('denied', 'TOPIC_AUTHORIZATION_FAILED')
  await time.run(2_500)
  errors.set('a', 'NONE')
  await time.run(2_000)
  other[Symbol.dispose]()
  await time.run(60_000)
  assert.deepEqual([foundCount, requests], [100, ['a,b,denied', 'a,b', 'a,b', 'b']])
})

test('a topic that the client finds by other means is noticed without a poll', async () => {
  const { time, client, errors, requests } = await fixture()
  let isFound = false
  client.missingTopics.watch(['a'], () => (isFound = true))
  errors.set('a', 'NONE')
  await settled(time, client.metadata.find('a', { timeoutMs: 0, autoCreate: true }), 100)
  assert.equal(isFound, true)
  await time.run(60_000)
  assert.deepEqual(requests, ['a'])
})

test('creating topics tolerates a broker that creates none, but not a missing ACL', async () => {
  const { time, client, errors } = await fixture()
  await settled(time, createMissing(client.metadata, ['a'], {}))
  errors.set('denied', 'TOPIC_AUTHORIZATION_FAILED')
  await assert.rejects(settled(time, createMissing(client.metadata, ['a', 'denied'], {})), /"denied": TOPIC_AUTH/)
})
