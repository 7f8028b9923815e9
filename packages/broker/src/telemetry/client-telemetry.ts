/**
 * Metrics that clients push to this broker (KIP-714). Specifies for each client which metrics to push and how often,
 * and stores the pushed values for `/metrics`. Enforces Kafka's rules on when a client may request its subscription or
 * push metrics.
 *
 * Brokers share no state: a client that moves to another broker requests its subscription there, and receives the same
 * subscription.
 */
import { BoundedMap } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'
import { CLIENT_METRICS_RESOURCE_KEYS, type ClientPattern, clientPattern, items } from '@ottla/config'
import { configuredNames, dynamicConfig, type MetadataImage } from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'
import {
  chargeDecompression,
  codecOf,
  crc32c,
  DecompressionError,
  decompress,
  isOutOfSteps,
  MissingModuleError,
  StepBudget,
} from '@ottla/protocol/records'
import type { OtlpReader } from './otlp-metrics.ts'
import { PushedMetrics } from './pushed-metrics.ts'

/** The maximum number of tracked clients, as in Kafka. Beyond it, the least recently active client is evicted. */
const CLIENTS_MAX = 16_384
/** The maximum number of pushes that are decoded concurrently. Each push may be as large as `telemetry.max.bytes`. */
const READING_MAX = 64
/** The steps for the frames and blocks of one push: about 20 ms. A client's metrics need a hundredth of that. */
const PUSH_STEPS_MAX = 400_000
const EXPIRY_MS_MIN = 60_000
/** A client expires after this many push intervals without a request. */
const EXPIRY_INTERVALS = 3
const EXPIRY_CHECK_MS = 10_000
/** Errors after which a client may request its subscription again immediately. */
const IMMEDIATE_RETRY_ERRORS: ReadonlySet<ErrorName | null> = new Set<ErrorName | null>([
  'UNKNOWN_SUBSCRIPTION_ID',
  'UNSUPPORTED_COMPRESSION_TYPE',
])

const ALL = '*'

/** A client's attributes, as seen on its connection. */
export interface TelemetryClient {
  readonly attributes: ClientAttributes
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
  /** `telemetry.max.bytes`, which limits both the compressed and the decompressed size. */
  readonly bytesMax: () => number
  readonly clock: Clock
  readonly timers: Timers
  readonly openReader: () => Promise<Pick<OtlpReader, 'read'>>
}

interface Instance {
  readonly effective: EffectiveSubscription
  /** The version of the subscriptions from which the client's effective subscription was computed. */
  readonly version: number
  requestedMs: number
  pushedMs: number
  isTerminating: boolean
  lastError: ErrorName | null
  endMs: number
}

export class ClientTelemetry {
  readonly pushed = new PushedMetrics()
  /** The number of pushes by outcome. */
  readonly pushes = { stored: 0, throttled: 0, refused: 0 }
  readonly #options: ClientTelemetryOptions
  /** The number of pushes that are being decoded. */
  #readingCount = 0
  /** The client instances, ordered from least to most recently active. */
  readonly #instances = new BoundedMap<string, Instance>(CLIENTS_MAX)
  /** The most recently active client on each connection. */
  readonly #byConnection = new Map<number, string>()
  #configs: MetadataImage['configs'] | null = null
  #revisions = ''
  #subscriptions: readonly Subscription[] = []
  #version = 0
  #nextExpiryCheckMs = -Infinity

  constructor(options: ClientTelemetryOptions) {
    this.#options = options
  }

  /** The number of clients that have requested a subscription. */
  get count(): number {
    return this.#instances.size
  }

  /** Returns the client's effective subscription, or an error. */
  getSubscription(client: TelemetryClient): EffectiveSubscription | ErrorName {
    const nowMs = this.#options.clock.monotonicMs()
    const instance = this.#instanceOf(client, nowMs)
    const { requestedMs, pushedMs, lastError, effective } = instance
    const isEarly = nowMs - Math.max(requestedMs, pushedMs) < effective.intervalMs
    if (isEarly && !IMMEDIATE_RETRY_ERRORS.has(lastError)) return 'THROTTLING_QUOTA_EXCEEDED'
    if (!isEarly) instance.requestedMs = nowMs
    instance.lastError = null
    return effective
  }

  /**
   * Handles PushTelemetry. Returns the error, or null on success. The request's bytes are not used after this function
   * has returned.
   */
  push(client: TelemetryClient, push: Push): Promise<ErrorName | null> | ErrorName | null {
    const nowMs = this.#options.clock.monotonicMs()
    const instance = this.#instanceOf(client, nowMs)
    const unpacked = this.#pushError(instance, push, nowMs) ?? this.#unpack(push)
    instance.isTerminating = push.terminating
    if (typeof unpacked === 'string') {
      instance.lastError = unpacked
      if (unpacked === 'THROTTLING_QUOTA_EXCEEDED') this.pushes.throttled++
      else this.pushes.refused++
      return unpacked
    }
    instance.lastError = null
    // Ignore the data of a client that has no subscribed metrics. Such a client has nothing to push, but may still send
    // data.
    const isWanted = unpacked.length > 0 && instance.effective.metrics.length > 0
    return isWanted ? this.#store(client, instance, unpacked) : null
  }

  /** Returns the error with which to reject a push, or null. The checks run in the same order as in Kafka. */
  #pushError(instance: Instance, { subscriptionId, terminating, metrics }: Push, nowMs: number): ErrorName | null {
    if (instance.isTerminating) return 'INVALID_REQUEST'
    const { requestedMs, pushedMs, effective } = instance
    // The first push after GetTelemetrySubscriptions may come early, because clients add jitter to the push interval.
    const isInTime = requestedMs > pushedMs || nowMs - pushedMs >= effective.intervalMs
    if (isInTime) instance.pushedMs = nowMs
    else if (!terminating) return 'THROTTLING_QUOTA_EXCEEDED'
    if (subscriptionId !== effective.id) return 'UNKNOWN_SUBSCRIPTION_ID'
    if (metrics.length > this.#options.bytesMax()) return 'TELEMETRY_TOO_LARGE'
    return this.#readingCount >= READING_MAX ? 'THROTTLING_QUOTA_EXCEEDED' : null
  }

