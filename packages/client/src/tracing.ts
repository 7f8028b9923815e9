/**
 * Creates spans for sent and processed records, with OpenTelemetry's Kafka messaging attributes. The trace context is propagated in the
 * record headers by the application's propagator: W3C `traceparent` by default. The application passes its own copy of
 * `@opentelemetry/api`, so this package does not depend on it.
 */
import type { ConsumerRecord } from './consumer/fetched-batch.ts'
import type { RecordMetadata } from './producer/delivery-reports.ts'
import type { ProducerRecord } from './producer/producer-record.ts'
import type { Sender } from './typed-topic.ts'

type Attributes = Record<string, string | number | boolean>
type Carrier = Record<string, string>

interface Span {
  setAttributes(attributes: Attributes): unknown
  recordException(error: Error): void
  setStatus(status: { code: number; message?: string }): unknown
  end(): void
}

interface Tracer<Context> {
  startActiveSpan<T>(
    name: string,
    options: { kind: number; attributes: Attributes },
    context: Context,
    act: (span: Span) => T,
  ): T
}

/** The subset of `@opentelemetry/api` that this module uses. */
export interface OpenTelemetryApi<Context> {
  readonly trace: { getTracer(name: string): Tracer<Context> }
  readonly context: { active(): Context }
  readonly propagation: {
    inject(context: Context, carrier: Carrier): void
    extract(context: Context, carrier: Carrier): Context
    fields(): string[]
  }
  readonly SpanKind: { readonly PRODUCER: number; readonly CONSUMER: number }
  readonly SpanStatusCode: { readonly ERROR: number }
}

/** Creates OpenTelemetry spans for sent and processed records. The trace context is propagated in the record headers. */
export class Tracing<Context = unknown> {
  readonly #api: OpenTelemetryApi<Context>
  readonly #tracer: Tracer<Context>

  /** Takes the OpenTelemetry module: `import * as api from '@opentelemetry/api'`, then `new Tracing(api)`. */
  constructor(api: OpenTelemetryApi<Context>) {
    this.#api = api
    this.#tracer = api.trace.getTracer('ottla')
  }

  /** Like `to.send(topic, record)`, but within a span whose trace context is added to the record's headers. */
  async send(to: Sender, topic: string, record: ProducerRecord): Promise<RecordMetadata> {
    const { context, propagation, SpanKind } = this.#api
    const attributes = { ...operation('send', topic), ...keyAttribute(record.key) }
    const options = { kind: SpanKind.PRODUCER, attributes }
    return await this.#tracer.startActiveSpan(`send ${topic}`, options, context.active(), async (span) => {
      const carrier: Carrier = {}
      propagation.inject(context.active(), carrier)
      // A forwarded record still has the headers of its previous trace.
      const fields = new Set(propagation.fields())
      const others = (record.headers ?? []).filter(({ key }) => !fields.has(key))
      const headers = [...others, ...Object.entries(carrier).map(([key, value]) => ({ key, value }))]
      return await this.#within(span, async () => {
        const stored = await to.send(topic, { ...record, headers })
        span.setAttributes(partitionAttributes(stored))
        return stored
      })
    })
  }

  /** Wraps a `forEach` handler so that it runs in a span that continues the record's trace. */
  process<R extends ConsumerRecord, Rest extends unknown[] = []>(
    group: string,
    handler: (record: R, ...rest: Rest) => unknown,
  ): (record: R, ...rest: Rest) => Promise<void> {
    const { context, propagation, SpanKind } = this.#api
    return async (record, ...rest) => {
      const { topic, key, headers } = record
      const carrier = Object.fromEntries(headers.map((header) => [header.key, String(header.value)]))
      const attributes = {
        ...operation('process', topic),
        ...keyAttribute(key),
        ...partitionAttributes(record),
        'messaging.consumer.group.name': group,
      }
      const options = { kind: SpanKind.CONSUMER, attributes }
      const parent = propagation.extract(context.active(), carrier)
      await this.#tracer.startActiveSpan(`process ${topic}`, options, parent, async (span) => {
        await this.#within(span, async () => await handler(record, ...rest))
      })
    }
  }

  async #within<T>(span: Span, act: () => Promise<T>): Promise<T> {
    try {
      return await act()
    } catch (error) {
      const reason = error instanceof Error ? error : new Error(String(error))
      span.recordException(reason)
      span.setAttributes({ 'error.type': reason.name })
      span.setStatus({ code: this.#api.SpanStatusCode.ERROR, message: reason.message })
      throw error
    } finally {
      span.end()
    }
  }
}

function operation(name: 'send' | 'process', topic: string): Attributes {
  return {
    'messaging.system': 'kafka',
    'messaging.operation.name': name,
    'messaging.operation.type': name,
    'messaging.destination.name': topic,
  }
}

function keyAttribute(key: ProducerRecord['key']): Attributes {
  return key === null || key === undefined ? {} : { 'messaging.kafka.message.key': String(key) }
}

function partitionAttributes({ partition, offset }: Pick<RecordMetadata, 'partition' | 'offset'>): Attributes {
  const place = { 'messaging.destination.partition.id': String(partition) }
  return offset < 0 ? place : { ...place, 'messaging.kafka.offset': offset }
}
