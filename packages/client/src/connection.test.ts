import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { type Connection, MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { ActiveTime } from '@ottla/base/time'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { BrokerConnection, type BrokerConnectionOptions } from './connection.ts'
import {
  BrokenProtocolError,
  ConnectionClosedError,
  OverloadError,
  RequestTimeoutError,
  UnsupportedVersionError,
} from './errors.ts'
import { FakeBroker, metadataResponse, settled } from './testing/fake-broker.ts'

async function openFixture() {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const broker = await FakeBroker.start(network.join('broker'), 9092)
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 1 }))
  const open = (more: Partial<BrokerConnectionOptions> = {}): Promise<BrokerConnection> =>
    BrokerConnection.open({
      network: network.join('client'),
      clock: time,
      timers: time,
      host: 'broker',
      port: 9092,
      clientId: 'test',
      ...more,
    })
  return { time, network, broker, open, opened: (more = {}) => settled(time, open(more)) }
}

const metadataRequest = { topics: [{ name: 't' }] }

test("uses the highest version that both sides support, within the caller's bounds", async () => {
  const { broker, opened } = await openFixture()
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 1 }), [1, 9])
  const connection = await opened()
  assert.equal(connection.versionOf(Metadata), 9)
  assert.equal(connection.versionOf(Metadata, { versionMax: 5 }), 5)
  assert.throws(() => connection.versionOf(Metadata, { versionMin: 10 }), UnsupportedVersionError)
  assert.throws(() => connection.versionOf(DescribeCluster), /does not support DescribeCluster/)
})

test('retries ApiVersions with the version that an older broker supports', async () => {
  const { broker, opened } = await openFixture()
  broker.on(ApiVersions, () => ({ errorCode: 0, apiKeys: [{ apiKey: 3, minVersion: 0, maxVersion: 4 }] }), [0, 2])
  const connection = await opened()
  assert.deepEqual(
    broker.requests.map(({ version }) => version),
    [4, 2],
  )
  assert.equal(connection.versionOf(Metadata), 4)
})

test('matches pipelined requests to their responses, even when correlation ids wrap around', async () => {
  const { time, broker, opened } = await openFixture()
  broker.on(Metadata, ({ topics }) => metadataResponse({ names: topics!.map(({ name }) => name!), partitions: 1 }))
  const connection = await opened({ firstCorrelationId: 0x7fff_ffff - 10 })
  const names = Array.from({ length: 50 }, (_, index) => `t${index}`)
  const responses = Promise.all(names.map((name) => connection.request(Metadata, { topics: [{ name }] })))
  assert.deepEqual(
    (await settled(time, responses)).map(({ topics }) => topics[0]!.name),
    names,
  )
})

test('limits in-flight requests to inFlightMax, and rejects a request if waitingMax requests are queued', async () => {
  const { time, broker, opened } = await openFixture()
  broker.on(Metadata, () => null)
  const connection = await opened({ inFlightMax: 2, waitingMax: 1 })
  const requests = Array.from({ length: 4 }, () => connection.request(Metadata, metadataRequest))
  const outcomes = Promise.allSettled(requests)
  await time.settle()
  assert.equal(connection.inFlightCount, 2)
  assert.equal(broker.count(Metadata), 2)
  await assert.rejects(requests[3]!, OverloadError)
  await connection[Symbol.asyncDispose]()
  assert.deepEqual(
    (await outcomes).map(({ status }) => status),
    Array(4).fill('rejected'),
  )
})

test('a lost connection fails all pending and later requests', async () => {
  const { time, broker, opened } = await openFixture()
  broker.on(Metadata, () => 'hang-up')
  const connection = await opened()
  const both = [connection.request(Metadata, metadataRequest), connection.request(Metadata, metadataRequest)]
  const outcomes = Promise.allSettled(both)
  await settled(time, outcomes)
  for (const request of both) await assert.rejects(request, ConnectionClosedError)
  assert.ok(connection.isClosed)
  await assert.rejects(connection.request(Metadata, metadataRequest), ConnectionClosedError)
})

test('a broker is not considered unresponsive while it throttles the client', async () => {
  const { time, broker, opened } = await openFixture()
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  let readsAtMs = 0
  broker.on(Metadata, async () => {
    await time.sleep(readsAtMs - time.monotonicMs())
    readsAtMs = time.monotonicMs() + 40_000
    return { ...response, throttleTimeMs: 40_000 }
  })
  const connection = await opened({ requestTimeoutMs: 1000 })
  const both = [connection.request(Metadata, metadataRequest), connection.request(Metadata, metadataRequest)]
  await settled(time, both[0]!)
  await time.run(39_000)
  assert.equal(connection.unresponsiveMs, 0)
  await settled(time, Promise.all([...both, connection.request(Metadata, metadataRequest)]), 50_000)
})