  /** Decompresses the pushed metrics. The result is a copy that shares no memory with the request. */
  #unpack({ compressionType, metrics }: Push): Buffer | ErrorName {
    const codec = codecOf(compressionType)
    if (codec === undefined) return 'UNSUPPORTED_COMPRESSION_TYPE'
    if (codec === 'none' || metrics.length === 0) return Buffer.from(metrics)
    try {
      chargeDecompression(codec, metrics, new StepBudget(PUSH_STEPS_MAX))
      return decompress(codec, metrics, { maxBytes: this.#options.bytesMax() })
    } catch (error) {
      if (isOutOfSteps(error)) return 'TELEMETRY_TOO_LARGE'
      if (error instanceof MissingModuleError) return 'UNSUPPORTED_COMPRESSION_TYPE'
      if (!(error instanceof DecompressionError)) throw error
      return error.kind === 'too-large' ? 'TELEMETRY_TOO_LARGE' : 'INVALID_RECORD'
    }
  }

  async #store(
    { attributes, closed }: TelemetryClient,
    instance: Instance,
    metrics: Buffer,
  ): Promise<ErrorName | null> {
    this.#readingCount++
    const pusher = { instanceId: attributes.client_instance_id, clientId: attributes.client_id, endMs: instance.endMs }
    try {
      const reader = await this.#options.openReader()
      await this.#options.timers.scheduler.finish('background', this.pushed.push(pusher, reader.read(metrics)))
      if (instance.isTerminating || closed.aborted)
        this.pushed.end(pusher.instanceId, this.#options.clock.monotonicMs())
      this.pushes.stored++
      return null
    } catch {
      // The Protobuf library throws several types of error for malformed messages.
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
    const id = client.attributes.client_instance_id
    const known = this.#instances.get(id)
    const instance = known?.version === this.#version ? known : this.#begin(client)
    instance.endMs = nowMs + Math.max(EXPIRY_MS_MIN, EXPIRY_INTERVALS * instance.effective.intervalMs)
    this.#instances.set(id, instance)
    this.#watch(client)
    return instance
  }

  /** Registers a client that is new, or whose subscriptions have changed. */
  #begin({ attributes }: TelemetryClient): Instance {
    const times = { requestedMs: -Infinity, pushedMs: -Infinity, endMs: Infinity }
    const effective = effectiveSubscription(attributes, this.#subscriptions)
    return { ...times, effective, version: this.#version, isTerminating: false, lastError: null }
  }

  /**
   * Registers a listener for the closing of the connection. Each connection has only one listener, even if several
   * client instances use it.
   */
  #watch({ attributes, connectionId, closed }: TelemetryClient): void {
    const isKnown = this.#byConnection.has(connectionId)
    this.#byConnection.set(connectionId, attributes.client_instance_id)
    if (!isKnown) closed.addEventListener('abort', () => this.#left(connectionId), { once: true })
  }

  #left(connectionId: number): void {
    const id = this.#byConnection.get(connectionId)!
    this.#byConnection.delete(connectionId)
    this.#instances.delete(id)
    this.pushed.end(id, this.#options.clock.monotonicMs())
  }

  /** Removes expired clients. This scans all clients, so it runs periodically instead of on each request. */
  #forgetOld(nowMs: number): void {
    if (nowMs < this.#nextExpiryCheckMs) return
    this.#nextExpiryCheckMs = nowMs + EXPIRY_CHECK_MS
    this.pushed.forgetOld(nowMs)
    for (const [id, { endMs }] of this.#instances) if (endMs <= nowMs) this.#instances.delete(id)
  }

  /** The metrics of all clients for `/metrics`, in chunks. */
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

/** The attributes by which a subscription selects clients, named as in its `match` setting. */
interface ClientAttributes {
  readonly client_instance_id: string
  readonly client_id: string
  readonly client_software_name: string
  readonly client_software_version: string
  readonly client_source_address: string
  readonly client_source_port: string
}

interface Subscription {
  /** Metric name prefixes, or `*` for all metrics, as in the setting. */
  readonly metrics: readonly string[]
  readonly intervalMs: number
  /**
   * A client must match all of these patterns. If null, no client matches, because an invalid pattern was stored before
   * patterns were validated.
   */
  readonly match: readonly (readonly [fact: keyof ClientAttributes, pattern: ClientPattern])[] | null
}

/** The effective subscription of one client. */
interface EffectiveSubscription {
  /**
   * The subscription id, which is the same on every broker. A client that sends a different id must request its
   * subscription again.
   */
  readonly id: number
  /** Metric name prefixes: `*` alone for all metrics, and an empty list for none. */
  readonly metrics: readonly string[]
  readonly intervalMs: number
}

/** Parses a subscription from its settings, which `clientMetricsConfigProblem` has already validated. */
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
      const fact = item.slice(0, at).trim() as keyof ClientAttributes
      return [fact, clientPattern(item.slice(at + 1).trim(), 'The pattern of a subscription')]
    })
  } catch {
    return null
  }
}

/**
 * Computes a client's effective subscription: the union of the configured subscriptions that match the client. As in
 * Kafka, the interval is never longer than the default.
 */
function effectiveSubscription(client: ClientAttributes, subscriptions: Iterable<Subscription>): EffectiveSubscription {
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
