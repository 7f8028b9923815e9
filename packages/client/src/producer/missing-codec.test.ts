import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'

/** A script that runs without the codecs' native modules, as after `npm install --omit=optional`. */
const PROGRAM = `
  import { registerHooks } from 'node:module'
  registerHooks({
    resolve(specifier, context, next) {
      if (['snappy', 'lz4-napi', '@node-rs/crc32'].includes(specifier)) throw new Error('not installed')
      if (specifier.startsWith('@foxglove/wasm-lz4')) throw new Error('not installed')
      return next(specifier, context)
    },
  })
  const { Broker } = await import('@ottla/broker')
  const { openClient } = await import('@ottla/client')
  const { createTopics } = await import('@ottla/client/admin')
  const { Producer } = await import('@ottla/client/producer')
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await createTopics(client, [{ name: 't', configs: { 'compression.type': 'lz4' } }])
  const { AssignedConsumer } = await import('@ottla/client/consumer')
  await using producer = new Producer(client, { compression: 'snappy' })
  for (const size of [1000, 200_000]) await producer.send('t', { value: 'x'.repeat(size) })
  const assignments = [{ topic: 't', partition: 0, from: 0, until: 2 }]
  await using reader = await AssignedConsumer.open(client, { assignments })
  for await (const { value } of reader.records()) console.log(value.length, /^x+$/.test(value))
`

test('a client and a broker use snappy and lz4 without their native modules', async () => {
  const args = ['--input-type=module', '--eval', PROGRAM]
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })
  assert.equal(stdout, '1000 true\n200000 true\n')
})
