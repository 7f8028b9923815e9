/**
 * The scenario DSL. A scenario is a list of steps. A step is one request, or raw bytes, on a connection.
 * Apache Kafka and Ottla get the same steps, for every version of the scenario's API. Steps for other APIs, which
 * perform setup or verification, use a fixed version.
 *
 * In requests, a string that begins with '@' is a topic of the scenario: `@a` becomes its name, or its id in fields for
 * ids. Groups and their members are named in the same way. `#0` is the first member id that the broker generated. Every
 * run has its own topics and groups, so that runs do not affect each other. Fields that a version lacks are omitted, so
 * one value fits all versions.
 */
import type { AnyApi, RequestInputOf, VersionRange } from '@ottla/protocol'
import type { ProfileName } from './profiles.ts'

/** The values that earlier steps of the same run have collected from responses. */
export interface At {
  /** The version of the scenario's API. */
  readonly version: number
  readonly topic: (name: string) => string
  readonly topicId: (name: string) => string
  /** Fetch sessions and producer ids, in the order in which the broker returned them. */
  readonly session: (index: number) => number
  readonly producerId: (index: number) => number
  /** The member ids that the broker generated. */
  readonly member: (index: number) => string
  /** The broker's last SASL message. */
  readonly lastSaslMessage: () => string
  /** The broker's latest telemetry subscription. */
  readonly telemetry: () => { readonly clientInstanceId: string; readonly subscriptionId: number }
  /** The last delegation token that was created. */
  readonly token: () => { readonly id: string; readonly hmac: Buffer }
}

export interface StepOptions {
  /** The name of the connection to send the request on. Default: the first connection. */
  readonly on?: string
  readonly clientId?: string | null
  /** The version of the request. Default: the scenario's version. */
  readonly version?: number
  /**
   * Kafka sends no response to this request. The test compares whether a response arrived, and whether the connection
   * stays open.
   */
  readonly silent?: boolean
  /**
   * With `later`, the step does not wait for the response. With `earlier`, it sends nothing and receives that pending
   * response.
   */
  readonly reply?: 'later' | 'earlier'
  /**
   * Retries the request, up to a limit, until this predicate returns true. Used for changes that become visible a
   * moment later.
   */
  readonly until?: (reply: never) => boolean
}

export interface RequestStep {
  readonly kind: 'requestObject'
  readonly api: AnyApi
  readonly request: unknown
  readonly options: StepOptions
}

export interface RawStep {
  readonly kind: 'raw'
  /** The bytes to send, which may be complete frames, a partial frame, or empty. */
  readonly bytes: (at: At) => Buffer
  readonly options: RawOptions
}

export interface RawOptions {
  readonly on?: string
  /**
   * The APIs used to decode the responses, by default in the scenario's version. If omitted, the outcome is only
   * whether a response arrived or the connection was closed.
   */
  readonly replies?: readonly { readonly api: AnyApi; readonly version?: number }[]
}

export type Step = RequestStep | RawStep

export interface TopicSetup {
  readonly partitions?: number
  readonly configs?: { readonly [key: string]: string }
}

export interface Scenario {
  readonly name: string
  readonly api: AnyApi
  /** The rules that the scenario covers, by their numbers in rules.json. */
  readonly covers: readonly string[]
  /** Default: all versions that the broker advertises. */
  readonly versions?: VersionRange
  readonly profile?: ProfileName
  /** The topics to create before the first step. */
  readonly topics?: { readonly [name: string]: TopicSetup }
  readonly steps: readonly Step[]
}

export interface ScenarioText extends Omit<Scenario, 'api' | 'name' | 'steps'> {
  readonly steps: readonly (Step | readonly Step[])[]
}

/** Defines a named scenario for an API. */
export function scenario(api: AnyApi, name: string, text: ScenarioText): Scenario {
  return { ...text, api, name, steps: text.steps.flat() }
}

/**
 * Creates a request step. If the request is a function, it is called with the version and the values from earlier
 * responses.
 */
export function call<A extends AnyApi>(
  api: A,
  request: RequestInputOf<A> | ((at: At) => RequestInputOf<A>),
  options: StepOptions = {},
): RequestStep {
  return { kind: 'requestObject', api, request, options }
}

/** Creates a step that awaits the pending response to an earlier request on this connection. */
export function awaitResponse(api: AnyApi, on: string): RequestStep {
  return { kind: 'requestObject', api, request: {}, options: { on, reply: 'earlier' } }
}

/** Sends these bytes. The outcome is either the responses or a closed connection. */
export function raw(bytes: Buffer | ((at: At) => Buffer), options: RawOptions = {}): RawStep {
  return { kind: 'raw', bytes: typeof bytes === 'function' ? bytes : () => bytes, options }
}
