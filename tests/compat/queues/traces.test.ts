/** OpenTelemetry's own SDK exports the spans. It registers itself globally, so this test has a process of its own. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { formats, type OpenTelemetryApi, Tracing, TypedTopic } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { TestCluster } from '@ottla/testing'
import { installedModule } from '../../support/installed-module.ts'
import { waitUntil } from '../../support/wait-until.ts'

interface FinishedSpan {
  readonly name: string
  readonly parentSpanContext?: { readonly spanId: string }
  readonly links: readonly { readonly context: { readonly spanId: string } }[]
  readonly status: { readonly code: number }
  spanContext(): { readonly spanId: string }
}

interface Sdk {
  InMemorySpanExporter: new () => { getFinishedSpans(): FinishedSpan[] }
  SimpleSpanProcessor: new (exporter: object) => object
  NodeTracerProvider: new (options: object) => { register(): void }
}

const API = { name: '@opentelemetry/api', version: '1.9.0' }
const sdk = await installedModule<Sdk>('@opentelemetry/sdk-trace-node', {
  version: '2.12.2',
  peers: [`${API.name}@${API.version}`],
})
// Copies of the API share their state through a global.
const api = await installedModule<OpenTelemetryApi<unknown>>(API.name, API)
const exporter = new sdk.InMemorySpanExporter()
new sdk.NodeTracerProvider({ spanProcessors: [new sdk.SimpleSpanProcessor(exporter)] }).register()

test('one trace leads from an HTTP route through a record to a job and its retry', async () => {
  await using cluster = await TestCluster.start({ topics: [{ name: 'orders' }] })
  await using kafka = new Kafka({ brokers: cluster.bootstrap, tracing: new Tracing(api) })
  const orders = new TypedTopic('orders', { value: formats.text })
  const mails = kafka.queue('mails', { value: formats.text, result: formats.text })
  const consumerOf = (group: string) => kafka.consumer({ group, topics: ['orders'], from: 'beginning' })
  const billOrder = () => mails.add('receipt', { id: 'order-1' })
  void (await consumerOf('billing')).forEach(billOrder)
  void (await consumerOf('audit')).forEachBatch(() => {})
  const sendMail = ({ attempt }: { attempt: number }) => (attempt === 1 ? Promise.reject(new Error('Busy')) : 'sent')
  void mails.work(sendMail, { backoff: { firstMs: 1, maxMs: 1 } })

  await using server = createServer((_, response) => {
    const options = { kind: 1, attributes: {} }
    void api.trace.getTracer('shop').startActiveSpan('POST /orders', options, api.context.active(), async (span) => {
      await orders.send(kafka, { value: 'one book' })
      span.end()
      response.end()
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/orders`, { method: 'POST' })
  await waitUntil('seven spans', () => exporter.getFinishedSpans().length >= 7)
  await kafka.close()

  const spans = exporter.getFinishedSpans()
  const nameOf = (id?: string) => spans.find((span) => span.spanContext().spanId === id)?.name
  const lines = spans.map(({ name, parentSpanContext, links: [link], status }) => {
    const origin =
      link === undefined ? `child of ${nameOf(parentSpanContext?.spanId)}` : `linked to ${nameOf(link.context.spanId)}`
    return `${name}: ${origin}${status.code === api.SpanStatusCode.ERROR ? ', failed' : ''}`
  })
  assert.deepEqual(lines.toSorted(), [
    'POST /orders: child of undefined',
    'process mails: child of send mails',
    'process mails: child of send mails, failed',
    'process orders: child of send orders',
    'process orders: linked to send orders',
    'send mails: child of process orders',
    'send orders: child of POST /orders',
  ])
})
