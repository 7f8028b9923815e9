/** Owns what all admin operations share: which broker to ask, when to retry, and errors that say what has failed. */

import {
  type AnyApi,
  type ErrorName,
  errorName,
  ProtocolError,
  type RequestInputOf,
  type ResponseOf,
} from '@ottla/protocol'
import { abortOf } from '../abort.ts'
import type { Client } from '../client.ts'
import { isUnknownHost } from '../connections.ts'
import { BrokersUnreachableError } from '../errors.ts'
import { isLostConnection, isRetriable, retryRequest } from '../retry.ts'

export interface AdminOptions {
  /** For all attempts together, in ms. 30,000 when left out. */
  readonly timeoutMs?: number
  /** Ends the wait for an answer. What was asked for may be done all the same. */
  readonly signal?: AbortSignal
}

/** The outcome for one of several things. */
export interface Outcome {
  readonly name: string
  readonly error: ProtocolError | null
}

/**
 * For one change that has the same result if it is made twice. If the answer is lost, the request is sent again. If the
 * cluster then says that there is nothing to change, the first attempt has done it.
 */
export class RetryState {
  /** Why an attempt had no answer; null if each had one. */
  lost: unknown = null
}

export interface ControllerCall<A extends AnyApi> {
  readonly api: A
  readonly request: RequestInputOf<A>
  readonly reads: boolean
  readonly retryState?: RetryState
  readonly versionMin?: number
  readonly codes: (answer: ResponseOf<A>) => readonly number[]
}

export const ADMIN_TIMEOUT_MS = 30_000
/** A broker that answers at the end of its own timeout is still heard. */
const ANSWER_MARGIN_MS = 1000

/** The name of a new broker may become known a moment later. After this time it counts as wrong, in ms. */
const UNKNOWN_HOST_MS_MAX = 3000

/**
 * Asks any broker, which forwards requests for the controller. After a lost connection only requests that change nothing
 * are repeated, and those with `retryState`.
 */
export async function ask<A extends AnyApi>(
  client: Client,
  call: Pick<ControllerCall<A>, 'api' | 'request' | 'reads' | 'retryState' | 'versionMin'> & {
    nodeId?: number
    versionMax?: number
  },
  options: AdminOptions,
): Promise<ResponseOf<A>> {
  const { timeoutMs = ADMIN_TIMEOUT_MS } = options
  const abort = abortOf(options)
  const { api, request, reads, nodeId, versionMin, versionMax, retryState } = call
  const lane = reads ? 'main' : 'change'
  const attempt = async (): Promise<ResponseOf<A>> => {
    const { connections } = client
    const connecting = nodeId === undefined ? connections.any({ lane, ...abort }) : connections.to(nodeId, lane, abort)
    const connection = await connecting
    const bounds = {
      ...(versionMin !== undefined && { versionMin }),
      ...(versionMax !== undefined && { versionMax }),
      ...abort,
    }
    try {
      return await connection.request(api, request, { timeoutMs: timeoutMs + ANSWER_MARGIN_MS, ...bounds })
    } catch (error) {
      if (retryState !== undefined && isLostConnection(error)) retryState.lost ??= error
      throw error
    }
  }
  const { clock } = client.ports
  const startMs = clock.monotonicMs()
  const isHopeless = (error: unknown): boolean =>
    error instanceof BrokersUnreachableError ||
    (isUnknownHost(error) && clock.monotonicMs() - startMs >= UNKNOWN_HOST_MS_MAX)
  const mayBeDone = (): boolean => retryState !== undefined && retryState.lost !== null
  const canRetry = (error: unknown): boolean => isRetriable(error) && (mayBeDone() || (reads && !isHopeless(error)))
  try {
    return await retryRequest(client, attempt, { timeoutMs, canRetry, ...abort })
  } catch (error) {
    // A later error would sound as if nothing had been changed.
    throw mayBeDone() && isRetriable(error) ? retryState!.lost : error
  }
}

