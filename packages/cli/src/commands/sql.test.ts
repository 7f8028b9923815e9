import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SqlSession } from '@ottla/sql'

test('numbers in strings are not ordered as text if a query extracts them from a raw value', async (t) => {
  await using cluster = await LocalCluster.start({ brokers: 1, storage: 'memory', port: 0 })
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  await using producer = new Producer(client)
  await createTopics(client, [{ name: 'planes', partitions: 1 }])
  for (const seats of ['95', '450']) await producer.send('planes', { value: JSON.stringify({ seats }) })
  using session = await SqlSession.open({
    client,
    registry: { isAssumed: true, advice: '', requestObject: () => assert.fail('No record has a schema') },
    memory: '1GB',
    allowsMissing: false,
    isStrict: false,
    infersFromPart: false,
    keepsNanos: false,
    narrows: true,
    onProgress: () => {},
    onNotice: () => {},
  })
  const { signal } = t
  const maximumOf = async (expression: string) => {
    const result = await session.run(`select max(${expression}) from raw.planes`, { signal })
    assert.ok(typeof result !== 'string')
    return (await Array.fromAsync(result.rows('text', { signal }))).flat()
  }
  assert.deepEqual(await maximumOf(`(_value::json->>'seats')::int`), [['450']])
  const answer = await maximumOf(`_value::json->>'seats'`).catch(String)
  t.todo('SQL can order numbers as text in a copy of a topic')
  assert.notDeepEqual(answer, [['95']])
})
