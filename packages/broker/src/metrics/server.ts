/**
 * The HTTP endpoint for operators. It serves the health checks and `/metrics`, and its owner may add other paths. While
 * the endpoint is open, it also measures the event loop delay.
 */

import type { LimitUse } from '@ottla/base'
import { type HttpHandler, type HttpResponse, HttpServer } from '@ottla/base/http'
import { EventLoopDelay, LongestTurn, processStats } from '@ottla/base/metrics'
import type { DescriptorBudget } from '@ottla/base/process'
import type { Clock, Scheduler, Timers } from '@ottla/base/time'
import type { ServerTls } from '@ottla/base/tls'
import { type LocalReplicas, outOfSyncReplicas } from './in-sync.ts'
import type { JudgedHealth } from './judged-health.ts'
import { type MetricSources, metricsText } from './metrics.ts'
import { shareMetrics } from './share-metrics.ts'
import { TopicMetrics } from './topic-metrics.ts'

const PART_LENGTH_MIN = 65_536

/** Responds to a GET request for a path of ADMIN_ROUTES. */
export type AdminPages = (path: string) => Promise<HttpResponse>

export interface AdminOptions {
  readonly host: string
  readonly port: number
  readonly certificates?: () => ServerTls
  readonly clock: Clock
  readonly timers: Timers
  readonly descriptors?: DescriptorBudget
  readonly otherPaths?: HttpHandler
  /** Additional text for /metrics. */
  readonly otherMetrics?: () => Promise<string>
  readonly judge?: () => Promise<JudgedHealth>
  /** Takes the broker's own pages, and returns those to serve. */
  readonly pages?: (own: AdminPages) => AdminPages
  readonly isReady: () => boolean
  readonly replicas: () => LocalReplicas
  /** Why a rolling restart must not continue, apart from replicas that are out of sync. Null if all is well. */
  readonly problem: () => string | null
  readonly sources: Omit<MetricSources, 'loopDelay' | 'longestTurnMs' | 'process'>
  /** Whether the metrics have a series for each partition. */
  readonly byPartition: () => boolean
}

interface AdminRoute {
  readonly path: string
  /** The description of the path in docs/reference/http-api.md. */
  readonly summary: string
  readonly respond: (broker: {
    isReady: () => boolean
    replicas: () => LocalReplicas
    problem: () => string | null
    holdMessage: () => string | undefined
    metrics: () => AsyncIterable<string>
  }) => HttpResponse
}

export const ADMIN_ROUTES: readonly AdminRoute[] = [
  {
    path: '/live',
    summary: 'Liveness probe: 200 while the process responds, or waits for a disk',
    respond: () => text(200, 'live\n'),
  },
  {
    path: '/ready',
    summary:
      'Readiness probe: 200 while the broker serves clients, otherwise 503, with the reason if the cluster is on hold',
    respond: ({ isReady, holdMessage }) =>
      isReady() ? text(200, 'ready\n') : text(503, `${holdMessage() ?? 'not ready'}\n`),
  },
  {
    path: '/in-sync',
    summary:
      "Gate for a rolling restart: 200 while the broker is ready and has a session, its replicas are in their partitions' ISRs, it has connected to another broker and been reached by one, and it has the cluster's object store and the identity provider's keys if it needs them, otherwise 503",
    respond: ({ isReady, holdMessage, replicas, problem }) => {
      if (!isReady()) return text(503, `${holdMessage() ?? 'not ready'}\n`)
      const behind = outOfSyncReplicas(replicas())
      const lag = behind.length === 0 ? null : `replicas out of sync: ${behind.length}, such as ${behind[0]}`
      const reasons = [problem(), lag].filter((reason) => reason !== null)
      return reasons.length === 0 ? text(200, 'in sync\n') : text(503, `${reasons.join('\n')}\n`)
    },
  },
  {
    path: '/metrics',
    summary: "All metrics, in Prometheus' text format",
    respond: ({ metrics }) => ({ status: 200, contentType: 'text/plain; version=0.0.4', body: metrics() }),
  },
]

export class AdminServer implements AsyncDisposable {
  readonly port: number
  /** See `HttpServer`. */
  readonly descriptor: number | null
  readonly #stack: AsyncDisposableStack

  private constructor({ port, descriptor }: HttpServer, stack: AsyncDisposableStack) {
    this.port = port
    this.descriptor = descriptor
    this.#stack = stack
  }

  static async open(options: AdminOptions): Promise<AdminServer> {
    await using stack = new AsyncDisposableStack()
    const loopDelay = stack.use(new EventLoopDelay(options)).delayMs
    const turns = stack.use(new LongestTurn())
    const { sources, clock, byPartition } = options
    const topics = new TopicMetrics({ ...sources, clock, byPartition })
    const limits = (): LimitUse[] => [
      ...sources.limits(),
      { name: 'admin_connections', used: server.connectionCount, max: server.connectionsMax },
    ]
    const shown = { ...sources, limits, loopDelay, longestTurnMs: () => turns.takeMs(), process: processStats }
    const metrics = async function* () {
      const judged = await options.judge?.()
      yield* pacedText(options.timers.scheduler, allMetrics(shown, topics.parts(judged?.groups), byPartition()))
      if (judged !== undefined) yield judged.metrics
      if (options.otherMetrics !== undefined) yield await options.otherMetrics()
    }
    const { host, port, isReady, replicas, problem, certificates, descriptors, otherPaths = onlyPages } = options
    const holdMessage = () => sources.health.failures().find(({ task }) => task === 'metadata-hold')?.message
    const routeAt = (path: string) => ADMIN_ROUTES.find((route) => route.path === path)
    const own: AdminPages = async (path) => routeAt(path)!.respond({ isReady, replicas, problem, holdMessage, metrics })
    const pages = options.pages?.(own) ?? own
    const handler: HttpHandler = (request) => {
      const path = request.url.split('?', 1)[0]!
      if (routeAt(path) === undefined) return otherPaths(request)
      return request.method === 'GET' || request.method === 'HEAD' ? pages(path) : METHOD_NOT_ALLOWED
    }
    const server = stack.use(
      await HttpServer.listen({
        host,
        port,
        respond: handler,
        descriptors,
        ...(certificates && { tls: certificates }),
      }),
    )
    return new AdminServer(server, stack.move())
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}

const METHOD_NOT_ALLOWED = text(405, 'Only GET and HEAD are supported\n')

function onlyPages({ method }: { readonly method: string }): HttpResponse {
  if (method !== 'GET' && method !== 'HEAD') return METHOD_NOT_ALLOWED
  return text(404, 'Not found. The paths are /live, /ready, /in-sync and /metrics\n')
}

function text(status: number, body: string): HttpResponse {
  return { status, contentType: 'text/plain', body }
}

function* allMetrics(
  sources: MetricSources,
  topics: Iterable<string>,
  byPartition: boolean,
): Generator<string, void, void> {
  yield metricsText(sources)
  yield shareMetrics(sources.late.shareDelivery.made, byPartition)
  yield* topics
  yield* sources.late.clientTelemetry.made?.texts() ?? []
}

/**
 * Generates a long response as background work, because any client that can reach the endpoint can send many requests
 * at once.
 */
export async function* pacedText(scheduler: Scheduler, parts: Iterable<string>): AsyncGenerator<string, void, void> {
  let text = ''
  await scheduler.next('background')
  for (const part of parts) {
    text += part
    if (scheduler.hasTime('background')) continue
    if (text.length > PART_LENGTH_MIN) {
      yield text
      text = ''
    }
    await scheduler.next('background')
  }
  yield text
}
