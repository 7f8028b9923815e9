/**
 * The format in which brokers send commands to the controller: JSON in the data field of an Envelope request (API key
 * 58), which only brokers of the same cluster exchange. This module performs no I/O. Ottla defines its own commands,
 * because Kafka's requests lack some of the fields that the controller needs. A controller of an earlier version
 * responds to an unknown method with UNSUPPORTED_VERSION.
 *
 *   request   { v, method, args: [...], caller?: { principal, groups: [...] | null, address } }
 *   response  { v, outcomes: [{ ok } | { error, message, pauseMs? }] }  or  { v, outcome: … } for methods with one outcome
 *
 * A map is written as { "map": [[key, value], …] }. `caller` is omitted if a broker acts on its own behalf.
 */
import { type ErrorName, isErrorName, ProtocolError } from '@ottla/protocol'
import type { Caller, ControllerClient, Outcome } from './controller-client.ts'
import { QuotaExceededError } from './mutation-quota.ts'

const VERSION = 1

export type ControllerMethod = keyof ControllerClient
export type Result = Outcome<unknown> | Outcome<unknown>[]

export interface ForwardedCall {
  readonly method: ControllerMethod
  readonly args: readonly unknown[]
  /** The client on whose behalf the call is made. Omitted if the broker acts on its own behalf. */
  readonly caller?: Caller
}

/** For each method, whether it returns a single outcome, or one outcome per entry of its first argument. */
const METHODS: { readonly [name in ControllerMethod]: 'outcomes' | 'outcome' } = {
  createTopics: 'outcomes',
  deleteTopics: 'outcomes',
  createPartitions: 'outcomes',
  alterConfigs: 'outcomes',
  createAcls: 'outcomes',
  deleteAcls: 'outcome',
  alterQuotas: 'outcomes',
  alterScramUsers: 'outcomes',
  createToken: 'outcome',
  alterToken: 'outcome',
  updateFeatures: 'outcome',
  allocateProducerIds: 'outcome',
  alterPartitions: 'outcome',
  electLeaders: 'outcome',
  alterReassignments: 'outcome',
  listReassignments: 'outcome',
  unregisterBroker: 'outcome',
  reportFailedLogs: 'outcome',
}

/** Returns a client whose methods pass their name and arguments to `call`. */
export function clientOf(call: (call: ForwardedCall) => Promise<Result>): ControllerClient {
  const methods = Object.keys(METHODS) as ControllerMethod[]
  const entries = methods.map((method) => [method, (...args: readonly unknown[]) => call({ method, args })])
  return Object.fromEntries(entries) as ControllerClient
}

/** The inverse of `clientOf`: calls the named method of `client`. */
export function invokeCall(client: ControllerClient, { method, args }: ForwardedCall): Promise<Result> {
  return (client[method] as (...args: unknown[]) => Promise<Result>).apply(client, [...args])
}

export function encodeCall({ method, args, caller }: ForwardedCall): Buffer {
  const written = caller && { ...caller, groups: caller.groups && [...caller.groups] }
  return Buffer.from(JSON.stringify({ v: VERSION, method, args, caller: written }, withMaps))
}

/**
 * Decodes a forwarded call. Throws UNSUPPORTED_VERSION for an unknown method, and INVALID_REQUEST for malformed data.
 */
export function decodeCall(bytes: Buffer): ForwardedCall {
  const call = parse(bytes)
  const { method, args, caller } = call
  if (call.v !== VERSION || typeof method !== 'string' || !Object.hasOwn(METHODS, method)) {
    throw new ProtocolError('UNSUPPORTED_VERSION', `The controller does not support the command ${String(method)}`)
  }
  if (!Array.isArray(args))
    throw new ProtocolError('INVALID_REQUEST', 'Malformed forwarded command: the arguments are missing')
  const known = { method: method as ControllerMethod, args }
  return caller === undefined ? known : { ...known, caller: callerOf(caller) }
}

/**
 * Parses the caller. A malformed caller is rejected rather than ignored, because a command without a caller runs with
 * the permissions of the broker itself. Missing groups are unknown.
 */
function callerOf(value: unknown): Caller {
  const { principal, groups = null, address } = (value ?? {}) as Fields
  if (typeof principal !== 'string' || typeof address !== 'string') {
    throw new ProtocolError(
      'INVALID_REQUEST',
      'Malformed forwarded command: the principal or address of the caller is missing',
    )
  }
  if (groups === null) return { principal, groups, address }
  if (!Array.isArray(groups) || !groups.every((group) => typeof group === 'string')) {
    throw new ProtocolError('INVALID_REQUEST', 'Malformed forwarded command: the groups of the caller are not names')
  }
  return { principal, groups: new Set(groups), address }
}