/**
 * As `ask`, for requests that only the controller can serve. Brokers of a cluster with ZooKeeper do not forward them.
 * If all error codes of the response say so, nothing was changed, and the controller itself is asked, once.
 */
export async function askController<A extends AnyApi>(
  client: Client,
  call: ControllerCall<A>,
  options: AdminOptions,
): Promise<ResponseOf<A>> {
  const answer = await ask(client, call, options)
  const codes = call.codes(answer)
  if (codes.length === 0 || codes.some((code) => errorName(code) !== 'NOT_CONTROLLER')) return answer
  await client.metadata.refresh(abortOf(options))
  const { controllerId: nodeId } = client.metadata
  return nodeId < 0 ? answer : await ask(client, { ...call, nodeId }, options)
}

interface Answered<One extends Outcome> {
  readonly outcomes: readonly One[]
  /** How long the broker reads nothing from this client, in ms. */
  readonly throttleTimeMs: number
}

/**
 * Sends what was refused because of this client's quota for changes again when the client has paid, as Java's admin client does.
 * Gives up if the time limit ends before.
 */
export async function withinQuota<Item extends string | { readonly name: string }, One extends Outcome>(
  client: Client,
  items: readonly Item[],
  {
    options,
    send,
  }: { options: AdminOptions; send: (items: readonly Item[], left: AdminOptions) => Promise<Answered<One>> },
): Promise<One[]> {
  const { clock, timers } = client.ports
  const deadlineMs = clock.monotonicMs() + (options.timeoutMs ?? ADMIN_TIMEOUT_MS)
  const answer = await send(items, options)
  const outcomes = [...answer.outcomes]
  let pauseMs = answer.throttleTimeMs
  while (true) {
    const refused = new Set(outcomes.filter(isBeyondQuota).map(({ name }) => name))
    pauseMs = Math.max(pauseMs, client.backoff.firstMs)
    const timeoutMs = deadlineMs - clock.monotonicMs() - pauseMs
    if (refused.size === 0 || timeoutMs <= 0) return outcomes
    await timers.sleep(pauseMs, abortOf(options))
    const again = items.filter((item) => refused.has(typeof item === 'string' ? item : item.name))
    const next = await send(again, { ...options, timeoutMs })
    const byName = new Map(next.outcomes.map((outcome) => [outcome.name, outcome]))
    for (const [i, { name }] of outcomes.entries())
      if (refused.has(name)) outcomes[i] = byName.get(name) ?? outcomes[i]!
    pauseMs = next.throttleTimeMs
  }
}

function isBeyondQuota({ error }: Outcome): boolean {
  return error?.error === 'THROTTLING_QUOTA_EXCEEDED'
}

/** As `errorOf`, but null if the change was made by an attempt without an answer: these errors then say so. */
export function errorUnlessDone(
  { lost }: RetryState,
  done: ErrorName,
  outcome: { what: string; code: number; message?: string | null },
): ProtocolError | null {
  return lost !== null && errorName(outcome.code) === done ? null : errorOf(outcome.what, outcome.code, outcome.message)
}

/** Null for success. Otherwise an error that says what was tried, why it failed, and what the broker has said. */
export function errorOf(what: string, code: number, message: string | null = null): ProtocolError | null {
  if (code === 0) return null
  const error = errorName(code)
  const reason = message === null || message === '' ? new ProtocolError(error).message : message
  const beginning = `Cannot ${what}: `
  // Some messages of brokers say it already.
  return new ProtocolError(error, `${reason.startsWith(beginning) ? '' : beginning}${reason} (${error})`)
}

/** For requests to the coordinator of a group. */
export function groupBounds(options: AdminOptions): { retryForMs: number; signal?: AbortSignal } {
  return { retryForMs: options.timeoutMs ?? ADMIN_TIMEOUT_MS, ...abortOf(options) }
}
