/** An identity provider's token expires while its user holds jobs or follows a topic. */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { systemClock } from '@ottla/base/time'
import { TestProvider } from '@ottla/broker/testing/identity-provider.ts'
import { gatewayFixture, type Sent } from './testing/gateway-fixture.ts'

const ADMIN = { user: 'admin' }

/**
 * Slows the clocks of the broker and the gateway down, so that no token expires before `skip` is called. Timers keep
 * their speed.
 */
function slowClocks(t: TestContext): { skip: (ms: number) => void } {
  const { monotonicMs } = systemClock
  const [wallMs, startMs] = [systemClock.wallMs(), monotonicMs()]
  let skippedMs = 0
  const elapsedMs = (): number => (monotonicMs() - startMs) / 100 + skippedMs
  t.mock.property(systemClock, 'monotonicMs', () => startMs + elapsedMs())
  t.mock.property(systemClock, 'wallMs', () => Math.floor(wallMs + elapsedMs()))
  return {
    skip: (ms) => {
      skippedMs += ms
    },
  }
}

async function open() {
  await using stack = new AsyncDisposableStack()
  const [provider, keys] = [
    new TestProvider(),
    join(stack.use(mkdtempDisposableSync(join(tmpdir(), 'keys-'))).path, 'keys.json'),
  ]
  writeFileSync(keys, provider.keySet())
  const { gateway } = stack.use(await gatewayFixture({ users: [], keysUrl: pathToFileURL(keys) }))
  const validFor = (seconds: number): Sent => {
    const iat = Math.ceil(systemClock.wallMs() / 1000)
    return { headers: { authorization: `Bearer ${provider.token({ sub: 'admin', iat, exp: iat + seconds })}` } }
  }
  return Object.assign(stack.move(), { gateway, validFor })
}

test('a poll that outlasts its token returns no jobs, and releases none that the worker holds', async (t) => {
  await using opened = await open()
  const { gateway, validFor } = opened
  const take = (sent: Sent) => gateway.request('/queues/q/take?waitMs=20000', { ...sent, method: 'POST' })
  const accept = (job: { receipt: string }, sent: Sent) =>
    gateway.request('/queues/q/accept', { ...sent, body: JSON.stringify({ receipts: [job.receipt] }) })
  await gateway.postLines('/topics/q/records', [{ value: 'first' }, { value: 'held' }], ADMIN)
  await accept((await take(ADMIN)).json.jobs[0], ADMIN)

  const { skip } = slowClocks(t)
  const short = validFor(5)
  const [held] = (await take(short)).json.jobs
  const polling = take(short)
  // The poll has been admitted by the time that a later request has its response.
  await gateway.request('/topics/q/records?limit=1', short)
  skip(7_000)
  assert.deepEqual((await polling).json, { jobs: [] })
  assert.deepEqual((await accept(held, validFor(600))).json, { acknowledged: [held.receipt] })
})

test('a stalled stream whose token has expired does not hold up the other streams of its user', async (t) => {
  await using opened = await open()
  const { gateway, validFor } = opened
  const write = (value: string) => gateway.postLines('/topics/t/records', [{ value }], ADMIN)
  await write('old')

  const { skip } = slowClocks(t)
  await gateway.follow('/topics/t/records?from=beginning', validFor(5))
  const renewed = await gateway.follow('/topics/t/records', validFor(600))
  skip(7_000)
  // A fetch that began before the expiry may still return the first record.
  for (const value of ['a', 'b']) {
    await write(value)
    let event = await renewed.next()
    while (event.data?.value === undefined) event = await renewed.next()
    assert.equal(event.data.value, value)
  }
})
