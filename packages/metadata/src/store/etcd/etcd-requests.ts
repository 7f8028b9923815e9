/**
 * Sends a store's requests to etcd, and aborts them when the store is disposed. Rejects stale responses
 * (`revisions.ts`), so that the channel retries on another member.
 */
import type { Logger } from '@ottla/base/logging'
import { type Clock, pause, type Timers } from '@ottla/base/time'
import type { EtcdChannel } from './etcd-channel.ts'
import { EtcdError } from './etcd-errors.ts'
import * as api from './etcd-messages.ts'
import type { Method } from './grpc-schema.ts'
import { type KnownWrite, type Level, Revisions } from './revisions.ts'

export interface RequestsOptions {
  readonly channel: EtcdChannel
  /** Any key that the etcd user is authorized to read. The key does not have to exist. */
  readonly anyKey: string
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  /** Aborts when the store is disposed. In-flight requests then end without a response. */
  readonly disposed: AbortSignal
}

/** The timeout of a request, including failover. */
export const REQUEST_MS_MAX = 10_000
/**
 * The timeout after which the outcome of a commit is reported as unknown. etcd itself times out after five to seven
 * seconds.
 */
const COMMIT_MS_MAX = 8_000
/** How often a new connection checks where the current member's name leads. */
const SURVEY_INTERVAL_MS = 5_000

export class Requests {
  readonly #options: RequestsOptions
  readonly #revisions: Revisions
  /** The in-flight requests. The store closes its connections after they have completed. */
  readonly #running = new Set<Promise<unknown>>()

  constructor(options: RequestsOptions) {
    const { clock, timers, logger, channel } = options
    this.#options = options
    this.#revisions = new Revisions({ clock, timers, logger, endpoints: channel.endpoints })
  }

  /** The latest revision seen in any response or watch. */
  get latestSeen(): Level {
    return this.#revisions.latestSeen
  }

  /** Resolves when no request is in flight. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#running)
  }

  saw(write: KnownWrite): void {
    this.#revisions.saw(write)
  }

  /** Sends a request that is safe to retry. */
  call<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: { signal?: AbortSignal | undefined; accept?: (response: Response) => void } = {},
  ): Promise<Response> {
    const { channel, disposed } = this.#options
    const signal = options.signal === undefined ? disposed : AbortSignal.any([options.signal, disposed])
    return this.during(channel.call(method, request, { ...options, timeoutMs: REQUEST_MS_MAX, signal }))
  }

  /**
   * Performs a linearizable read. The revision in the response header must be at least the latest known revision, even
   * for a page that is read at an older revision.
   */
  async range(request: api.RangeRequest, signal?: AbortSignal): Promise<api.RangeResponse> {
    const response = await this.#rangeOnce(request, signal)
    for (const { key, modRevision } of response.kvs) this.#revisions.saw({ key, revision: modRevision })
    if (this.#revisions.isRollbackSuspected) await this.#confirm(signal)
    return response
  }

  async revision(signal?: AbortSignal): Promise<number> {
    const { header } = await this.range({ key: this.#options.anyKey, countOnly: true }, signal)
    return header!.revision
  }

  /**
   * Whether etcd still retains the history after the given revision, which this broker has already seen. Throws
   * StoreBroken.
   */
  async retainsHistoryAfter(revision: number): Promise<boolean> {
    if (revision === 0) return true
    this.latestSeen.raise(revision)
    await this.revision()
    await this.#confirm()
    try {
      await this.range({ key: this.#options.anyKey, countOnly: true, revision })
      return true
    } catch (error) {
      if (isCompacted(error)) return false
      throw error
    }
  }

  /**
   * Rejects with a transient EtcdError if the transaction may have been applied. After a stale response, the
   * transaction is not sent until etcd has reported the latest known revision again.
   */
  async transact(transaction: api.TxnRequest): Promise<api.TxnResponse> {
    const { channel, disposed } = this.#options
    if (this.#revisions.isRollbackSuspected) await this.revision()
    const known = this.latestSeen.value
    const sending = channel.sendOnce(api.TXN, transaction, { timeoutMs: COMMIT_MS_MAX, signal: disposed })
    const response = await this.during(sending)
    this.#revisions.accept(response.header, known)
    return response
  }

  /**
   * Makes the store fail when a name leads to another etcd cluster, although the open connections still work. Ends with
   * the store.
   */
  async followNames(): Promise<void> {
    const { channel, anyKey, timers, disposed: signal } = this.#options
    const wait = () => pause(SURVEY_INTERVAL_MS, { timers, signal })
    for (await wait(); !signal.aborted; await wait()) {
      const options = { timeoutMs: SURVEY_INTERVAL_MS, signal }
      // A refused connection says nothing about the open ones.
      const response = await channel.callAfresh(api.RANGE, { key: anyKey, countOnly: true }, options).catch(() => null)
      if (response?.header) this.#revisions.identify(response.header.clusterId)
    }
  }

  during<Result>(running: Promise<Result>): Promise<Result> {
    this.#running.add(running)
    const done = () => void this.#running.delete(running)
    running.then(done, done)
    return running
  }

  #rangeOnce(request: api.RangeRequest, signal?: AbortSignal): Promise<api.RangeResponse> {
    const known = this.latestSeen.value
    return this.call(api.RANGE, request, { signal, accept: ({ header }) => this.#revisions.accept(header, known) })
  }

  /**
   * Verifies that etcd was not rolled back by checking a known write. The revision alone is not enough, because a
   * rolled-back etcd cluster may since have reached a higher revision through new writes.
   */
  async #confirm(signal?: AbortSignal): Promise<void> {
    const { knownWrite } = this.#revisions
    if (knownWrite === null) return this.#revisions.trust()
    try {
      const { kvs } = await this.#rangeOnce(knownWrite, signal)
      this.#revisions.confirm(knownWrite, kvs[0]?.modRevision ?? 0)
    } catch (error) {
      if (!isCompacted(error)) throw error
      this.#revisions.trust()
    }
  }
}

export function isCompacted(error: unknown): boolean {
  return error instanceof EtcdError && error.isCompacted
}
