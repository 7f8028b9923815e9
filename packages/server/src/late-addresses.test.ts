import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Network, NetworkError } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { waitForAddresses } from './late-addresses.ts'

const NEVER = Number.POSITIVE_INFINITY

/** `late` has the error code of a host, and the time for which listening on it fails. */
async function waited(late: Record<string, [string, number]>, { seconds = '180', uptimeMs = 170_000 } = {}) {
  const [time, logger] = [new FakeTime(), new MemoryLogger()]
  const startMs = time.monotonicMs()
  let sockets = 0
  const network: Network = {
    connect: () => assert.fail(),
    listen: async ({ host }) => {
      const [code, forMs] = late[host] ?? ['', 0]
      if (time.monotonicMs() - startMs < forMs) throw new NetworkError('Cannot listen', code)
      return { port: ++sockets, stop: async () => void sockets-- }
    },
  }
  const options = {
    settings: {
      listeners: 'PLAINTEXT://first:9092,VPN://second:9093',
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,VPN:PLAINTEXT',
    },
    http: { host: 'admin', port: 9644 },
    ports: { network, logger, clock: time, timers: time },
  }
  await time.until(waitForAddresses(options, { seconds, uptimeMs, signal: new AbortController().signal }))
  assert.equal(sockets, 0)
  return [time.monotonicMs() - startMs, ...logger.lines.map(({ message }) => / on (\w+)/.exec(message)![1])]
}

test('at boot, the start waits for the address of each listener and of --http, and logs each once', async () => {
  const result = await waited({
    first: ['EADDRNOTAVAIL', 1000],
    second: ['EAI_AGAIN', 2000],
    admin: ['ENOTFOUND', 3000],
  })
  assert.deepEqual(result, [3000, 'first', 'second', 'admin'])
})

test('all addresses share one limit, which counts from the boot', async () => {
  const result = await waited({ first: ['EADDRNOTAVAIL', 4000], admin: ['ENOTFOUND', NEVER] })
  assert.deepEqual(result, [10_000, 'first', 'admin'])
})

test('nothing waits for an existing address, after another error, or long after the boot', async () => {
  assert.deepEqual(await waited({}), [0])
  assert.deepEqual(await waited({ first: ['EACCES', NEVER] }), [0])
  assert.deepEqual(await waited({ first: ['EADDRNOTAVAIL', NEVER] }, { uptimeMs: 180_000 }), [0])
  assert.deepEqual(await waited({ first: ['EADDRNOTAVAIL', NEVER] }, { seconds: '0' }), [0])
})

test('a limit that is no number of seconds is rejected', async () => {
  for (const seconds of ['3m', '-1', 'true'])
    await assert.rejects(waited({}, { seconds }), /Invalid OTTLA_BOOT_WAIT_SECONDS/)
})
