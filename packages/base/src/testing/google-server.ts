/**
 * A small server with the JSON API of Google Cloud Storage, written from its documentation: one in-memory bucket, with
 * preconditions, resumable uploads, MD5 validation, and the limit of one write a second to a key, which the emulators
 * lack.
 */
import { createHash, randomUUID } from 'node:crypto'
import type { TlsIdentity } from '../network/tls/tls-settings.ts'
import { FaultyServer, Rejection, type ServerReply, type ServerRequest } from './faulty-server.ts'

interface Resource {
  readonly name: string
  readonly md5Hash?: string | undefined
  readonly metadata?: Readonly<Record<string, string>>
}

interface StoredObject extends Resource {
  readonly content: Buffer
  readonly generation: string
  readonly timeCreated: string
}

interface Session {
  readonly resource: Resource
  readonly ifGenerationMatch: string | null
  content: Buffer
  result?: ServerReply
}

export const GOOGLE_BUCKET = 'ottla-test'
const ROUTE = /^(\/upload)?\/storage\/v1\/b\/([^/]+)\/o(?:\/([^/]+))?$/
const CHUNK_UNIT_BYTES = 256 * 1024
const REWRITE_MS = 1_000

export class GoogleServer extends FaultyServer {
  readonly objects = new Map<string, StoredObject>()
  readonly sessions = new Map<string, Session>()
  /** The clock of the rate limit. */
  nowMs: () => number = () => performance.now()
  /** The number of writes that exceeded the rate limit. */
  throttledCount = 0
  /** The maximum number of bytes that a request of a resumable upload persists. */
  persistedBytesMax = Number.POSITIVE_INFINITY
  /** The service may return shorter pages than requested. */
  pageLengthMax = 1_000
  ignoresConditions = false
  readonly #writtenMs = new Map<string, number>()
  /** Generations exceed 2^53, so a client must not convert them to numbers. */
  #generation = 2n ** 60n

  static async start({ identity = null }: { readonly identity?: TlsIdentity | null } = {}): Promise<GoogleServer> {
    return await new GoogleServer(identity).listen()
  }

  /** Stores the same content under many keys. */
  fill(keys: readonly string[], text = ''): void {
    for (const name of keys) this.#store({ name }, Buffer.from(text))
  }

  protected respond(request: ServerRequest): ServerReply {
    const { method, url } = request
    const [, upload, bucket, encoded] = ROUTE.exec(url.pathname) ?? []
    if (bucket !== GOOGLE_BUCKET) throw new Rejection(404, 'notFound: The specified bucket does not exist.')
    if (url.searchParams.has('upload_id')) return this.#resume(request)
    if (upload !== undefined) return this.#upload(request)
    if (encoded === undefined) return this.#list(url.searchParams)
    const name = decodeURIComponent(encoded)
    const found = this.objects.get(name)
    if (found === undefined) throw new Rejection(404, `notFound: No such object: ${bucket}/${name}`)
    this.#checkCondition(name, url.searchParams.get('ifGenerationMatch'))
    if (method === 'GET')
      return url.searchParams.get('alt') === 'media' ? download(found, request) : json(resourceOf(found))
    this.#countWrite(name)
    this.objects.delete(name)
    return { status: 204 }
  }

  /** The code has the form `reason: message`, or `reason`. */
  protected errorReply({ status, message: code }: Rejection): ServerReply {
    const [reason, ...rest] = code.split(': ')
    const message = rest.join(': ') || 'Told by a test'
    return json({ error: { code: status, message, errors: [{ domain: 'global', reason, message }] } })
  }

