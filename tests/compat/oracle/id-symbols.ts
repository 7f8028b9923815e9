/** Collects the topic, session and producer ids from the responses of one run, and replaces them with symbols. */
import type { At } from './scenario.ts'

const TOPIC_OF_A_RUN = /^o-\d+-/
/**
 * The random member ids that brokers generate. There are two formats, and ids of the first format are often prefixed
 * with a name.
 */
const MADE_ID = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g
const MADE_SHORT_ID = /^[\w-]{22}$/
/** An id that is unknown to every broker. */
const UNKNOWN_ID = 'b3R0bGFfdW5rbm93bl9pZA'

export class SymbolTable implements At {
  readonly version: number
  readonly #prefix: string
  /** Strings that are specific to this broker, such as its directory, with the symbols that replace them. */
  readonly #places: readonly (readonly [string, string])[]
  readonly #ids = new Map<string, string>()
  readonly #sessions: number[] = []
  readonly #producers: number[] = []
  readonly #members: string[] = []
  #lastSaslMessage = ''
  #telemetry = { clientInstanceId: UNKNOWN_ID, subscriptionId: 0 }
  #token: { readonly id: string; readonly hmac: Buffer } = { id: UNKNOWN_ID, hmac: Buffer.from(UNKNOWN_ID) }

  constructor(run: { version: number; prefix: string; places: readonly (readonly [string, string])[] }) {
    this.version = run.version
    this.#prefix = run.prefix
    this.#places = run.places
  }

  readonly topic = (name: string): string => `${this.#prefix}${name}`

  readonly topicId = (name: string): string => this.#ids.get(this.topic(name)) ?? UNKNOWN_ID

  readonly session = (index: number): number => this.#sessions[index] ?? -1

  readonly producerId = (index: number): number => this.#producers[index] ?? -1

  readonly member = (index: number): string => this.#members[index] ?? UNKNOWN_ID

  readonly lastSaslMessage = (): string => this.#lastSaslMessage

  readonly telemetry = () => this.#telemetry

  readonly token = (): { id: string; hmac: Buffer } => this.#token

  /** Whether the topic belongs to another run, or is an internal topic that a broker has created meanwhile. */
  isForeign(name: string | null): boolean {
    if (name === null || name.startsWith(this.#prefix)) return false
    return TOPIC_OF_A_RUN.test(name) || name === '__transaction_state'
  }

  /** True for a group or transactional id of this run. */
  isOwn(name: string): boolean {
    return name.startsWith(this.#prefix)
  }

  /** Reads the ids from a response, before the response is compared. */
  learn(value: unknown): void {
    if (Array.isArray(value)) for (const inner of value) this.learn(inner)
    else if (value !== null && typeof value === 'object' && !Buffer.isBuffer(value)) this.#learnFields(value)
  }

  shown(text: string): string {
    let shown = text.replaceAll(this.#prefix, '@')
    for (const [place, symbol] of this.#places) shown = shown.replaceAll(place, symbol)
    for (const [i, id] of this.#members.entries())
      shown = shown.replaceAll(id, id.replace(madePart(id), `<member ${i}>`))
    return shown.replaceAll(MADE_ID, '<uuid>')
  }

  topicOfId(id: string): string {
    for (const [name, known] of this.#ids) if (known === id) return `<id of ${this.shown(name)}>`
    return id === UNKNOWN_ID ? '<unknown id>' : '<id>'
  }

  sessionSymbol(id: number): string {
    return `<session ${positionIn(this.#sessions, id)}>`
  }

  /** Returns the symbol for a broker-assigned producer id. Ids that a scenario hard-codes are returned unchanged. */
  producerSymbol(id: number): unknown {
    const position = this.#producers.indexOf(id)
    return position < 0 ? id : `<producer ${position}>`
  }

  #learnMember({ memberId }: { memberId?: unknown }): void {
    if (typeof memberId !== 'string' || memberId.startsWith(this.#prefix)) return
    if (madePart(memberId) !== '') positionIn(this.#members, memberId)
  }

  #learnFields(fields: object): void {
    if ('subscriptionId' in fields) this.#telemetry = fields as ReturnType<At['telemetry']>
    const { name, topicId, sessionId, producerId, authBytes, hmac, tokenId, ...others } = fields as Record<
      string,
      unknown
    >
    if (Buffer.isBuffer(authBytes)) this.#lastSaslMessage = authBytes.toString()
    // Lists of tokens have no fixed order.
    const isCreated = 'maxTimestampMs' in fields
    if (isCreated && Buffer.isBuffer(hmac) && hmac.length > 0) this.#token = { id: String(tokenId), hmac }
    // API versions with topic ids do not always include topic names.
    const isNamed = typeof name === 'string' && name !== ''
    if (isNamed && typeof topicId === 'string' && !/^A+$/.test(topicId)) this.#ids.set(name, topicId)
    if (typeof sessionId === 'number' && sessionId > 0) positionIn(this.#sessions, sessionId)
    if (typeof producerId === 'number' && producerId >= 0 && 'ongoingTxnProducerId' in fields) {
      positionIn(this.#producers, producerId)
    }
    // Member ids are collected only from responses to the member itself, because member lists have no fixed order.
    if ('generationId' in fields || 'heartbeatIntervalMs' in fields) this.#learnMember(fields as { memberId?: unknown })
    this.learn(Object.values(others))
  }
}

/** The broker-generated part of a member id. Names in scenarios are longer, or have a dash in the first part. */
function madePart(id: string): string {
  return id.match(MADE_ID)?.[0] ?? (MADE_SHORT_ID.test(id) ? id : '')
}

function positionIn<T>(list: T[], value: T): number {
  const position = list.indexOf(value)
  return position < 0 ? list.push(value) - 1 : position
}
