/**
 * The newest metrics of each client, for `/metrics`. Owns the limits of what clients can make the broker keep, and the form of names and
 * labels in Prometheus' text format: clients choose both.
 *
 * Names are written as OpenTelemetry's collector writes them: `org.apache.kafka.producer.record.error.total` becomes
 * `org_apache_kafka_producer_record_error_total`. Others get the prefix `client_`, so that no client can use a name of the broker.
 */
import { getOrInsert, keptText } from '@ottla/base'
import { escaped } from '@ottla/base/metrics'
import type { Point } from './otlp-metrics.ts'

/** Kafka's limit. Beyond it, the client is forgotten that has pushed nothing for the longest time. */
const CLIENTS_MAX = 16_384
/** Of all clients together. Each takes some hundred bytes. */
const SERIES_MAX = 50_000
/** And so many values of each push are looked at. */
const SERIES_PER_CLIENT_MAX = 2_000
/** With the name and all labels. */
const SERIES_LENGTH_MAX = 1_500
const TEXT_LENGTH_MAX = 200
/** What a client has pushed last is still there for a scrape after it has left. */
const AFTER_END_MS = 60_000
const KNOWN_PREFIX = 'org_apache_kafka_'
const TOO_MUCH = 'too much'

type Kind = Point['kind']
type Attribute = Point['attributes'][number]

interface Label {
  /** Null if nothing is left of it. */
  readonly name: string | null
  readonly text: string
}

/** By the name of the metric, and then by the whole series as text. */
type Series = Map<string, Map<string, number>>

interface PushedValue extends Omit<Point, 'attributes'> {
  /** The whole series. */
  readonly text: string
}

interface PushedClient {
  /** Counters stay. A gauge that is missing in a push is gone. */
  readonly series: { readonly counter: Series; gauge: Series }
  count: number
  endMs: number
}

export interface Pusher {
  readonly instanceId: string
  readonly clientId: string
  /** When its metrics are too old if nothing comes, in monotonic ms. */
  readonly endMs: number
}

export interface PushedMetricsOptions {
  readonly clientsMax?: number
  readonly seriesMax?: number
  readonly seriesPerClientMax?: number
}

export class PushedMetrics {
  readonly #clients = new Map<string, PushedClient>()
  readonly #clientsMax: number
  readonly #max: number
  readonly #perClientMax: number
  /** The series of all clients. */
  count = 0
  /** Values that were left out because of a limit. */
  leftOut = 0

  constructor(options: PushedMetricsOptions = {}) {
    this.#clientsMax = options.clientsMax ?? CLIENTS_MAX
    this.#max = options.seriesMax ?? SERIES_MAX
    this.#perClientMax = options.seriesPerClientMax ?? SERIES_PER_CLIENT_MAX
  }

  /** Ends a slice after each point. Nothing has changed before the last one. */
  *push({ instanceId, clientId, endMs }: Pusher, points: Iterable<Point | null>): Generator<void, void> {
    const values: PushedValue[] = []
    const labels = new Labels([
      ['client_instance_id', instanceId],
      ['client_id', clientId],
    ])
    let valuesLeft = this.#perClientMax
    for (const point of points) {
      yield
      if (point === null || !Number.isFinite(point.value)) continue
      const value = valuesLeft-- > 0 ? pushedValue(point, labels) : TOO_MUCH
      if (value === TOO_MUCH) this.leftOut++
      else if (value !== null) values.push(value)
    }
    const client = this.#begin(instanceId)
    client.endMs = endMs
    for (const value of values) this.#set(client, value)
  }

