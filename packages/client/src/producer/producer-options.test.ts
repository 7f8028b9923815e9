import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster } from '../testing/fake-broker.ts'
import { Producer } from './producer.ts'

test('a compression level that the codec lacks is rejected before the first send', async () => {
  const client = await (await fakeCluster()).open()
  assert.throws(() => new Producer(client, { compression: 'gzip', compressionLevel: 99 }), {
    name: 'RangeError',
    message: /^Cannot compress with gzip at compressionLevel 99/,
  })
})
