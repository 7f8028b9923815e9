/** Tests how a client takes its SASL options, and its ports. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { NodeNetwork } from '@ottla/base/network'
import { Broker } from '@ottla/broker'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { type ClientOptions, openClient } from './client.ts'
import { fakeCluster } from './testing/fake-broker.ts'

/** A broker that accepts every authentication. `messages` has the first message of each. */
async function withSasl() {
  const cluster = await fakeCluster()
  const { time, broker, ports } = cluster
  const messages: string[] = []
  const warnings: string[] = []
  broker.on(SaslHandshake, ({ mechanism }) => ({ errorCode: 0, mechanisms: [mechanism] }))
  broker.on(SaslAuthenticate, ({ authBytes }) => {
    messages.push(`${authBytes}`)
    return { errorCode: 0, errorMessage: null, authBytes: Buffer.alloc(0), sessionLifetimeMs: 0 }
  })
  const onEvent: ClientOptions['onEvent'] = (event) => void (event.type === 'warning' && warnings.push(event.message))
  const open = (options: ClientOptions) =>
    time.until(openClient({ bootstrap: 'broker:9092', ports, onEvent, ...options }), { withinMs: 60_000 })
  return { ...cluster, messages, warnings, open }
}

const mechanism = 'oauthbearer'

test('a client logs in with a password, a token and its extensions, or a mechanism of the application', async () => {
  const cases: [ClientOptions, string][] = [
    [{ sasl: { mechanism: 'plain', username: 'a', password: 'b' } }, '\0a\0b'],
    [{ sasl: { mechanism, token: () => 't' } }, 'n,,\x01auth=Bearer t\x01\x01'],
    [{ sasl: { mechanism, token: () => 't', extensions: { a: 'b' } } }, 'n,,\x01auth=Bearer t\x01a=b\x01\x01'],
    [{ sasl: { mechanism, token: () => 't' }, retriesToken: false }, 'n,,\x01auth=Bearer t\x01\x01'],
    [{ customSasl: { mechanism: 'own', authenticate: async ({ send }) => void (await send(Buffer.from('c'))) } }, 'c'],
  ]
  for (const [options, first] of cases) {
    const { open, messages } = await withSasl()
    await using _ = await open(options)
    assert.equal(messages[0], first)
  }
})

test('tokenTimeoutMs must be a duration, and limits a call of the token function', async () => {
  const { open } = await withSasl()
  const sasl = { mechanism, token: () => deferred<string>().promise, tokenTimeoutMs: 500 } as const
  const message = /^Invalid tokenTimeoutMs -1 in "sasl" of openClient/
  await assert.rejects(open({ sasl: { ...sasl, tokenTimeoutMs: -1 } }), { message })
  for (const retriesToken of [true, false])
    await assert.rejects(open({ sasl, retriesToken, waitForBrokersMs: 0 }), /timed out after 500 ms/)
})

test('a token function that stops returning is reported once a minute, and is called until the client closes', async () => {
  const { time, broker, open, warnings } = await withSasl()
  const provider = { isUp: true, calls: 0 }
  const token = () => (++provider.calls && provider.isUp ? 't' : deferred<string>().promise)
  const client = await open({ sasl: { mechanism, token } })
  provider.isUp = false
  broker.hangUp()
  await time.settle()
  client.metadata.refresh().catch(() => {})
  await time.run(40_000)
  time.jumpWall(60_000)
  await time.run(30_000)
  assert.equal(warnings.length, 1)
  assert.match(warnings[0]!, /^\[OTTLA_TOKEN_FAILED\] The token function has not returned/)
  await time.until(client.close())
  const { calls } = provider
  await time.run(60_000)
  assert.equal(provider.calls, calls)
})

test('without ports, a client uses the sockets of Node', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  assert.ok(client.ports.network instanceof NodeNetwork)
})
