/**
 * Runs one scenario in one version against one broker. Returns the outcome of each step. If the broker closes a
 * connection, the next step on that connection reconnects.
 */

import { type AnyApi, correlationIdOf, decodeResponse } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { CreateDelegationToken } from '@ottla/protocol/apis/38-create-delegation-token.ts'
import { RawConnection } from '../../support/raw-connection.ts'
import { SymbolTable } from './id-symbols.ts'
import { normalised } from './normalise.ts'
import { requestBytes } from './requests.ts'
import { call, type RawStep, type RequestStep, type Scenario, type StepOptions } from './scenario.ts'

/** A broker under test. */
export interface Target {
  readonly host: string
  readonly port: number
  /** Strings that are specific to this broker, with the symbols that replace them. */
  readonly places: readonly (readonly [string, string])[]
  /** The time until a change is visible to other requests, or 0 if it is visible before its response is sent. */
  readonly propagationMs: number
  /** The highest version of each API that a step may use, by API name. Default: no limit. */
  readonly versionsMax?: Readonly<Record<string, number>>
}

/**
 * The versions for setup and verification requests. For APIs that switched to topic ids, this is the last version with
 * topic names.
 */
const AUXILIARY_VERSIONS: Readonly<Record<string, number>> = { Produce: 12, Fetch: 12 }
/** After these requests, the broker may need up to `propagationMs` to apply the change. */
const CHANGES = [19, 20, 30, 31, 33, 37, 38, 39, 40, 44, 51]
/**
 * The timeout for a broker to respond or close the connection. It guards against hangs; it is expected to expire only
 * for incomplete frames.
 */
const WAIT_MS_MAX = 5_000
const RAW_WAIT_MS_MAX = 2_000
const RETRIES_MAX = 100
const RETRY_MS = 20
/**
 * The minimum pause after a request whose response is not awaited, so that the broker can read it. Half of
 * `propagationMs` is used instead if that is longer.
 */
const TAKEN_IN_MS = 8

/** The connection for requests that are not steps of the scenario, such as creating topics. */
const SETUP = 'setup'

/** The connection used to check that the broker has read the data that was sent on the other connections. */
const PROBE = 'probe'

/** The connection whose source address differs from that of all other connections. */
export const ELSEWHERE = 'elsewhere'
export const ELSEWHERE_HOST = '127.0.0.2'

export const CLOSED = '<closed>'
export const NOTHING = '<nothing>'
const NO_REPLY = '<no reply, still open>'
const SENT = '<sent>'

export async function runScenario(scenario: Scenario, version: number, target: Target): Promise<unknown[]> {
  using run = new Run(scenario, version, target)
  return await run.whole()
}

class Run implements Disposable {
  readonly #scenario: Scenario
  readonly #target: Target
  readonly #symbols: SymbolTable
  readonly #connections = new Map<string, RawConnection>()
  #correlationId = 0

  constructor(scenario: Scenario, version: number, target: Target) {
    this.#scenario = scenario
    this.#target = target
    const prefix = `o-${scenario.api.key}-${scenario.name.replaceAll(/[^a-z0-9]+/gi, '-')}-v${version}-`
    this.#symbols = new SymbolTable({ version, prefix, places: target.places })
  }

  async whole(): Promise<unknown[]> {
    await this.#prepare()
    const outcomes: unknown[] = []
    for (const step of this.#scenario.steps) {
      outcomes.push(step.kind === 'raw' ? await this.#raw(step) : await this.#request(step))
    }
    await this.#clear()
    return outcomes
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections.values()) connection[Symbol.dispose]()
  }

