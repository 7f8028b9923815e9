/**
 * Asks a schema registry by the REST API that the registries of Confluent, Karapace, Redpanda and Apicurio share. One call is one question:
 * it goes to each address until one answers, and is not repeated.
 */
import { type HttpClient, type HttpReply, httpRequest } from '@ottla/base/http'
import type { ClientTls } from '@ottla/base/tls'
import { SchemaRegistryError } from '../errors.ts'

export interface RegistryAddress {
  /** With http or https, and perhaps a path. Several ones belong to one registry. */
  readonly urls: readonly string[]
  /** `USER:PASSWORD`, or null. */
  readonly login: string | null
  /** Is sent instead of a login. A function is called for each request. */
  readonly token?: string | (() => string | Promise<string>) | null
  /** For https. The public authorities are trusted when left out. */
  readonly tls?: ClientTls
}

export interface Question {
  readonly path: string
  /** Is sent as JSON, with POST. */
  readonly body?: object
}

const MEDIA_TYPE = 'application/vnd.schemaregistry.v1+json'
/** Other answers of servers that are only busy, or starting. */
const BUSY: readonly number[] = [408, 425, 429]

export class RegistryConnection {
  readonly #address: RegistryAddress
  readonly #request: HttpClient
  /** The address that has answered last. */
  #current = 0

  constructor(address: RegistryAddress, request: HttpClient = httpRequest) {
    this.#address = address
    this.#request = request
  }

  /** Returns the answer from JSON. Rejects with SchemaRegistryError. */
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
      throw new SchemaRegistryError('Its address is no URL', 'refused')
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
    throw new SchemaRegistryError(`There is no token for the registry: ${reason}`, 'away', { cause })
  }
}

function answerOf({ status, body }: HttpReply): Readonly<Record<string, unknown>> {
  const answer = jsonObject(body)
  if (status === 200 && answer !== null) return answer
  const reason = typeof answer?.['message'] === 'string' ? `: ${answer['message']}` : ''
  const text = `The registry answers with ${status}${reason}`
  // Another server than a registry answers with 404 to everything. A registry gives a number, also for an id that none can have, and for a
  // GUID if it is older than these.
  const isUnknown = status === 404 && Number.isInteger(answer?.['error_code'])
  if (isUnknown) throw new SchemaRegistryError(`The registry has none${reason}`, 'unknown')
  if (status === 409) throw new SchemaRegistryError(text, 'incompatible')
  if (status === 422) throw new SchemaRegistryError(text, 'invalid')
  throw new SchemaRegistryError(text, status >= 500 || BUSY.includes(status) ? 'failing' : 'refused')
}

/** Null if the answer is that of something else. */
function jsonObject(body: string): Readonly<Record<string, unknown>> | null {
  try {
    const answer: unknown = JSON.parse(body)
    return typeof answer === 'object' && answer !== null && !Array.isArray(answer) ? { ...answer } : null
  } catch {
    return null
  }
}
