/**
 * A client for the REST API shared by the schema registries of Confluent, Karapace, Redpanda and Apicurio. Each request is sent to one
 * address after another until one responds, and is not retried.
 */
import { type HttpClient, type HttpReply, httpRequest } from '@ottla/base/http'
import type { ClientTls } from '@ottla/base/tls'
import { SchemaRegistryError } from '../errors.ts'

export interface RegistryAddress {
  /** The http or https URLs of one registry, optionally with a path. */
  readonly urls: readonly string[]
  /** `USER:PASSWORD`, or null. */
  readonly login: string | null
  /** A bearer token, sent instead of basic credentials. A function is called for each request. */
  readonly token?: string | (() => string | Promise<string>) | null
  /** TLS settings for https. By default, the public CAs are trusted. */
  readonly tls?: ClientTls
}

export interface Question {
  readonly path: string
  /** Sent as JSON, with POST. */
  readonly body?: object
}

const MEDIA_TYPE = 'application/vnd.schemaregistry.v1+json'
/** Other status codes of servers that are merely overloaded or starting. */
const BUSY: readonly number[] = [408, 425, 429]

export class RegistryConnection {
  readonly #address: RegistryAddress
  readonly #request: HttpClient
  /** The index of the address that responded last. */
  #current = 0

  constructor(address: RegistryAddress, request: HttpClient = httpRequest) {
    this.#address = address
    this.#request = request
  }

  /** Returns the parsed JSON response. Rejects with SchemaRegistryError. */
  async ask(question: Question): Promise<Readonly<Record<string, unknown>>> {
    const { urls } = this.#address
    const first = this.#current
    for (let attempt = 0; ; attempt++) {
      const index = (first + attempt) % urls.length
      try {
        const answer = await this.#askOne(urls[index]!, question)
        this.#current = index
        return answer
      } catch (error) {
        const isLast = attempt + 1 >= urls.length
        if (isLast || !(error instanceof SchemaRegistryError && error.isTemporary)) throw error
      }
    }
  }

  async #askOne(base: string, { path, body }: Question): Promise<Readonly<Record<string, unknown>>> {
    const text = `${base.replace(/\/+$/, '')}${path}`
    if (!/^https?:/i.test(text) || !URL.canParse(text))
      throw new SchemaRegistryError('Its address is not a URL', 'refused')
    const { tls } = this.#address
    const headers = await this.#headers(body !== undefined)
    const request = { url: new URL(text), headers, ...(tls === undefined ? {} : { tls }) }
    const reply = await this.#request(body === undefined ? request : { ...request, body: JSON.stringify(body) }).catch(
      (cause: Error) => {
        throw new SchemaRegistryError(cause.message, 'away', { cause })
      },
    )
    return answerOf(reply)
  }

  async #headers(hasBody: boolean): Promise<Record<string, string>> {
    const { login, token = null } = this.#address
    const headers: Record<string, string> = { accept: `${MEDIA_TYPE}, application/json` }
    if (hasBody) headers['content-type'] = MEDIA_TYPE
    if (token !== null) headers['authorization'] = `Bearer ${await tokenOf(token)}`
    else if (login !== null) headers['authorization'] = `Basic ${Buffer.from(login).toString('base64')}`
    return headers
  }
}

async function tokenOf(token: string | (() => string | Promise<string>)): Promise<string> {
  try {
    return typeof token === 'string' ? token : await token()
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause)
    throw new SchemaRegistryError(`Cannot get a token for the registry: ${reason}`, 'away', { cause })
  }
}

function answerOf({ status, body }: HttpReply): Readonly<Record<string, unknown>> {
  const answer = jsonObject(body)
  if (status === 200 && answer !== null) return answer
  const reason = typeof answer?.['message'] === 'string' ? `: ${answer['message']}` : ''
  const text = `The registry responded with ${status}${reason}`
  // A server that is not a registry responds with 404 to everything. A registry includes an error code, even for an impossible id, or for a
  // GUID if it predates GUIDs.
  const isUnknown = status === 404 && Number.isInteger(answer?.['error_code'])
  if (isUnknown) throw new SchemaRegistryError(`Not found in the registry${reason}`, 'unknown')
  if (status === 409) throw new SchemaRegistryError(text, 'incompatible')
  if (status === 422) throw new SchemaRegistryError(text, 'invalid')
  throw new SchemaRegistryError(text, status >= 500 || BUSY.includes(status) ? 'failing' : 'refused')
}

/** Returns null if the body is not a JSON object. */
function jsonObject(body: string): Readonly<Record<string, unknown>> | null {
  try {
    const answer: unknown = JSON.parse(body)
    return typeof answer === 'object' && answer !== null && !Array.isArray(answer) ? { ...answer } : null
  } catch {
    return null
  }
}
