/** Tests GetTelemetrySubscriptions and PushTelemetry, and how pushed metrics are exposed (KIP-714). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { configKey, emptyImage, type MetadataImage } from '@ottla/metadata'
import { errorName, ZERO_UUID } from '@ottla/protocol'
import { type Codec, compress, compressionNumber } from '@ottla/protocol/records'
import { ClientTelemetry } from '../telemetry/client-telemetry.ts'
import { OtlpReader } from '../telemetry/otlp-metrics.ts'
import { call } from '../testing/admin-fixture.ts'
import { brokerConfig } from '../testing/broker-fixture.ts'
import { otlpMessage } from '../testing/otlp-message.ts'
import { getTelemetrySubscriptions } from './71-get-telemetry-subscriptions.ts'
import { pushTelemetry } from './72-push-telemetry.ts'

const INTERVAL_MS = 10_000
const ID = 'BBBBBBBBBBBBBBBBBBBBBA'
const PRODUCERS = {
  metrics: 'org.apache.kafka.producer.',
  'interval.ms': String(INTERVAL_MS),
  match: 'client_id=app-.*',
}

interface Value {
  readonly name: string
  readonly value: number
  readonly labels?: { readonly [name: string]: string }
  /** The aggregation temporality of a counter. Omitted for a gauge. */
  readonly sum?: 'whole' | 'delta'
}

class Fixture {
  readonly time = new FakeTime()
  readonly #config = brokerConfig({ 'telemetry.max.bytes': '2000' })
  #image: MetadataImage = emptyImage
  readonly telemetry = new ClientTelemetry({
    image: () => this.#image,
    clock: this.time,
    timers: this.time,
    bytesMax: () => this.#config.int('telemetry.max.bytes'),
    openReader: async () => new OtlpReader(),
  })
  readonly #parts = { clientTelemetry: this.telemetry, config: () => this.#config, random: seededRandom(1) }
  readonly connection = new AbortController()

  subscribe(subscriptions: { readonly [name: string]: { readonly [setting: string]: string } }): void {
    const revision = this.#image.configs.size + 1
    const configs = Object.entries(subscriptions).map(
      ([name, values]) =>
        [configKey('client-metrics', name), { values: new Map(Object.entries(values)), revision }] as const,
    )
    this.#image = { ...this.#image, configs: new Map([...this.#image.configs, ...configs]) }
  }

  async getSubscription(clientId = 'app-1', clientInstanceId = ID) {
    const reply = await call(getTelemetrySubscriptions(this.#parts), {
      version: 0,
      request: { clientInstanceId },
      client: { clientId, closed: this.connection.signal },
    })
    return { ...reply, error: errorName(reply.errorCode) }
  }

  async push(
    subscriptionId: number,
    metrics: Buffer | readonly Value[],
    { codec = 'none', clientId = 'app-1', id = ID, terminating = false }: PushOptions = {},
  ): Promise<string> {
    const bytes = Buffer.isBuffer(metrics) ? metrics : encoded(metrics)
    const reply = call(pushTelemetry(this.#parts), {
      version: 0,
      request: {
        clientInstanceId: id,
        subscriptionId,
        terminating,
        compressionType: typeof codec === 'number' ? codec : compressionNumber(codec),
        metrics: typeof codec === 'number' ? bytes : compress(codec, bytes),
      },
      client: { clientId, closed: this.connection.signal },
    })
    await this.time.settle()
    return errorName((await reply).errorCode)
  }

  shown(): string[] {
    return [...this.telemetry.texts()]
      .join('')
      .split('\n')
      .filter((line) => line !== '' && !line.startsWith('# HELP'))
  }
}

interface PushOptions {
  readonly codec?: Codec | number
  readonly clientId?: string
  readonly id?: string
  readonly terminating?: boolean
}