  async #prepare(): Promise<void> {
    const setups = Object.entries(this.#scenario.topics ?? {})
    if (setups.length === 0) return
    const topics = setups.map(([name, { partitions = 1, configs = {} }]) => ({
      name: `@${name}`,
      numPartitions: partitions,
      replicationFactor: 1,
      assignments: [],
      configs: Object.entries(configs).map(([name, value]) => ({ name, value })),
    }))
    const on = SETUP
    const made = (await this.#request(call(CreateTopics, { topics }, { on, version: 7 }))) as { topics: object[] }
    const rejected = made.topics.filter((topic) => (topic as { errorCode: string }).errorCode !== 'NONE')
    if (rejected.length > 0)
      throw new Error(`Cannot create the topics of "${this.#scenario.name}": ${JSON.stringify(rejected)}`)
    const wanted = { topics: topics.map(({ name }) => ({ name })), allowAutoTopicCreation: false }
    await this.#request(call(Metadata, wanted, { on, version: 12, until: allLed as never }))
    // Metadata may name a leader shortly before that broker has become the leader.
    const ends = setups.map(([name, { partitions = 1 }]) => ({
      name: `@${name}`,
      partitions: Array.from({ length: partitions }, (_, partitionIndex) => ({ partitionIndex, timestamp: -1 })),
    }))
    await this.#request(
      call(ListOffsets, { replicaId: -1, topics: ends }, { on, version: 7, until: allFound as never }),
    )
    // New topics propagate to the coordinators last, and no request reveals when that propagation is complete.
    if (['groups', 'shares', 'transactions', 'guarded'].includes(this.#scenario.profile ?? 'plain'))
      await wait(this.#target.propagationMs)
  }

  /** Deletes the resources that the run has created, if the broker allows it, so that they do not accumulate. */
  async #clear(): Promise<void> {
    const { topics = {}, profile = 'plain' } = this.#scenario
    if (!['plain', 'groups', 'shares', 'transactions', 'guarded'].includes(profile) || Object.keys(topics).length === 0)
      return
    const topicNames = Object.keys(topics).map((name) => `@${name}`)
    await this.#request(call(DeleteTopics, { topicNames, timeoutMs: 10_000 }, { on: SETUP, version: 5 }))
  }

  async #request(step: RequestStep): Promise<unknown> {
    const { api, options } = step
    for (let tries = 1; ; tries++) {
      const outcome = await this.#requestOnce(step)
      if (outcome instanceof Frame) {
        const reply = outcome.decode()
        this.#symbols.learn(reply)
        if (CHANGES.includes(api.key) && options.on !== SETUP) await wait(this.#target.propagationMs)
        // Wait longer here, because Kafka must first create the token's credentials.
        if (api === CreateDelegationToken) await wait(4 * this.#target.propagationMs)
        if (options.until === undefined || options.until(reply as never) || tries === RETRIES_MAX) {
          return normalised(api, reply, this.#symbols)
        }
      } else return outcome
      await wait(RETRY_MS)
    }
  }

  async #requestOnce(step: RequestStep): Promise<Frame | string> {
    const { api, options } = step
    const version = Math.min(options.version ?? this.#versionOf(api), this.#target.versionsMax?.[api.name] ?? Infinity)
    const correlationId = ++this.#correlationId
    const clientId = options.clientId === undefined ? 'oracle' : options.clientId
    const connection = await this.#connection(options.on)
    if (options.reply === 'earlier') return await this.#take(connection, { api, version, on: options.on })
    const value = typeof step.request === 'function' ? step.request(this.#symbols) : step.request
    connection.write(requestBytes({ api, version, correlationId, clientId, value }, this.#symbols))
    if (options.reply === 'later') {
      await wait(Math.max(TAKEN_IN_MS, this.#target.propagationMs / 2))
      await this.#roundTrip()
      return SENT
    }
    if (options.silent) return await this.#checkNoResponse(connection, options)
    return await this.#take(connection, { api, version, on: options.on })
  }

  /** Performs a round trip that acts as a barrier: even a busy broker reads the earlier requests before this one. */
  async #roundTrip(): Promise<void> {
    const connection = await this.#connection(PROBE)
    const probe = { api: ApiVersions, version: 0, correlationId: 0, clientId: 'oracle', value: {} }
    connection.write(requestBytes(probe, this.#symbols))
    await within(connection.frame(), WAIT_MS_MAX)
  }

  #versionOf(api: AnyApi): number {
    if (api === this.#scenario.api) return this.#symbols.version
    return AUXILIARY_VERSIONS[api.name] ?? api.versions[1] - (api.unstableLast ? 1 : 0)
  }

  /**
   * Sends a second request that requires a response. The first response shows whether the broker responded to the
   * earlier request.
   */
  async #checkNoResponse(connection: RawConnection, options: StepOptions): Promise<string> {
    const probe = ++this.#correlationId
    const text = { api: ApiVersions, version: 0, correlationId: probe, clientId: options.clientId ?? 'oracle' }
    connection.write(requestBytes({ ...text, value: {} }, this.#symbols))
    const frame = await within(connection.frame(), WAIT_MS_MAX)
    if (frame === null) return this.#ended(CLOSED, options.on)
    if (frame === undefined) return this.#ended(NOTHING, options.on)
    return correlationIdOf(frame) === probe ? NO_REPLY : this.#ended('<a reply>', options.on)
  }

  async #raw(step: RawStep): Promise<unknown> {
    const { replies = [], on } = step.options
    const connection = await this.#connection(on)
    connection.write(step.bytes(this.#symbols))
    const outcomes: unknown[] = []
    for (const form of replies) {
      const outcome = await this.#take(connection, { version: this.#symbols.version, ...form, on })
      if (!(outcome instanceof Frame)) return [...outcomes, outcome]
      const reply = outcome.decode()
      this.#symbols.learn(reply)
      outcomes.push({ correlationId: outcome.correlationId, reply: normalised(form.api, reply, this.#symbols) })
    }
    if (replies.length > 0) return outcomes
    const frame = await within(connection.frame(), RAW_WAIT_MS_MAX)
    if (frame === undefined) return this.#ended(NOTHING, on)
    return frame === null ? this.#ended(CLOSED, on) : `<a reply of ${frame.length} bytes>`
  }

  async #take(
    connection: RawConnection,
    form: { api: AnyApi; version: number; on?: string | undefined },
  ): Promise<Frame | string> {
    const frame = await within(connection.frame(), WAIT_MS_MAX)
    if (frame === undefined) return this.#ended(NOTHING, form.on)
    return frame === null ? this.#ended(CLOSED, form.on) : new Frame(form.api, form.version, frame)
  }

  /** Closes the connection after a missing response, because later responses on it can no longer arrive. */
  #ended(outcome: string, on = 'first'): string {
    this.#connections.get(on)?.[Symbol.dispose]()
    this.#connections.delete(on)
    return outcome
  }

  async #connection(name = 'first'): Promise<RawConnection> {
    const known = this.#connections.get(name)
    if (known !== undefined && !known.isClosed) return known
    const connection = await RawConnection.open(this.#target, name === ELSEWHERE ? ELSEWHERE_HOST : undefined)
    this.#connections.set(name, connection)
    return connection
  }
}

class Frame {
  readonly #api: AnyApi
  readonly #version: number
  readonly #bytes: Buffer

  constructor(api: AnyApi, version: number, bytes: Buffer) {
    this.#api = api
    this.#version = version
    this.#bytes = bytes
  }

  get correlationId(): number {
    return correlationIdOf(this.#bytes)
  }

  /** For an unknown ApiVersions version, the broker responds with version 0 (KIP-511). */
  decode(): unknown {
    const isUnknown = this.#api === ApiVersions && this.#version > ApiVersions.versions[1]
    return decodeResponse(this.#api, isUnknown ? 0 : this.#version, this.#bytes)
  }
}

function allLed(reply: { topics: { errorCode: number; partitions: { errorCode: number; leaderId: number }[] }[] }) {
  return reply.topics.every(
    ({ errorCode, partitions }) =>
      errorCode === 0 && partitions.every((partition) => partition.errorCode === 0 && partition.leaderId >= 0),
  )
}

function allFound(reply: { topics: { partitions: { errorCode: number }[] }[] }) {
  return reply.topics.every(({ partitions }) => partitions.every(({ errorCode }) => errorCode === 0))
}

/** Resolves with undefined if the promise does not settle in time. */
async function within<T>(promise: Promise<T>, ms: number): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined
  const timedOut = new Promise<undefined>((resolve) => {
    timer = setTimeout(resolve, ms, undefined)
  })
  try {
    return await Promise.race([promise, timedOut])
  } finally {
    clearTimeout(timer)
  }
}

async function wait(ms: number): Promise<void> {
  if (ms > 0) await new Promise((resolve) => setTimeout(resolve, ms))
}
