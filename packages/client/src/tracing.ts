/**
 * Creates spans for sent and processed records, with OpenTelemetry's Kafka messaging attributes. The trace context is
 * propagated in the record headers by the application's propagator: W3C `traceparent` by default. The application
 * passes its own copy of `@opentelemetry/api`, so this package does not depend on it.
 */
import { asError } from '@ottla/base'
import type { NewRecordHeader } from '@ottla/protocol/records'
import type { ConsumerRecord, FetchedBatch } from './consumer/fetched-batch.ts'
import type { RecordMetadata } from './producer/delivery-reports.ts'
import type { ProducerRecord } from './producer/producer-record.ts'

type Attributes = Record<string, string | number | boolean>
type Carrier = Record<string, string>
type Headers = readonly NewRecordHeader[]
type Send = (topic: string, record: ProducerRecord) => Promise<RecordMetadata>
/** The fields of a record or a job that its span describes. */
type Processed = Pick<ConsumerRecord, 'topic' | 'partition' | 'offset' | 'headers'> & { readonly key?: Buffer | null }

interface Span {
  setAttributes(attributes: Attributes): unknown
  recordException(error: Error): void
  setStatus(status: { code: number; message?: string }): unknown
  end(): void
}

/** What the span of a handler call or a loop iteration describes. */
interface Processing<Context> {
  /** Null for records of several topics. */
  readonly topic: string | null
  readonly group: string | null
  readonly attributes: Attributes
  readonly parent: Context
  readonly links?: readonly object[]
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

/** The maximum number of traces that a batch's span links to. It is the default limit of OpenTelemetry's SDK. */
const LINKS_MAX = 128

/**
 * Creates OpenTelemetry spans for sent and processed records. Pass it to `Kafka` as the option `tracing`.
 *
 * The span of a batch or of a bulk consumer's call links to the traces of its records. In a group or a queue, a record
 * without a trace begins a new one. A stream adds a span for each traced input record, and one for each output record
 * that carries its headers; operators run outside these spans.
 */
export class Tracing<Context = unknown> {
  readonly #api: OpenTelemetryApi<Context>
  readonly #tracer: Tracer<Context>
  /** The records of `send` and the handlers of `process`, which must not get a second span. */
  readonly #traced = new WeakSet<object>()
  readonly #exempt = new WeakSet<object>()
  /**
   * The span of each record that the body of a `for await` loop is processing, and the context in which it is active.
   */
  readonly #inLoops = new WeakMap<object, { readonly span: Span; readonly context: Context }>()

  /** Takes the OpenTelemetry module: `import * as api from '@opentelemetry/api'`, then `new Tracing(api)`. */
  constructor(api: OpenTelemetryApi<Context>) {
    this.#api = api
    this.#tracer = api.trace.getTracer('ottla')
  }

