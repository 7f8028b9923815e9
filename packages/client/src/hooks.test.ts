/**
 * Tests the options through which an application takes part in connecting: `findBrokers`, `customSasl`, `onRequest` and
 * the limits of requests.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { listTopics } from './admin/topics.ts'
import { type ClientOptions, openClient } from './client.ts'
import { Kafka } from './kafka.ts'
import type { RequestReport } from './request-reports.ts'
import { FakeBroker, metadataResponse, settled } from './testing/fake-broker.ts'

async function cluster() {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const broker = await FakeBroker.start(network.join('broker'), 9092)
  broker.on(Metadata, () => metadataResponse({ names: [], partitions: 1 }))
  const ports = { network: network.join('client'), clock: time, timers: time }
  const open = (options: ClientOptions) => settled(time, openClient({ ...options, ports }))
  return { time, broker, ports, open }
}

test('findBrokers is called only when no known broker responds, and its failure is retried', async () => {
  const { open, ports, time } = await cluster()
  const answers = [
    () => Promise.reject(new Error('no directory')),
    async () => ['broker:1'],
    async () => ['broker:9092'],
  ]
  const findBrokers = () => answers.shift()!()
  await using _known = await open({ bootstrap: 'broker:9092', findBrokers })
  assert.equal(answers.length, 3)
  await using kafka = new Kafka({ brokers: [], findBrokers, waitForBrokersMs: 60_000, ports })
  await settled(time, kafka.client(), 5000)
  assert.equal(answers.length, 0)
})

test('an attempt calls findBrokers once, even if it returns a new address each time', async () => {
  const { open } = await cluster()
  let port = 0
  await assert.rejects(open({ findBrokers: () => [`broker:${++port}`] }), { name: 'BrokersUnreachableError' })
  assert.equal(port, 1)
})

test('customSasl exchanges binary tokens, and its failures are authentication errors', async () => {
  const { open, broker } = await cluster()
  broker.on(SaslHandshake, ({ mechanism }) => ({ errorCode: mechanism === 'MIRROR' ? 0 : -1, mechanisms: ['MIRROR'] }))
  broker.on(SaslAuthenticate, ({ authBytes }) => {
    const code = errorCode(authBytes.length === 0 ? 'SASL_AUTHENTICATION_FAILED' : 'NONE')
    return { errorCode: code, errorMessage: 'empty', authBytes: Buffer.from(authBytes).reverse(), sessionLifetimeMs: 0 }
  })
  const seen: unknown[] = []
  const openWith = (token: () => number[]) =>
    open({
      bootstrap: 'broker:9092',
      customSasl: {
        mechanism: 'mirror',
        authenticate: async ({ host, port, send }) =>
          void seen.push([host, port, [...(await send(Buffer.from(token())))]]),
      },
    })
  await using _client = await openWith(() => [255, 0, 128])
  assert.deepEqual(seen, [['broker', 9092, [128, 0, 255]]])
  await assert.rejects(
    openWith(() => []),
    { name: 'AuthenticationError', message: /with mirror: empty/ },
  )
  await assert.rejects(
    openWith(() => assert.fail('no key')),
    { name: 'AuthenticationError', message: /with mirror: no key/ },
  )
})

test('onRequest reports each request when it is sent, and when it gets its response or times out', async () => {
  const { open, broker, time } = await cluster()
  const reports: RequestReport[] = []
  await using client = await open({
    bootstrap: 'broker:9092',
    requestTimeoutMs: 700,
    onRequest: (report) => reports.push(report),
  })
  const steps = reports.map(({ stage, apiName, responseBytes }) => `${apiName} ${stage} ${responseBytes > 0}`)
  assert.deepEqual(steps.slice(-2), ['Metadata sent false', 'Metadata responded true'])
  broker.on(Metadata, () => new Promise(() => {}))
  await assert.rejects(settled(time, client.metadata.refresh(), 2000), { name: 'RequestTimeoutError' })
  const { stage, apiKey, durationMs } = reports.at(-1)!
  assert.deepEqual({ stage, apiKey, durationMs }, { stage: 'timed-out', apiKey: 3, durationMs: 700 })
})

test('requestsInFlightMax queues further requests', async () => {
  const { open, time } = await cluster()
  const stages: string[] = []
  const onRequest = ({ stage }: RequestReport) => void stages.push(stage)
  await using client = await open({ bootstrap: 'broker:9092', requestsInFlightMax: 2, onRequest })
  stages.length = 0
  await settled(time, Promise.all([1, 2, 3].map(() => listTopics(client))))
  assert.deepEqual(stages.slice(0, 3), ['sent', 'sent', 'responded'])
  await assert.rejects(open({ bootstrap: 'broker:9092', requestsInFlightMax: 0 }), RangeError)
})

test('adminRequestTimeoutMs limits each request of an admin call, and timeoutMs its retries', async () => {
  const { open, broker, time } = await cluster()
  await using client = await open({ bootstrap: 'broker:9092', adminRequestTimeoutMs: 700 })
  const responses = [null, metadataResponse({ names: ['t'], partitions: 1 })]
  broker.on(Metadata, () => responses.shift() ?? null)
  assert.equal((await settled(time, listTopics(client), 900)).length, 1)
})