  #list(query: URLSearchParams): ServerReply {
    const from = query.get('pageToken') ?? query.get('startOffset') ?? ''
    const names = [...this.objects.keys()]
      .filter((name) => name.startsWith(query.get('prefix') ?? '') && name >= from)
      .sort()
    const length = Math.min(this.pageLengthMax, Number(query.get('maxResults')))
    const items = names.slice(0, length).map((name) => resourceOf(this.objects.get(name)!))
    return json({ kind: 'storage#objects', nextPageToken: names[length], ...(items.length > 0 && { items }) })
  }

  #upload({ url, headers, body }: ServerRequest): ServerReply {
    const ifGenerationMatch = url.searchParams.get('ifGenerationMatch')
    if (url.searchParams.get('uploadType') === 'resumable') {
      const id = randomUUID()
      this.sessions.set(id, { resource: JSON.parse(body.toString()), ifGenerationMatch, content: Buffer.alloc(0) })
      // The client must not follow this host.
      return { headers: { location: `http://127.0.0.1:9${url.pathname}${url.search}&upload_id=${id}` } }
    }
    const [, boundary] = /^multipart\/related; boundary=(.+)$/.exec(headers['content-type']!)!
    const [, resource, content, end] = `\r\n${body.toString('latin1')}`.split(`\r\n--${boundary}`)
    if (end !== '--\r\n') throw new Rejection(400, 'invalid: Missing end boundary in multipart body.')
    const bodyOf = (section: string): Buffer => Buffer.from(section.slice(section.indexOf('\r\n\r\n') + 4), 'latin1')
    return this.#finish({
      resource: JSON.parse(bodyOf(resource!).toString()),
      ifGenerationMatch,
      content: bodyOf(content!),
    })
  }

  #resume({ url, headers, body }: ServerRequest): ServerReply {
    const id = url.searchParams.get('upload_id')!
    const session = this.sessions.get(id)
    if (session === undefined) throw new Rejection(410, 'gone')
    if (session.result !== undefined) return session.result
    const [start, last, size] = /^bytes (\d+)-(\d+)\/(\d+)$/.exec(headers['content-range']!)!.slice(1).map(Number)
    const isAligned = last! + 1 === size || body.length % CHUNK_UNIT_BYTES === 0
    if (!isAligned || start! > session.content.length || last! + 1 - start! !== body.length)
      throw new Rejection(400, 'invalid')
    const added = body.subarray(session.content.length - start!).subarray(0, this.persistedBytesMax)
    session.content = Buffer.concat([session.content, added])
    if (session.content.length < size!)
      return { status: 308, headers: { range: `bytes=0-${session.content.length - 1}` } }
    // A session whose last request is rejected cannot be used again.
    this.sessions.delete(id)
    const md5Hash = /md5=([^,]+)/.exec(String(headers['x-goog-hash']))?.[1]
    session.result = this.#finish({ ...session, resource: { ...session.resource, md5Hash } })
    this.sessions.set(id, session)
    return session.result
  }

  #finish({ resource, ifGenerationMatch, content }: Session): ServerReply {
    const actual = createHash('md5').update(content).digest('base64')
    if (resource.md5Hash !== undefined && resource.md5Hash !== actual) {
      throw new Rejection(
        400,
        `invalid: Provided MD5 hash "${resource.md5Hash}" doesn't match calculated MD5 hash "${actual}".`,
      )
    }
    this.#checkCondition(resource.name, ifGenerationMatch)
    this.#countWrite(resource.name)
    return json(resourceOf(this.#store(resource, content)))
  }

  #checkCondition(name: string, wanted: string | null): void {
    if (this.ignoresConditions || wanted === null || wanted === (this.objects.get(name)?.generation ?? '0')) return
    throw new Rejection(412, 'conditionNotMet: At least one of the pre-conditions you specified did not hold.')
  }

  #countWrite(name: string): void {
    const nowMs = this.nowMs()
    if (nowMs - (this.#writtenMs.get(name) ?? Number.NEGATIVE_INFINITY) < REWRITE_MS) {
      this.throttledCount++
      throw new Rejection(
        429,
        `rateLimitExceeded: The object ${name} exceeded the rate limit for object mutation operations.`,
      )
    }
    this.#writtenMs.set(name, nowMs)
  }

  #store(resource: Resource, content: Buffer): StoredObject {
    const stored = {
      ...resource,
      content,
      generation: String(++this.#generation),
      timeCreated: new Date().toISOString(),
    }
    this.objects.set(resource.name, stored)
    return stored
  }
}

function download({ content, generation }: StoredObject, { headers }: ServerRequest): ServerReply {
  const [, from, to] = /^bytes=(\d+)-(\d+)$/.exec(headers.range ?? '')!
  if (Number(from) >= content.length) throw new Rejection(416, 'requestedRangeNotSatisfiable')
  const body = content.subarray(Number(from), Number(to) + 1)
  const range = `bytes ${from}-${Number(from) + body.length - 1}/${content.length}`
  return { status: 206, headers: { 'x-goog-generation': generation, 'content-range': range }, body }
}

function resourceOf({ content, ...fields }: StoredObject): object {
  return { kind: 'storage#object', ...fields, size: String(content.length) }
}

function json(value: object): ServerReply {
  return { headers: { 'content-type': 'application/json; charset=UTF-8' }, body: JSON.stringify(value) }
}
