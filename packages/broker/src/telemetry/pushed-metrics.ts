/**
 * The latest metrics of each client, for `/metrics`. Limits the amount of stored client data, and converts
 * client-supplied metric names and labels to the Prometheus text format.
 *
 * Names are converted as the OpenTelemetry collector converts them: `org.apache.kafka.producer.record.error.total`
 * becomes `org_apache_kafka_producer_record_error_total`. Other names receive the prefix `client_`, so that no client
 * can use the name of a broker metric.
 */
import { BoundedMap, getOrInsert, type LimitUse, truncatedText } from '@ottla/base'
import { escaped } from '@ottla/base/metrics'
import type { Point } from './otlp-metrics.ts'

/** The maximum number of tracked clients, as in Kafka. Beyond it, the client with the least recent push is evicted. */
const CLIENTS_MAX = 16_384
/** The maximum number of series across all clients. Each takes a few hundred bytes. */
const SERIES_MAX = 50_000
/** The maximum number of series per client, which also limits how many values are processed per push. */
const SERIES_PER_CLIENT_MAX = 2_000
/** The maximum length of a series, including its name and all labels. */
const SERIES_LENGTH_MAX = 1_500
const TEXT_LENGTH_MAX = 200
/** How long a client's last push remains available for scraping after the client has left. */
const AFTER_END_MS = 60_000
const KNOWN_PREFIX = 'org_apache_kafka_'
const LIMIT_EXCEEDED = 'too much'

type Kind = Point['kind']
type Attribute = Point['attributes'][number]

interface Label {
  /** The sanitized name, or null if it is empty. */
  readonly name: string | null
  readonly text: string
}

/** Keyed by metric name, and then by the full text of the series. */
type Series = Map<string, Map<string, number>>

interface PushedValue extends Omit<Point, 'attributes'> {
  /** The full text of the series. */
  readonly text: string
}

interface PushedClient {
  /** Counters persist across pushes. A gauge that is missing from a push is removed. */
  readonly series: { readonly counter: Series; gauge: Series }
  count: number
  endMs: number
}

export interface Pusher {
  readonly instanceId: string
  readonly clientId: string
  /** The monotonic time in ms at which the client's metrics expire unless it pushes again. */
  readonly endMs: number
}

export interface PushedMetricsOptions {
  readonly clientsMax?: number
  readonly seriesMax?: number
  readonly seriesPerClientMax?: number
}

export class PushedMetrics {
  readonly #clients: BoundedMap<string, PushedClient>
  readonly #max: number
  readonly #perClientMax: number
  /** The number of series across all clients. */
  count = 0
  /** The number of values that were dropped because of a limit. */
  leftOut = 0

  constructor(options: PushedMetricsOptions = {}) {
    this.#clients = new BoundedMap(options.clientsMax ?? CLIENTS_MAX, (client) => this.#grow(client, -client.count))
    this.#max = options.seriesMax ?? SERIES_MAX
    this.#perClientMax = options.seriesPerClientMax ?? SERIES_PER_CLIENT_MAX
  }

  limits(): LimitUse[] {
    const most = this.#clients.values().reduce((count, client) => Math.max(count, client.count), 0)
    return [
      { name: 'client_metric_series', used: this.count, max: this.#max },
      { name: 'client_metric_series_per_client', used: most, max: this.#perClientMax },
    ]
  }

  /**
   * Stores the points of a push, and yields after each point. The stored metrics do not change until the last point has
   * been read.
   */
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
      const value = valuesLeft-- > 0 ? pushedValue(point, labels) : LIMIT_EXCEEDED
      if (value === LIMIT_EXCEEDED) this.leftOut++
      else if (value !== null) values.push(value)
    }
    const client = this.#begin(instanceId)
    client.endMs = endMs
    for (const value of values) this.#set(client, value)
  }

  /** Moves the client to the end of the map, which is ordered by last push. */
  #begin(instanceId: string): PushedClient {
    const client = this.#clients.get(instanceId) ?? {
      series: { counter: new Map(), gauge: new Map() },
      count: 0,
      endMs: 0,
    }
    this.#clients.set(instanceId, client)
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

  /** Called when the client has disconnected. */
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

  /** Yields the text in chunks, because there may be many series. Clients may push in the meantime. */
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

/** Converts a data point to a series value. Returns null if the metric name is empty after sanitizing. */
function pushedValue(point: Point, labels: Labels): PushedValue | typeof LIMIT_EXCEEDED | null {
  const name = metricName(point.name)
  if (name === null) return null
  const text = `${name}{${labels.textOf(point.attributes)}}`
  return text.length > SERIES_LENGTH_MAX ? LIMIT_EXCEEDED : { ...point, name, text }
}

function sizeOf(series: Series): number {
  return series.values().reduce((sum, family) => sum + family.size, 0)
}

/** Returns the Prometheus metric name, or null if it is empty after sanitizing. */
function metricName(name: string): string | null {
  const plain = plainName(name)
  if (plain === null) return null
  return plain.startsWith(KNOWN_PREFIX) ? plain : `client_${plain}`
}

/** Sanitizes a metric or label name for Prometheus, which reserves names that begin with an underscore. */
function plainName(name: string): string | null {
  const plain = truncatedText(name, TEXT_LENGTH_MAX)
    .replaceAll(/[^A-Za-z0-9_]/g, '_')
    .replace(/^[^A-Za-z]+/, '')
  return plain === '' ? null : plain
}

/** Builds the labels for the data points in one push. */
class Labels {
  readonly #own: Point['attributes']
  /** The label for each attribute. It is cached, because most attributes are the same for all points. */
  readonly #known = new Map<Attribute, Label>()

  /** The labels in `own` are placed after the attributes of each point. */
  constructor(own: Point['attributes']) {
    this.#own = own
  }

  /** Formats the attributes as labels. If a name occurs more than once, its last value is used. */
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