  /**
   * Like `to.send(topic, record)`, but within a span whose trace context is added to the record's headers. For a
   * producer that only continues traces, as a queue's does. @internal
   */
  async send(to: { send: Send }, topic: string, record: ProducerRecord): Promise<RecordMetadata> {
    return await this.#startSend({ topic, record, parent: this.#api.context.active() }, async (span, traced) => {
      this.#traced.add(traced)
      return await this.#within(span, async () => {
        const stored = await to.send(topic, traced)
        span.setAttributes(partitionAttributes(stored))
        return stored
      })
    })
  }

  /**
   * Wraps a `forEach` handler so that it runs in a span that continues the record's trace. The option `tracing` of
   * `Kafka` does this for every handler. In a `for await` loop, the record has a span already, and this method makes
   * that span the active one.
   */
  process<R extends Processed = ConsumerRecord, Rest extends unknown[] = []>(
    group: string,
    handler: (record: R, ...rest: Rest) => unknown,
  ): (record: R, ...rest: Rest) => Promise<void> {
    return this.handler(group, handler) as (record: R, ...rest: Rest) => Promise<void>
  }

  /** Like `process`, but keeps the handler's result. A reader has no group. @internal */
  handler<R extends Processed, Rest extends unknown[]>(
    group: string | null,
    handler: (record: R, ...rest: Rest) => unknown,
  ): (record: R, ...rest: Rest) => unknown {
    if (this.#traced.has(handler)) return handler
    const traced = async (record: R, ...rest: Rest): Promise<unknown> => {
      const act = (): unknown => handler(record, ...rest)
      const inLoop = this.#inLoops.get(record)
      if (inLoop === undefined) return await this.#process(this.#ofRecord(group, record), act)
      const context = this.#api.context as unknown as { with(context: Context, act: () => unknown): unknown }
      try {
        return await context.with(inLoop.context, act)
      } catch (error) {
        this.#fail(inLoop.span, error)
        throw error
      }
    }
    this.#traced.add(traced)
    return traced
  }

  /** Calls `act` with the trace context and the baggage of these headers. @internal */
  continuing<T>(headers: Headers, act: () => T): T {
    // `OpenTelemetryApi` does not require this method.
    const context = this.#api.context as { with?(context: Context, act: () => T): T }
    return context.with === undefined ? act() : context.with(this.#contextIn(headers, this.#withoutSpan()), act)
  }

  /** Wraps a `forEachBatch` handler. @internal */
  batchHandler<Rest extends unknown[]>(
    group: string | null,
    handler: (batch: FetchedBatch, ...rest: Rest) => unknown,
  ): (batch: FetchedBatch, ...rest: Rest) => unknown {
    if (this.#exempt.has(handler)) return handler
    return (batch, ...rest) => this.#process(this.#ofBatch(group, batch), () => handler(batch, ...rest))
  }

  /** Gives a `forEachBatch` handler no spans, because it only passes its records on. @internal */
  exempt(handler: object): void {
    this.#exempt.add(handler)
  }

  /** Wraps the handler of a bulk consumer. @internal */
  bulkHandler<Rest extends unknown[]>(
    group: string,
    handler: (records: ConsumerRecord[], ...rest: Rest) => unknown,
  ): (records: ConsumerRecord[], ...rest: Rest) => unknown {
    return (records, ...rest) => {
      const { topic } = records[0]!
      const of = { topic: records.every((one) => one.topic === topic) ? topic : null, group }
      return this.#process(this.#ofRecords(records, of), () => handler(records, ...rest))
    }
  }

  /**
   * Gives each record or batch of a `for await` loop a span, which ends when the loop continues or exits. The span is
   * not active in the loop's body, because OpenTelemetry activates a context only for a callback. @internal
   */
  async *loop<Item extends Processed | FetchedBatch>(
    group: string | null,
    items: AsyncGenerator<Item, void, void>,
  ): AsyncGenerator<Item, void, void> {
    for await (const item of items) {
      const of = 'records' in item ? this.#ofBatch(group, item) : this.#ofRecord(group, item)
      const started = this.#startProcess(of, (span) => ({ span, context: this.#api.context.active() }))
      this.#inLoops.set(item, started)
      try {
        yield item
      } finally {
        this.#inLoops.delete(item)
        started.span.end()
      }
    }
  }

  /**
   * Runs a stream's operators for one record, and records a span if the record belongs to a trace. The span is not
   * active, because the end of one asynchronous call starts the calls of other records, which would inherit its
   * context. @internal
   */
  step<T>(group: string, record: Processed, act: () => T): T {
    if (!this.#hasContext(record.headers)) return act()
    const span = this.#startProcess(this.#ofRecord(group, record), (started) => started)
    try {
      return act()
    } catch (error) {
      this.#fail(span, error)
      throw error
    } finally {
      span.end()
    }
  }

  /**
   * Starts a span for each record, and returns the records with their trace headers. `end` ends the spans. With
   * `isRelayed`, the caller sends on behalf of others: each record continues the trace in its own headers, or gets no
   * span. @internal
   */
  startSends(topic: string, { records, isRelayed }: { records: readonly ProducerRecord[]; isRelayed: boolean }) {
    const spans: Span[] = []
    const traced = records.map((record) => {
      const { headers = [] } = record
      if (this.#traced.has(record) || (isRelayed && !this.#hasContext(headers))) return record
      const parent = isRelayed ? this.#contextIn(headers) : this.#api.context.active()
      return this.#startSend({ topic, record, parent }, (span, withContext) => {
        spans.push(span)
        return withContext
      })
    })
    const end = (outcome: { readonly stored: RecordMetadata | null } | { readonly error: unknown }): void => {
      for (const span of spans) {
        if ('error' in outcome) this.#fail(span, outcome.error)
        else if (outcome.stored !== null) span.setAttributes(partitionAttributes(outcome.stored))
        span.end()
      }
    }
    return { records: traced, end }
  }

  /**
   * Returns the headers with the active trace context, if there is one. It replaces the context of a forwarded
   * record. @internal
   */
  withActiveContext(headers: Headers): Headers {
    const { context, propagation } = this.#api
    const carrier: Carrier = {}
    propagation.inject(context.active(), carrier)
    const added = Object.entries(carrier).map(([key, value]) => ({ key, value }))
    if (added.length === 0) return headers
    const fields = propagation.fields()
    return [...headers.filter(({ key }) => !fields.includes(key)), ...added]
  }

  #startSend<T>(
    { topic, record, parent }: { topic: string; record: ProducerRecord; parent: Context },
    act: (span: Span, traced: ProducerRecord) => T,
  ): T {
    // The fields are listed explicitly, because a spread omits the getters of a class.
    const { partition, key, value, headers = [], timestampMs } = record
    const options = {
      kind: this.#api.SpanKind.PRODUCER,
      attributes: { ...operation('send', topic), ...keyAttribute(key) },
    }
    return this.#tracer.startActiveSpan(`send ${topic}`, options, parent, (span) =>
      act(span, {
        ...(partition !== undefined && { partition }),
        ...(key !== undefined && { key }),
        ...(timestampMs !== undefined && { timestampMs }),
        value,
        headers: this.withActiveContext(headers),
      }),
    )
  }

  #ofRecord(group: string | null, record: Processed): Processing<Context> {
    const attributes = { ...keyAttribute(record.key), ...partitionAttributes(record) }
    return { topic: record.topic, group, attributes, parent: this.#contextIn(record.headers, this.#parentIn(group)) }
  }

  #ofBatch(group: string | null, batch: FetchedBatch): Processing<Context> {
    const of = this.#ofRecords(batch.records(), { topic: batch.topic, group })
    return { ...of, attributes: { 'messaging.destination.partition.id': String(batch.partition), ...of.attributes } }
  }

  /** A span has one parent, so the span of several records links to their traces. */
  #ofRecords(
    records: readonly ConsumerRecord[],
    { topic, group }: Pick<Processing<Context>, 'topic' | 'group'>,
  ): Processing<Context> {
    const { getSpanContext } = this.#api.trace as { getSpanContext?: (context: Context) => object | undefined }
    const parent = this.#parentIn(group)
    const traced = records.filter(({ headers }) => this.#hasContext(headers)).slice(0, LINKS_MAX)
    const links = traced.flatMap(({ headers }) => getSpanContext?.(this.#contextIn(headers, parent)) ?? [])
    return { topic, group, attributes: { 'messaging.batch.message_count': records.length }, parent, links }
  }

  /**
   * A member of a group outlives the span in which it was started, whose trace would otherwise grow without limit. A
   * reader without a group does its caller's work, and stays in that trace.
   */
  #parentIn(group: string | null): Context {
    return group === null ? this.#api.context.active() : this.#withoutSpan()
  }

  #withoutSpan(): Context {
    const active = this.#api.context.active()
    // `OpenTelemetryApi` does not require this method.
    return (this.#api.trace as { deleteSpan?(context: Context): Context }).deleteSpan?.(active) ?? active
  }

  async #process(of: Processing<Context>, act: () => unknown): Promise<unknown> {
    return await this.#startProcess(of, (span) => this.#within(span, async () => await act()))
  }

  #startProcess<T>(of: Processing<Context>, act: (span: Span) => T): T {
    const { topic, group, parent, links = [] } = of
    const attributes = {
      ...operation('process', topic),
      ...of.attributes,
      ...(group !== null && { 'messaging.consumer.group.name': group }),
    }
    const options = { kind: this.#api.SpanKind.CONSUMER, attributes, links: links.map((context) => ({ context })) }
    return this.#tracer.startActiveSpan(topic === null ? 'process' : `process ${topic}`, options, parent, act)
  }

  #hasContext(headers: Headers): boolean {
    const fields = this.#api.propagation.fields()
    return headers.some(({ key }) => fields.includes(key))
  }

  #contextIn(headers: Headers, base = this.#api.context.active()): Context {
    const carrier = Object.fromEntries(headers.map(({ key, value }) => [key, String(value)]))
    return this.#api.propagation.extract(base, carrier)
  }

  async #within<T>(span: Span, act: () => Promise<T>): Promise<T> {
    try {
      return await act()
    } catch (error) {
      this.#fail(span, error)
      throw error
    } finally {
      span.end()
    }
  }

  #fail(span: Span, error: unknown): void {
    const reason = asError(error)
    span.recordException(reason)
    span.setAttributes({ 'error.type': reason.name })
    span.setStatus({ code: this.#api.SpanStatusCode.ERROR, message: reason.message })
  }
}

function operation(name: 'send' | 'process', topic: string | null): Attributes {
  return {
    'messaging.system': 'kafka',
    'messaging.operation.name': name,
    'messaging.operation.type': name,
    ...(topic !== null && { 'messaging.destination.name': topic }),
  }
}

function keyAttribute(key: ProducerRecord['key']): Attributes {
  return key === null || key === undefined ? {} : { 'messaging.kafka.message.key': String(key) }
}

function partitionAttributes({ partition, offset }: Pick<RecordMetadata, 'partition' | 'offset'>): Attributes {
  const ofPartition = { 'messaging.destination.partition.id': String(partition) }
  return offset < 0 ? ofPartition : { ...ofPartition, 'messaging.kafka.offset': offset }
}