function encoded(values: readonly Value[]): Buffer {
  const pairs = (labels: Value['labels']) =>
    Object.entries(labels ?? {}).map(([key, stringValue]) => ({ key, value: { stringValue } }))
  const metrics = values.map(({ name, value, labels, sum }) => {
    const dataPoints = [{ asDouble: value, attributes: pairs(labels) }]
    if (sum === undefined) return { name, gauge: { dataPoints } }
    return { name, sum: { dataPoints, aggregationTemporality: sum === 'delta' ? 1 : 2, isMonotonic: true } }
  })
  const resource = { attributes: pairs({ group_id: 'g' }) }
  return otlpMessage({ resourceMetrics: [{ resource, scopeMetrics: [{ metrics }] }] })
}

test('a client receives the union of all matching subscriptions', async () => {
  const fixture = new Fixture()
  const none = await fixture.getSubscription('other', ZERO_UUID)
  assert.notEqual(none.clientInstanceId, ZERO_UUID)
  assert.deepEqual([none.requestedMetrics, none.pushIntervalMs, none.telemetryMaxBytes], [[], 300_000, 2000])
  fixture.subscribe({ producers: PRODUCERS, lag: { metrics: 'a.lag,a.b', 'interval.ms': '3600000' } })
  const both = await fixture.getSubscription()
  assert.deepEqual(both.requestedMetrics, ['a.b', 'a.lag', 'org.apache.kafka.producer.'])
  assert.equal(both.pushIntervalMs, INTERVAL_MS)
  assert.deepEqual((await fixture.getSubscription('app')).error, 'THROTTLING_QUOTA_EXCEEDED')
  fixture.subscribe({ all: { metrics: '*', match: 'client_software_name=unknown,client_source_port=50000' } })
  const all = await fixture.getSubscription()
  assert.deepEqual(
    [all.error, all.requestedMetrics, all.subscriptionId === both.subscriptionId],
    ['NONE', ['*'], false],
  )
  const other = new Fixture()
  other.subscribe({ producers: PRODUCERS, lag: { metrics: 'a.lag,a.b' } })
  assert.equal(
    (await other.getSubscription()).subscriptionId,
    both.subscriptionId,
    'Every broker computes the same subscription id',
  )
})

test('pushed metrics are exposed with labels that identify the client, and their metric and label names are sanitized', async () => {
  const fixture = new Fixture()
  fixture.subscribe({ all: { metrics: '*', 'interval.ms': String(INTERVAL_MS) } })
  const { subscriptionId } = await fixture.getSubscription()
  const values: Value[] = [
    {
      name: 'org.apache.kafka.producer.record.send.total',
      value: 7,
      sum: 'whole',
      labels: { 'topic-name': 'a"\n\\b' },
    },
    { name: 'org.apache.kafka.consumer.lag', value: 2.5, labels: { client_id: 'not me', __name__: 'x', '9': 'y' } },
    { name: 'ottla_requests_total', value: 1 },
    { name: '{}', value: 1 },
    { name: 'org.apache.kafka.avg', value: Number.NaN },
  ]
  for (const codec of ['none', 'gzip', 'zstd', 'lz4', 'snappy'] as const) {
    assert.equal(await fixture.push(subscriptionId, values, { codec }), 'NONE', codec)
    await fixture.time.run(INTERVAL_MS)
  }
  const own = `client_instance_id="${ID}",client_id="app-1"`
  assert.deepEqual(fixture.shown(), [
    '# TYPE org_apache_kafka_producer_record_send_total counter',
    `org_apache_kafka_producer_record_send_total{group_id="g",topic_name="a\\"\\n\\\\b",${own}} 7`,
    '# TYPE org_apache_kafka_consumer_lag gauge',
    `org_apache_kafka_consumer_lag{group_id="g",client_id="app-1",name__="x",client_instance_id="${ID}"} 2.5`,
    '# TYPE client_ottla_requests_total gauge',
    `client_ottla_requests_total{group_id="g",${own}} 1`,
  ])
})