test('a request timeout closes the connection, and the error message includes the API name', async () => {
  const { time, broker, opened } = await openFixture()
  broker.on(Metadata, () => null)
  const connection = await opened()
  const request = connection.request(Metadata, metadataRequest, { timeoutMs: 500.4 })
  const failure = assert.rejects(
    request,
    (error) => error instanceof RequestTimeoutError && /Metadata.* 500 ms/.test(error.message),
  )
  await time.run(499)
  assert.ok(!connection.isClosed)
  await time.run(2)
  await failure
  assert.ok(connection.isClosed)
  assert.equal(time.pendingTimers, 0)
})

test('a request that expects no response times out if it cannot be written', async () => {
  const { time, network, broker, opened } = await openFixture()
  broker.on(Produce, () => null)
  const connection = await opened({ inFlightMax: 1 })
  const produce = { transactionalId: null, acks: 0, timeoutMs: 0, topicData: [] }
  await settled(time, Promise.all([connection.send(Produce, produce), connection.send(Produce, produce)]))
  await time.run(500)
  assert.equal(connection.unresponsiveMs, 0)
  network.cut('client', 'broker')
  const failure = assert.rejects(
    connection.send(Produce, produce, { timeoutMs: 500 }),
    (error) => error instanceof RequestTimeoutError && /Produce.*500 ms/.test(error.message),
  )
  await time.run(499)
  assert.equal(connection.unresponsiveMs, 499)
  await time.run(1)
  await failure
  assert.ok(connection.isClosed)
  assert.equal(time.pendingTimers, 0)
})

test('discards the response of an aborted request, and still matches later responses', async () => {
  const { time, broker, opened } = await openFixture()
  broker.on(Metadata, ({ topics }) => metadataResponse({ names: [topics![0]!.name!], partitions: 1 }))
  const connection = await opened()
  const abort = new AbortController()
  const first = connection.request(Metadata, { topics: [{ name: 'a' }] }, { signal: abort.signal })
  const second = connection.request(Metadata, { topics: [{ name: 'b' }] })
  const failure = assert.rejects(first, /enough/)
  abort.abort(new Error('enough'))
  await failure
  assert.equal((await settled(time, second)).topics[0]!.name, 'b')
})

test('times out after connectTimeoutMs if a broker accepts the connection but does not respond', async () => {
  const { time, broker, open } = await openFixture()
  broker.on(ApiVersions, () => null)
  const failure = assert.rejects(open({ connectTimeoutMs: 1000 }), {
    name: 'RequestTimeoutError',
    message: /^No response to ApiVersions from .* in the connect timeout of 1000 ms$/,
  })
  await time.run(1000)
  await failure
})

/** A token function whose identity provider never responds. */
async function hungTokenFixture(options: { tokenTimeoutMs?: number } = {}) {
  const { time, broker, open } = await openFixture()
  broker.on(SaslHandshake, () => ({ errorCode: 0, mechanisms: ['OAUTHBEARER'] }))
  const called = deferred<void>()
  const token = (): Promise<string> => {
    called.resolve()
    return deferred<string>().promise
  }
  await import('./sasl.ts')
  const caller = new AbortController()
  const opening = open({ sasl: { mechanism: 'oauthbearer', token, ...options }, signal: caller.signal })
  await settled(time, called.promise)
  return { time, caller, opening }
}

test('re-authenticates at most once a second, however soon the token expires', async () => {
  const { time, broker, open } = await openFixture()
  let logins = 0
  broker.on(SaslHandshake, () => ({ errorCode: 0, mechanisms: ['OAUTHBEARER'] }))
  broker.on(SaslAuthenticate, () => {
    logins++
    return { errorCode: 0, errorMessage: null, authBytes: Buffer.alloc(0), sessionLifetimeMs: 50 }
  })
  broker.on(Metadata, () => metadataResponse({ names: [], partitions: 1 }))
  await import('./sasl.ts')
  const connection = await settled(time, open({ sasl: { mechanism: 'oauthbearer', token: () => 'token' } }))
  const loginsAfter = async (ms: number): Promise<number> => {
    await time.run(ms)
    await settled(time, connection.request(Metadata, { topics: [] }))
    return logins
  }
  assert.deepEqual(await Array.fromAsync([100, 100, 1_000], loginsAfter), [2, 2, 3])
})

