/** Answers each request of a browser or a script: first guard.ts, then the API below `/api/v1`, or a file of the pages. */
import { NodeDisk } from '@ottla/base/disk/node-disk.ts'
import { getOrInsert } from '@ottla/base/get-or-insert.ts'
import type { HttpAnswer } from '@ottla/base/network/http-server.ts'
import { Semaphore } from '@ottla/base/semaphore.ts'
import { AuthenticationError } from '@ottla/client/errors.ts'
import { RegistryConnection } from '@ottla/client/registry/registry-connection.ts'
import { Masks, RecordReader, Schemas, type SchemasTime } from '@ottla/insight/records.ts'
import { PageFiles } from './page-files.ts'
import { failureAnswer, NOT_KEPT, withHeaders } from '@ottla/service/answers.ts'
import { ApiFailure } from '@ottla/service/http-error.ts'
import { answerApi } from './server/api/router.ts'
import { Clients } from '@ottla/service/caller-clients.ts'
import { guard, type Login } from '@ottla/service/guard.ts'
import { type ConsoleSettings, settingsAt } from '@ottla/service/service-config.ts'
import type { PlainRequest } from '@ottla/server/host/thread-messages.ts'

const API = '/api/v1'
/** At a time, for all users. Each takes several times the memory of its record, and others wait. */
const OPENED_RECORDS_MAX = 8

export class ConsoleServer implements AsyncDisposable {
  readonly #settings: ConsoleSettings
  /** By the listener at which the callers are; an empty name for the console's own address. */
  readonly #clients = new Map<string, Clients>()
  readonly #files = new PageFiles(new NodeDisk())
  readonly #reader: RecordReader
  readonly #opening = new Semaphore({ permitsMax: OPENED_RECORDS_MAX })

  /** `registryTime` is for the patience with the schema registry, and for tests. */
  constructor(settings: ConsoleSettings, registryTime?: SchemasTime) {
    this.#settings = settings
    const { registry: address } = settings
    const urls = address?.url.split(',').map((url) => url.trim()) ?? []
    const registry = address ? new RegistryConnection({ ...address, urls }) : null
    this.#reader = new RecordReader(new Schemas(registry, registryTime), Masks.of(settings.masks))
  }

  async answer(request: PlainRequest, gone: AbortSignal): Promise<HttpAnswer> {
    const { caller = null } = request
    const settings = settingsAt(this.#settings, request.listener)
    const clients = getOrInsert(this.#clients, request.listener ?? '', () => new Clients(settings.cluster))
    let login: Login | null = null
    try {
      const url = urlOf(request.url)
      login = guard(request, settings)
      if (!url.pathname.startsWith(`${API}/`)) return withHeaders(this.#page(request, url.pathname))
      const { client, memory } = await clients.of({ login, caller }, gone)
      if (request.isLoginOnly === true) return { status: 204, contentType: 'text/plain', body: '' }
      const path = url.pathname.slice(API.length)
      const user = login?.user ?? caller?.principal?.replace('User:', '') ?? null
      const { readOnly } = this.#settings
      const context = {
        client,
        user,
        readOnly,
        signal: gone,
        reader: this.#reader,
        opening: this.#opening,
        memory,
        traffic: request.traffic ?? null,
      }
      const { method, body } = request
      const answer = await answerApi({ method, path, query: url.searchParams, body }, context)
      return withHeaders({ ...answer, headers: NOT_KEPT })
    } catch (error) {
      if (error instanceof AuthenticationError) clients.doubt({ login, caller })
      return failureAnswer(error)
    }
  }

  #page({ method, headers }: PlainRequest, path: string): HttpAnswer {
    const file = this.#files.find(path)
    if (file === null) throw new ApiFailure(404, `There is no ${path}`)
    if (method !== 'GET' && method !== 'HEAD')
      throw new ApiFailure(405, `${path} answers to GET`, { allow: ['GET', 'HEAD'] })
    const { contentType, etag, body, isMissing = false } = file
    if (isMissing) return { status: 404, contentType, body }
    // A proxy that compresses the pages marks the tag as weak: W/"…".
    const isKnown = headers['if-none-match']?.includes(etag) === true
    return { status: isKnown ? 304 : 200, contentType, headers: { etag }, body: isKnown ? '' : body }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const clients of this.#clients.values()) await clients[Symbol.asyncDispose]()
  }
}

/** Some proxies send the whole address. A path may begin with two slashes, and is none. */
function urlOf(text: string): URL {
  const whole = text.startsWith('/') ? `http://console${text}` : text
  if (URL.canParse(whole, 'http://console')) return new URL(whole, 'http://console')
  throw new ApiFailure(400, 'The address of the request cannot be read')
}