  /** The client that has pushed last is the last one. */
  #begin(instanceId: string): PushedClient {
    const client = this.#clients.get(instanceId) ?? {
      series: { counter: new Map(), gauge: new Map() },
      count: 0,
      endMs: 0,
    }
    this.#clients.delete(instanceId)
    this.#clients.set(instanceId, client)
    if (this.#clients.size > this.#clientsMax) this.#forget(this.#clients.keys().next().value!)
    this.#grow(client, -sizeOf(client.series.gauge))
    client.series.gauge = new Map()
    return client
  }

  #set(client: PushedClient, { kind, isDelta, value, name, text }: PushedValue): void {
    const series = client.series[kind]
    const family = series.get(name) ?? new Map<string, number>()
    const before = family.get(text)
    if (before === undefined && (this.count >= this.#max || client.count >= this.#perClientMax)) {
      this.leftOut++
      return
    }
    if (before === undefined) this.#grow(client, 1)
    family.set(text, isDelta ? (before ?? 0) + value : value)
    series.set(name, family)
  }

  #grow(client: PushedClient, count: number): void {
    client.count += count
    this.count += count
  }

  /** The client has left. */
  end(instanceId: string, nowMs: number): void {
    const client = this.#clients.get(instanceId)
    if (client !== undefined) client.endMs = Math.min(client.endMs, nowMs + AFTER_END_MS)
  }

  forgetOld(nowMs: number): void {
    for (const [id, { endMs }] of this.#clients) if (endMs <= nowMs) this.#forget(id)
  }

  #forget(instanceId: string): void {
    const client = this.#clients.get(instanceId)!
    this.#grow(client, -client.count)
    this.#clients.delete(instanceId)
  }

  /** In pieces, as there may be many. Clients may push meanwhile. */
  *texts(): Generator<string, void, void> {
    const metrics = new Map<string, { readonly kind: Kind; readonly families: ReadonlyMap<string, number>[] }>()
    for (const { series } of this.#clients.values()) {
      for (const kind of ['counter', 'gauge'] as const) {
        for (const [name, family] of series[kind]) {
          const metric = getOrInsert(metrics, name, () => ({ kind, families: [] }))
          if (metric.kind === kind) metric.families.push(family)
        }
      }
    }
    for (const [name, { kind, families }] of metrics) {
      yield `# HELP ${name} Pushed by clients\n# TYPE ${name} ${kind}\n`
      for (const family of families) yield Array.from(family, ([text, value]) => `${text} ${value}\n`).join('')
    }
  }
}

/** Null if nothing is left of the name. */
function pushedValue(point: Point, labels: Labels): PushedValue | typeof TOO_MUCH | null {
  const name = metricName(point.name)
  if (name === null) return null
  const text = `${name}{${labels.textOf(point.attributes)}}`
  return text.length > SERIES_LENGTH_MAX ? TOO_MUCH : { ...point, name, text }
}

function sizeOf(series: Series): number {
  return series.values().reduce((sum, family) => sum + family.size, 0)
}

/** Null if nothing is left of it. */
function metricName(name: string): string | null {
  const plain = plainName(name)
  if (plain === null) return null
  return plain.startsWith(KNOWN_PREFIX) ? plain : `client_${plain}`
}

/** What Prometheus allows in names of metrics and labels. Those that begin with an underscore are its own. */
function plainName(name: string): string | null {
  const plain = keptText(name, TEXT_LENGTH_MAX)
    .replaceAll(/[^A-Za-z0-9_]/g, '_')
    .replace(/^[^A-Za-z]+/, '')
  return plain === '' ? null : plain
}

/** The labels of all points of one push. */
class Labels {
  readonly #own: Point['attributes']
  /** Most attributes are the same at all points. */
  readonly #known = new Map<Attribute, Label>()

  /** `own` come last. */
  constructor(own: Point['attributes']) {
    this.#own = own
  }

  /** A later value of the same name counts. */
  textOf(attributes: Point['attributes']): string {
    const texts = new Map<string, string>()
    for (const attribute of [...attributes, ...this.#own]) {
      const { name, text } = getOrInsert(this.#known, attribute, () => labelOf(attribute))
      if (name !== null) texts.set(name, text)
    }
    return [...texts.values()].join(',')
  }
}

function labelOf([name, value]: Attribute): Label {
  const plain = plainName(name)
  return { name: plain, text: `${plain}="${escaped(value.slice(0, TEXT_LENGTH_MAX))}"` }
}
