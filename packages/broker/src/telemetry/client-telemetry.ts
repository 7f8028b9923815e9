/**
 * Metrics that clients push to this broker (KIP-714). Tells each client which ones to push and how often, and keeps what comes for
 * `/metrics`. Owns Kafka's rules of who may ask and push when.
 *
 * Brokers share nothing: a client that goes on at another broker asks there, and gets the same answer.
 */
import { type Clock, SlicedJobs, type Timers } from '@ottla/base/time'
import { CLIENT_METRICS_RESOURCE_KEYS, type ClientPattern, clientPattern, items } from '@ottla/config'
import { configuredNames, dynamicConfig, type MetadataImage } from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'
import { codecOf, crc32c, DecompressionError, decompress, MissingModuleError } from '@ottla/protocol/records'
import type { OtlpReader } from './otlp-metrics.ts'
import { PushedMetrics } from './pushed-metrics.ts'

/** Kafka's limit. Beyond it, the client is forgotten that has said nothing for the longest time. */
const CLIENTS_MAX = 16_384
/** Pushes that are read at the same time. Each has up to `telemetry.max.bytes`. */
const READING_MAX = 64
const SILENCE_MS_MIN = 60_000
/** So many intervals without a word, and the client is gone. */
const SILENT_INTERVALS = 3
const LOOK_MS = 10_000
/** Errors after which a client may ask again at once. */
const ASKED_AT_ONCE: ReadonlySet<ErrorName | null> = new Set<ErrorName | null>([
  'UNKNOWN_SUBSCRIPTION_ID',
  'UNSUPPORTED_COMPRESSION_TYPE',
])

const ALL = '*'

/** How a client is seen on its connection. */
export interface TelemetryClient {
  readonly facts: ClientFacts
  readonly connectionId: number
  readonly closed: AbortSignal
}

export interface Push {
  readonly subscriptionId: number
  readonly terminating: boolean
  readonly compressionType: number
  readonly metrics: Buffer
}

export interface ClientTelemetryOptions {
  readonly image: () => MetadataImage
  /** `telemetry.max.bytes`, packed and unpacked. */
  readonly bytesMax: () => number
  readonly clock: Clock
  readonly timers: Timers
  readonly openReader: () => Promise<Pick<OtlpReader, 'read'>>
}

interface Instance {
  readonly wish: Wish
  /** Of the subscriptions by which the wish was made. */
  readonly version: number
  askedMs: number
  pushedMs: number
  isTerminating: boolean
  lastError: ErrorName | null
  endMs: number
}

export class ClientTelemetry {
  readonly pushed = new PushedMetrics()
  /** Pushes by their outcome. */
  readonly pushes = { stored: 0, throttled: 0, refused: 0 }
  readonly #options: ClientTelemetryOptions
  readonly #jobs: SlicedJobs
  /** Pushes that are being read. */
  #readingCount = 0
  /** The client that was heard last is the last one. */
  readonly #instances = new Map<string, Instance>()
  /** The client that was heard last on a connection. */
  readonly #byConnection = new Map<number, string>()
  #configs: MetadataImage['configs'] | null = null
  #revisions = ''
  #subscriptions: readonly Subscription[] = []
  #version = 0
  #nextLookMs = -Infinity

  constructor(options: ClientTelemetryOptions) {
    this.#options = options
    this.#jobs = new SlicedJobs(options)
  }

  /** How many clients have asked. */
  get count(): number {
    return this.#instances.size
  }

  /** What the client shall push, or an error. */
  ask(client: TelemetryClient): Wish | ErrorName {
    const nowMs = this.#options.clock.monotonicMs()
    const instance = this.#instanceOf(client, nowMs)
    const { askedMs, pushedMs, lastError, wish } = instance
    const isEarly = nowMs - Math.max(askedMs, pushedMs) < wish.intervalMs
    if (isEarly && !ASKED_AT_ONCE.has(lastError)) return 'THROTTLING_QUOTA_EXCEEDED'
    if (!isEarly) instance.askedMs = nowMs
    instance.lastError = null
    return wish
  }

