/**
 * The requests that store an object in Cloud Storage: a multipart request with the metadata and the content, or a
 * resumable upload.
 */
import { type Part, RequestError, requiredVersion, type SentPart, type UploadRequest } from '../bucket/bucket-api.ts'
import { createMd5, md5Of, updateInSlices } from '../bucket/content-hash.ts'
import { malformed, type Reply, ResponseError, type RestClient, type RestRequest } from '../bucket/rest-client.ts'

export const UPLOAD_ID_NAME = 'ottla-upload'
const JSON_TYPE = 'application/json; charset=UTF-8'
const CONTENT_TYPE = 'application/octet-stream'
const RESUME_INCOMPLETE = 308
/** The statuses of an upload session that has expired, that the service has given up, or that was canceled. */
const SESSION_GONE = [404, 410, 499]

export class GoogleUpload {
  readonly #client: RestClient
  readonly #path: string
  readonly #upload: UploadRequest

  constructor(client: RestClient, bucket: string, upload: UploadRequest) {
    this.#client = client
    this.#path = `/upload/storage/v1/b/${bucket}/o`
    this.#upload = upload
  }

  async whole(content: Buffer): Promise<string> {
    const { id, signal, onUnknownOutcome } = this.#upload
    // The content cannot contain the boundary, because the ID is random and new.
    const boundary = `ottla-${id}`
    const section = (type: string): string => `--${boundary}\r\nContent-Type: ${type}\r\n\r\n`
    const head = `${section(JSON_TYPE)}${this.#resource(await md5Of(content))}\r\n${section(CONTENT_TYPE)}`
    const reply = await this.#client.send({
      method: 'POST',
      path: this.#path,
      query: this.#query('multipart'),
      signal,
      onUnknownOutcome,
      headers: { 'content-type': `multipart/related; boundary=${boundary}` },
      body: [Buffer.from(head), content, Buffer.from(`\r\n--${boundary}--\r\n`)],
    })
    return generationOf(reply)
  }

  /** An abandoned session needs no cleanup: it is not billed, and expires after a week. */
  async inParts(): Promise<string> {
    const session = await this.#begin()
    const md5 = createMd5()
    const send = async (part: Part) => {
      if (md5 !== null) await updateInSlices(md5, part.content)
      const isLast = part.position + part.content.length === this.#upload.size
      const hash = isLast && md5 !== null ? `md5=${md5.digest('base64')}` : undefined
      return await this.#sendPart(part, { session, isLast, hash })
    }
    const sent = await this.#upload.sendParts(send, { isSerial: true }).catch((error: unknown) => {
      const isGone = error instanceof ResponseError && SESSION_GONE.includes(error.status)
      throw isGone ? new RequestError(`the upload session has ended: ${error.message}`, 'conflict') : error
    })
    return generationOf(sent.at(-1)!.reply)
  }

  /**
   * Returns the path and query of the session. Its host is ignored, so that requests go only to the configured
   * endpoint.
   */
  async #begin(): Promise<string> {
    const { size, signal } = this.#upload
    const { headers } = await this.#client.send({
      method: 'POST',
      path: this.#path,
      query: this.#query('resumable'),
      signal,
      headers: { 'content-type': JSON_TYPE, 'x-upload-content-length': String(size) },
      body: [Buffer.from(this.#resource(undefined))],
    })
    const url = URL.parse(headers.location ?? '')
    if (url === null) throw malformed('an upload session')
    return url.pathname + url.search
  }

  /**
   * A retry resends the same bytes, because the service ignores those that it has. It may also persist only the start
   * of a request.
   */
  async #sendPart(
    { position, content, signal }: Part,
    { session, isLast, hash }: { session: string; isLast: boolean; hash: string | undefined },
  ): Promise<SentPart & { readonly reply: Reply }> {
    const { size, onUnknownOutcome } = this.#upload
    const end = position + content.length
    for (let start = position; ;) {
      const request: RestRequest = {
        method: 'PUT',
        path: session,
        signal,
        accepts: RESUME_INCOMPLETE,
        headers: { 'content-range': `bytes ${start}-${end - 1}/${size}`, 'x-goog-hash': hash },
        body: [content.subarray(start - position)],
        onUnknownOutcome: isLast ? onUnknownOutcome : undefined,
      }
      const reply = await this.#upload.persist(() => this.#client.send(request), { signal })
      const persisted = Number(/^bytes=0-(\d+)$/.exec(reply.headers.range ?? '')?.[1] ?? -1) + 1
      const isComplete = isLast ? reply.status !== RESUME_INCOMPLETE : persisted === end
      if (isComplete) return { reply, wasRetried: reply.wasRetried || start > position }
      if (persisted <= start || persisted >= end) {
        throw new RequestError(`the upload session has ${persisted} bytes after ${end} were sent`, 'conflict')
      }
      start = persisted
    }
  }

  #query(uploadType: string) {
    const { key, condition } = this.#upload
    return { uploadType, name: key, ifGenerationMatch: condition.onlyIfAbsent ? '0' : condition.ifMatch }
  }

  #resource(md5Hash: string | undefined): string {
    const { key, id } = this.#upload
    // Without `no-store`, Google's caches would serve an old manifest from a public bucket for an hour.
    const fields = { contentType: CONTENT_TYPE, cacheControl: 'no-store', metadata: { [UPLOAD_ID_NAME]: id } }
    return JSON.stringify({ name: key, md5Hash, ...fields })
  }
}

export interface ObjectResource {
  readonly name: string
  /** 64-bit numbers are strings. */
  readonly generation?: string
  readonly size?: string
  readonly timeCreated: string
  readonly metadata?: Readonly<Record<string, string>>
}

/**
 * Parses a response. Any other document, such as `{}` from a proxy, is an error, so that it is never taken for an empty
 * listing.
 */
export function resourceOf<T>({ text }: Reply, kind: string): T {
  try {
    const parsed = JSON.parse(text) as T & { readonly kind?: string }
    if (parsed.kind === kind) return parsed
  } catch {
    // The error is the same as for a wrong kind.
  }
  throw malformed(`a ${kind} resource`)
}

function generationOf(reply: Reply): string {
  return requiredVersion(resourceOf<ObjectResource>(reply, 'storage#object').generation, 'generation')
}