/** Encodes a result. The format is chosen by method, because a single outcome can itself be an array. */
export function encodeResult(method: ControllerMethod, result: Result): Buffer {
  const isOne = METHODS[method] === 'outcome'
  const body = isOne ? { outcome: written(result) } : { outcomes: (result as Outcome<unknown>[]).map(written) }
  return Buffer.from(JSON.stringify({ v: VERSION, ...body }, withMaps))
}

export function decodeResult(method: ControllerMethod, bytes: Buffer): Result {
  const result = parse(bytes)
  if (METHODS[method] === 'outcome') return read(result.outcome)
  if (!Array.isArray(result.outcomes))
    throw new ProtocolError('UNKNOWN_SERVER_ERROR', 'Malformed response from the controller')
  return result.outcomes.map(read)
}

/** Returns the same error for each command of a call. */
export function failAll(call: ForwardedCall, error: ProtocolError): Result {
  if (METHODS[call.method] === 'outcome') return error
  return (call.args[0] as readonly unknown[]).map(() => error)
}

/** A subset of the commands of a call. */
export interface PartOfCall {
  readonly call: ForwardedCall
  /** Merges the outcomes of these commands into the outcomes of the whole call. */
  readonly complete: (result: Result) => Result
}

/** The commands of a call that were rejected with NOT_CONTROLLER, or null if there are none. */
export function rejectedPart(call: ForwardedCall, result: Result): PartOfCall | null {
  const isRejected = (one: unknown): boolean => one instanceof ProtocolError && one.error === 'NOT_CONTROLLER'
  if (METHODS[call.method] === 'outcome') return isRejected(result) ? { call, complete: (later) => later } : null
  const outcomes = result as Outcome<unknown>[]
  return partOf(call, outcomes, isRejected)
}

/**
 * Executes the commands that `rejectionOf` does not reject. `rejectionOf` is called for each command, or once if the
 * method has a single outcome.
 */
export async function invokeAuthorized(
  client: ControllerClient,
  call: ForwardedCall,
  rejectionOf: (command: unknown) => ProtocolError | null,
): Promise<Result> {
  const [first] = call.args
  if (METHODS[call.method] === 'outcome') return rejectionOf(first) ?? (await invokeCall(client, call))
  const rejections = (first as readonly unknown[]).map(rejectionOf)
  const part = partOf(call, rejections, (rejection) => rejection === null)
  return part === null ? rejections : part.complete(await invokeCall(client, part.call))
}

/** Returns the part of a call that consists of the commands whose outcomes match the predicate. */
function partOf(
  call: ForwardedCall,
  outcomes: readonly Outcome<unknown>[],
  isMeant: (outcome: Outcome<unknown>) => boolean,
): PartOfCall | null {
  const indexes = outcomes.flatMap((outcome, i) => (isMeant(outcome) ? [i] : []))
  if (indexes.length === 0) return null
  const [commands, ...others] = call.args
  return {
    call: { ...call, args: [indexes.map((i) => (commands as readonly unknown[])[i]), ...others] },
    complete: (later) => {
      const whole = [...outcomes]
      for (const [n, i] of indexes.entries()) whole[i] = (later as Outcome<unknown>[])[n]!
      return whole
    },
  }
}

interface Written {
  readonly ok?: unknown
  readonly error?: string
  readonly message?: string
  /** The throttle time of a QuotaExceededError. */
  readonly pauseMs?: number
}

function written(outcome: Outcome<unknown>): Written {
  if (!(outcome instanceof ProtocolError)) return { ok: outcome }
  const { error, message } = outcome
  return outcome instanceof QuotaExceededError ? { error, message, pauseMs: outcome.pauseMs } : { error, message }
}

function read(value: unknown): Outcome<unknown> {
  const { ok, error, message, pauseMs } = value as Written
  if (error === undefined) return ok
  if (pauseMs !== undefined) return new QuotaExceededError(pauseMs)
  const name: ErrorName = isErrorName(error) ? error : 'UNKNOWN_SERVER_ERROR'
  return new ProtocolError(name, message)
}

type Fields = { readonly [name: string]: unknown }

function parse(bytes: Buffer): Fields {
  try {
    return JSON.parse(bytes.toString('utf8'), intoMaps) as Fields
  } catch (cause) {
    throw new ProtocolError('INVALID_REQUEST', 'Malformed inter-broker message: invalid JSON', { cause })
  }
}

function withMaps(_key: string, value: unknown): unknown {
  return value instanceof Map ? { map: [...value] } : value
}

function intoMaps(_key: string, value: unknown): unknown {
  const isMap = typeof value === 'object' && value !== null && 'map' in value && Array.isArray(value.map)
  return isMap ? new Map(value.map as [unknown, unknown][]) : value
}