  /** Returns the error, or null. Uses the bytes only until it returns the promise. */
  push(client: TelemetryClient, push: Push): Promise<ErrorName | null> | ErrorName | null {
    const nowMs = this.#options.clock.monotonicMs()
    const instance = this.#instanceOf(client, nowMs)
    const unpacked = this.#refusal(instance, push, nowMs) ?? this.#unpack(push)
    instance.isTerminating = push.terminating
    if (typeof unpacked === 'string') {
      instance.lastError = unpacked
      if (unpacked === 'THROTTLING_QUOTA_EXCEEDED') this.pushes.throttled++
      else this.pushes.refused++
      return unpacked
    }
    instance.lastError = null
    // A client without a subscription has nothing to push. Any client may send something all the same.
    const isWanted = unpacked.length > 0 && instance.wish.metrics.length > 0
    return isWanted ? this.#store(client, instance, unpacked) : null
  }

  /** In Kafka's order. */
  #refusal(instance: Instance, { subscriptionId, terminating, metrics }: Push, nowMs: number): ErrorName | null {
    if (instance.isTerminating) return 'INVALID_REQUEST'
    const { askedMs, pushedMs, wish } = instance
    // The first push after the question may come early: clients spread their pushes.
    const isInTime = askedMs > pushedMs || nowMs - pushedMs >= wish.intervalMs
    if (isInTime) instance.pushedMs = nowMs
    else if (!terminating) return 'THROTTLING_QUOTA_EXCEEDED'
    if (subscriptionId !== wish.id) return 'UNKNOWN_SUBSCRIPTION_ID'
    if (metrics.length > this.#options.bytesMax()) return 'TELEMETRY_TOO_LARGE'
    return this.#readingCount >= READING_MAX ? 'THROTTLING_QUOTA_EXCEEDED' : null
  }