test('a token function that exceeds tokenTimeoutMs fails the connection with a retriable error', async () => {
  const { time, opening } = await hungTokenFixture({ tokenTimeoutMs: 30_000 })
  const failure = assert.rejects(opening, { name: 'RequestTimeoutError', message: /token function timed out/ })
  await time.run(30_000)
  await failure
})

test('by default, a connection waits for its token function until it is aborted', async () => {
  const { time, caller, opening } = await hungTokenFixture()
  await time.run(600_000)
  caller.abort(new Error('The client is closing'))
  await assert.rejects(opening, /The client is closing/)
})

test('the connection fails with a descriptive error if the server does not speak the Kafka protocol', async () => {
  const { time, network, open } = await openFixture()
  await network.join('web').listen({
    host: '',
    port: 80,
    accept: (connection) => {
      connection.handlers = {
        onData: () => connection.write([Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n')]),
        onClose: () => {},
      }
    },
  })
  const failure = assert.rejects(
    open({ host: 'web', port: 80 }),
    (error) => error instanceof BrokenProtocolError && /Kafka broker's port/.test(error.message),
  )
  await time.settle()
  await failure
})

/** A proxy at `line:9092` that forwards the responses of `broker` at ten bytes per 100 ms, until `isCut`. */
async function slowLine({ time, network }: Awaited<ReturnType<typeof openFixture>>): Promise<{ isCut: boolean }> {
  const state = { isCut: false }
  const host = network.join('line')
  const accept = (near: Connection): void => {
    const forwarded: Buffer[] = []
    near.handlers = { onData: (bytes) => forwarded.push(Buffer.from(bytes)), onClose: () => {} }
    void host.connect({ host: 'broker', port: 9092, timeoutMs: 1000 }).then((far) => {
      let left = Buffer.alloc(0)
      const pass = async (): Promise<void> => {
        for (; left.length > 0 && !state.isCut; left = left.subarray(10)) {
          await time.sleep(100)
          near.write([left.subarray(0, 10)])
        }
      }
      const onData = (bytes: Buffer): void => {
        const isPassing = left.length > 0
        left = Buffer.concat([left, bytes])
        if (!isPassing) void pass()
      }
      far.handlers = { onData, onClose: () => {} }
      near.handlers = { onData: (bytes) => far.write([Buffer.from(bytes)]), onClose: () => far.destroy() }
      far.write(forwarded)
    })
  }
  await host.listen({ host: '', port: 9092, accept })
  return state
}

test('a large response on a slow link does not time out while bytes keep arriving', async () => {
  const fixture = await openFixture()
  const names = Array.from({ length: 20 }, (_, index) => `topic ${index}`)
  fixture.broker.on(Metadata, () => metadataResponse({ names, partitions: 1 }))
  const line = await slowLine(fixture)
  const connection = await settled(fixture.time, fixture.open({ host: 'line' }), 5000)
  const topics = names.map((name) => ({ name }))
  const response = await settled(fixture.time, connection.request(Metadata, { topics }, { timeoutMs: 500 }), 20_000)
  assert.equal(response.topics.length, 20)
  const failure = assert.rejects(connection.request(Metadata, { topics }, { timeoutMs: 500 }), RequestTimeoutError)
  await fixture.time.run(2000)
  assert.ok(!connection.isClosed)
  line.isCut = true
  await settled(fixture.time, failure, 700)
})

test('a stall of the process does not use up the time for connecting', async () => {
  const { time, network, open } = await openFixture()
  network.delay('client', 'broker', () => 10)
  const opening = open({ activeTime: new ActiveTime({ clock: time, timers: time }), connectTimeoutMs: 5_000 })
  time.stall(60_000)
  assert.equal((await time.until(opening)).address, 'broker:9092')
})

test('a broker that closes the connection on a large request is not suspected of requiring SASL', async () => {
  const { time, broker, opened } = await openFixture()
  broker.on(Metadata, () => 'hang-up')
  const failureWith = async (nameCount: number) => {
    const topics = Array.from({ length: nameCount }, (_, i) => ({ name: `topic-${i}` }))
    return String(await settled(time, (await opened()).request(Metadata, { topics }).catch(String)))
  }
  assert.match(await failureWith(1), /closed the connection on the first request; .* SASL/)
  assert.match(
    await failureWith(5000),
    /closed the connection during a Metadata request of \d+ bytes; .*request.max.bytes$/,
  )
})