test('delta counters accumulate, and gauges are removed when they are no longer pushed', async () => {
  const fixture = new Fixture()
  fixture.subscribe({ all: { metrics: '*', 'interval.ms': String(INTERVAL_MS) } })
  const { subscriptionId } = await fixture.getSubscription()
  await fixture.push(subscriptionId, [
    { name: 'sent', value: 2, sum: 'delta' },
    { name: 'lag', value: 1 },
  ])
  await fixture.time.run(INTERVAL_MS)
  await fixture.push(subscriptionId, [{ name: 'sent', value: 3, sum: 'delta' }])
  assert.match(fixture.shown().join(), /^# TYPE client_sent counter,client_sent\{.*\} 5$/)
  assert.equal(fixture.telemetry.pushed.count, 1)
})

test('PushTelemetry validates the push interval, subscription id, payload size and format', async () => {
  const fixture = new Fixture()
  fixture.subscribe({ all: { metrics: '*', 'interval.ms': String(INTERVAL_MS) } })
  const { subscriptionId: id } = await fixture.getSubscription()
  const next = () => fixture.time.run(INTERVAL_MS)
  assert.equal(await fixture.push(id, []), 'NONE')
  assert.equal(await fixture.push(id, []), 'THROTTLING_QUOTA_EXCEEDED')
  await next()
  assert.equal(await fixture.push(id + 1, []), 'UNKNOWN_SUBSCRIPTION_ID')
  assert.equal(
    (await fixture.getSubscription()).error,
    'NONE',
    'The client may request its subscription again immediately',
  )
  await next()
  assert.equal(await fixture.push(id, Buffer.alloc(10), { codec: 9 }), 'UNSUPPORTED_COMPRESSION_TYPE')
  await next()
  assert.equal(await fixture.push(id, Buffer.alloc(2001)), 'TELEMETRY_TOO_LARGE')
  await next()
  assert.equal(await fixture.push(id, Buffer.alloc(1_000_000), { codec: 'gzip' }), 'TELEMETRY_TOO_LARGE')
  await next()
  assert.equal(await fixture.push(id, Buffer.from('no message at all')), 'INVALID_RECORD')
  await next()
  assert.equal(await fixture.push(id, Buffer.from('not packed'), { codec: 1 }), 'INVALID_RECORD')
  for (const reserved of [ZERO_UUID, 'AAAAAAAAAAAAAAAAAAAAAQ']) {
    assert.equal(await fixture.push(id, [], { id: reserved }), 'INVALID_REQUEST')
  }
  assert.equal(await fixture.push(id, [{ name: 'last', value: 1 }], { terminating: true }), 'NONE')
  assert.equal(await fixture.push(id, []), 'INVALID_REQUEST')
  assert.equal(fixture.shown().length, 2)
})

test('retains a terminated client’s metrics for a minute, and expires inactive clients', async () => {
  const fixture = new Fixture()
  fixture.subscribe({ all: { metrics: '*' } })
  const { subscriptionId } = await fixture.getSubscription()
  await fixture.push(subscriptionId, [{ name: 'a', value: 1 }])
  for (let i = 0; i < 20; i++) await fixture.getSubscription('app-1', `${String.fromCharCode(97 + i)}${ID.slice(1)}`)
  assert.equal(fixture.telemetry.count, 21)
  await fixture.time.run(20 * 60_000)
  assert.deepEqual(fixture.shown(), [])
  assert.equal(fixture.telemetry.count, 0)
  await fixture.push((await fixture.getSubscription()).subscriptionId, [{ name: 'a', value: 1 }])
  fixture.connection.abort()
  await fixture.time.run(50_000)
  assert.deepEqual([fixture.shown().length, fixture.telemetry.count], [2, 0])
  await fixture.time.run(11_000)
  assert.deepEqual(fixture.shown(), [])
})

test('metrics pushed without a subscription are not stored', async () => {
  const fixture = new Fixture()
  const { subscriptionId } = await fixture.getSubscription()
  assert.equal(await fixture.push(subscriptionId, [{ name: 'a', value: 1 }]), 'NONE')
  assert.deepEqual(fixture.shown(), [])
})