  /** Returns a copy. */
  #unpack({ compressionType, metrics }: Push): Buffer | ErrorName {
    const codec = codecOf(compressionType)
    if (codec === undefined) return 'UNSUPPORTED_COMPRESSION_TYPE'
    if (codec === 'none' || metrics.length === 0) return Buffer.from(metrics)
    try {
      return decompress(codec, metrics, { maxBytes: this.#options.bytesMax() })
    } catch (error) {
      if (error instanceof MissingModuleError) return 'UNSUPPORTED_COMPRESSION_TYPE'
      if (!(error instanceof DecompressionError)) throw error
      return error.kind === 'too-large' ? 'TELEMETRY_TOO_LARGE' : 'INVALID_RECORD'
    }
  }

  async #store({ facts, closed }: TelemetryClient, instance: Instance, metrics: Buffer): Promise<ErrorName | null> {
    this.#readingCount++
    const pusher = { instanceId: facts.client_instance_id, clientId: facts.client_id, endMs: instance.endMs }
    try {
      const reader = await this.#options.openReader()
      await this.#jobs.finish(this.pushed.push(pusher, reader.read(metrics)))
      if (instance.isTerminating || closed.aborted)
        this.pushed.end(pusher.instanceId, this.#options.clock.monotonicMs())
      this.pushes.stored++
      return null
    } catch {
      // The library throws errors of several types for bytes that are no message.
      this.pushes.refused++
      instance.lastError = 'INVALID_RECORD'
      return 'INVALID_RECORD'
    } finally {
      this.#readingCount--
    }
  }

  #instanceOf(client: TelemetryClient, nowMs: number): Instance {
    this.#readSubscriptions()
    this.#forgetOld(nowMs)
    const id = client.facts.client_instance_id
    const known = this.#instances.get(id)
    const instance = known?.version === this.#version ? known : this.#begin(client)
    instance.endMs = nowMs + Math.max(SILENCE_MS_MIN, SILENT_INTERVALS * instance.wish.intervalMs)
    this.#instances.delete(id)
    this.#instances.set(id, instance)
    this.#watch(client)
    if (this.#instances.size > CLIENTS_MAX) this.#instances.delete(this.#instances.keys().next().value!)
    return instance
  }

  /** A client that is new, or whose subscriptions have changed. */
  #begin({ facts }: TelemetryClient): Instance {
    const times = { askedMs: -Infinity, pushedMs: -Infinity, endMs: Infinity }
    const wish = wishFor(facts, this.#subscriptions)
    return { ...times, wish, version: this.#version, isTerminating: false, lastError: null }
  }

  /** One listener for each connection, however many clients it names. */
  #watch({ facts, connectionId, closed }: TelemetryClient): void {
    const isKnown = this.#byConnection.has(connectionId)
    this.#byConnection.set(connectionId, facts.client_instance_id)
    if (!isKnown) closed.addEventListener('abort', () => this.#left(connectionId), { once: true })
  }

  #left(connectionId: number): void {
    const id = this.#byConnection.get(connectionId)!
    this.#byConnection.delete(connectionId)
    this.#instances.delete(id)
    this.pushed.end(id, this.#options.clock.monotonicMs())
  }

  /** Looks at all clients, so not with each request. */
  #forgetOld(nowMs: number): void {
    if (nowMs < this.#nextLookMs) return
    this.#nextLookMs = nowMs + LOOK_MS
    this.pushed.forgetOld(nowMs)
    for (const [id, { endMs }] of this.#instances) if (endMs <= nowMs) this.#instances.delete(id)
  }

  /** The metrics of all clients for `/metrics`, in pieces. */
  texts(): Iterable<string> {
    this.#forgetOld(this.#options.clock.monotonicMs())
    return this.pushed.texts()
  }

  #readSubscriptions(): void {
    const image = this.#options.image()
    if (image.configs === this.#configs) return
    this.#configs = image.configs
    const names = configuredNames(image, 'client-metrics')
    const configs = names.map((name) => dynamicConfig(image, 'client-metrics', name))
    const revisions = names.map((name, i) => `${name} ${configs[i]!.revision}`).join('\n')
    if (revisions === this.#revisions) return
    this.#revisions = revisions
    this.#subscriptions = configs.map(({ values }) => subscriptionFrom(values))
    this.#version++
  }
}

/** What a subscription can choose clients by: the names are those in its setting `match`. */
interface ClientFacts {
  readonly client_instance_id: string
  readonly client_id: string
  readonly client_software_name: string
  readonly client_software_version: string
  readonly client_source_address: string
  readonly client_source_port: string
}

interface Subscription {
  /** Prefixes of names. `*` for all, as in the setting. */
  readonly metrics: readonly string[]
  readonly intervalMs: number
  /** All must match. Null: nobody is meant, because a pattern was stored before patterns were checked. */
  readonly match: readonly (readonly [fact: keyof ClientFacts, pattern: ClientPattern])[] | null
}

/** What one client shall push. */
interface Wish {
  /** The same on every broker. A client that names another one has to ask again. */
  readonly id: number
  /** Prefixes of names; `*` alone for all, and none for no metrics. */
  readonly metrics: readonly string[]
  readonly intervalMs: number
}

/** The values are valid: see clientMetricsConfigProblem. */
function subscriptionFrom(values: ReadonlyMap<string, string>): Subscription {
  const text = (name: string): string => values.get(name) ?? CLIENT_METRICS_RESOURCE_KEYS.get(name)!.defaultValue!
  return {
    metrics: items(text('metrics')),
    intervalMs: Number(text('interval.ms')),
    match: patternsOf(items(text('match'))),
  }
}

function patternsOf(matches: readonly string[]): Subscription['match'] {
  try {
    return matches.map((item) => {
      const at = item.indexOf('=')
      const fact = item.slice(0, at).trim() as keyof ClientFacts
      return [fact, clientPattern(item.slice(at + 1).trim(), 'The pattern of a subscription')]
    })
  } catch {
    return null
  }
}

/**
 * Which metrics a client shall push: the sum of the subscriptions that operators have configured and that match the client. Pure.
 * As in Kafka, no interval is longer than the default.
 */
function wishFor(client: ClientFacts, subscriptions: Iterable<Subscription>): Wish {
  let intervalMs = Number(CLIENT_METRICS_RESOURCE_KEYS.get('interval.ms')!.defaultValue)
  const named = new Set<string>()
  for (const subscription of subscriptions) {
    const isMeant = subscription.match?.every(([fact, pattern]) => pattern.matches(client[fact])) === true
    if (!isMeant) continue
    intervalMs = Math.min(intervalMs, subscription.intervalMs)
    for (const name of subscription.metrics) named.add(name)
  }
  const metrics = named.has(ALL) ? [ALL] : [...named].toSorted()
  const id = crc32c(Buffer.from([client.client_instance_id, intervalMs, ...metrics].join('\n'))) | 0
  return { id, metrics, intervalMs }
}
