/**
 * Blocks a write of a real broker on its event loop, as a frozen file system does. A module that Node loads first
 * plants the fault. `packages/base/src/process/blocked-call.test.ts` has the quick tests.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../support/broker-process.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

const VALUE = 'this record blocks'
const FAULT = `
const fs = require('node:fs')
const { writeSync } = fs
fs.writeSync = (fd, bytes, ...rest) => {
  while (Buffer.from(bytes).includes('${VALUE}') && fs.existsSync(__dirname + '/frozen'))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  return writeSync(fd, bytes, ...rest)
}`

test('a write that blocks the broker is reported while it lasts, the broker stays live, and it recovers', async () => {
  using directory = new TempDirectory('blocked-disk')
  directory.write('fault.cjs', [FAULT])
  directory.write('frozen', [])
  const dataDir = directory.of('data')
  const wrapper = ['env', `NODE_OPTIONS=--require=${directory.of('fault.cjs')}`]
  await using broker = await BrokerProcess.start({ dataDir, wrapper, args: ['--http', '127.0.0.1:0'] })
  const admin = /admin (\S+)/.exec(broker.output)![1]
  const get = async (path: string): Promise<string> => {
    const response = await fetch(`${admin}${path}`)
    return `${response.status} ${await response.text()}`
  }
  const lineOf = (event: string) => broker.logLines.find((line) => line.includes(event))
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await createTopics(client, [{ name: 'orders', partitions: 1 }])
  await using producer = new Producer(client)
  const sent = producer.send('orders', { value: VALUE })

  await waitUntil('the report', () => lineOf('log-directory.hung') !== undefined)
  assert.ok(lineOf('log-directory.hung')!.includes(`${dataDir}/orders-0/`), lineOf('log-directory.hung')!)
  assert.equal(await get('/live'), '200 live\n')
  assert.equal(await get('/ready'), `503 The disk of ${dataDir} blocks this broker\n`)

  rmSync(directory.of('frozen'))
  assert.equal((await sent).offset, 0)
  await waitUntil('the end of the report', () => lineOf('log-directory.responsive') !== undefined)
  await waitUntil('readiness', async () => (await get('/ready').catch(String)) === '200 ready\n')
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
})
