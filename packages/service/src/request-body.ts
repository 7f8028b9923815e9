/**
 * The body of a request. Nothing is read from the connection until a route asks for the body, which it does after it
 * has authorized the caller, with its own limit. Disposing of the body releases its memory.
 */
import { gunzipSync } from 'node:zlib'
import { allocateOffHeap, decodeAscii, decodeText, freeBuffer, jsonShape, markedEncoding } from '@ottla/base'
import { HttpError } from './http-error.ts'
import type { RequestShare } from './request-memory.ts'
import type { ServiceRequest } from './service-config.ts'

/** The limits of one JSON text. Parsers and encoders recurse, and a value takes far more memory than its text. */
export const JSON_DEPTH_MAX = 1_000
export const JSON_VALUES_MAX = 250_000
/**
 * The heap that a parsed value takes. An empty object, the most expensive value for its length, takes about half of
 * this.
 */
const VALUE_BYTES = 128

export interface BodyLimit {
  /** The size limit, which applies both before and after decompression. */
  readonly bytesMax: number
}

export class RequestBody implements Disposable {
  readonly #request: Pick<ServiceRequest, 'headers' | 'body'>
  readonly #share: RequestShare
  #bytes: Buffer | null = null

  constructor(request: Pick<ServiceRequest, 'headers' | 'body'>, share: RequestShare) {
    this.#request = request
    this.#share = share
  }

  /**
   * Reads the body, and decompresses gzip. The buffer is freed when the route returns. Rejects with HttpError: 413
   * above the limit, or 503 while other requests use the memory.
   */
  async bytes({ bytesMax }: BodyLimit): Promise<Buffer> {
    const coding = (this.#request.headers['content-encoding'] ?? 'identity').toLowerCase()
    if (!['identity', '', 'gzip', 'x-gzip'].includes(coding))
      throw new HttpError(415, `The content encoding ${coding} is not supported: use gzip, or no compression`)
    const sent = await this.#receive(bytesMax)
    this.#bytes = sent
    if (!coding.endsWith('gzip') || sent.length === 0) return sent
    this.#bytes = gunzipped(sent, bytesMax)
    this.#share.addBody(Math.max(0, this.#bytes.length - sent.length))
    freeBuffer(sent)
    return this.#bytes
  }

  /**
   * Reads the body as JSON, in UTF-8 or as its byte order mark says. Resolves with undefined if it is empty. Rejects as `bytes` does,
   * or with status 400.
   */
  async json(limit: BodyLimit): Promise<unknown> {
    const bytes = await this.bytes(limit)
    if (bytes.length === 0) return undefined
    const tooComplex = (reason: string): Error => new HttpError(413, `The body ${reason}`)
    await this.reserve(jsonCost(bytes, { valuesMax: JSON_VALUES_MAX, tooComplex }))
    try {
      return JSON.parse(decodeText(bytes, 'the body'))
    } catch (error) {
      const { message } = error as Error
      throw new HttpError(400, error instanceof SyntaxError ? `The body is not JSON: ${message}` : message)
    }
  }

  /**
   * Waits until this much memory is free for what the route builds from the bytes. Call it at most once, and not after
   * `json`.
   */
  reserve(bytes: number): Promise<void> {
    return this.#share.reserveValues(bytes)
  }

  /** Lowers the reservation to the memory that the route retains after parsing. */
  keep(bytes: number): void {
    this.#share.keepValues(bytes)
  }

  async #receive(bytesMax: number): Promise<Buffer> {
    const { headers, body } = this.#request
    const announced = Number(headers['content-length'] ?? 0)
    if (announced > bytesMax) throw tooLarge(bytesMax)
    this.#share.addBody(announced)
    let [whole, length] = [Buffer.allocUnsafeSlow(announced), 0]
    for await (const chunk of body instanceof Uint8Array ? [body] : body) {
      if (length + chunk.length > bytesMax) throw tooLarge(bytesMax)
      if (length + chunk.length > whole.length) {
        // A chunked body grows by doubling. Retaining its chunks would cost far more than their bytes if they were
        // tiny.
        const capacity = Math.min(bytesMax, Math.max(length + chunk.length, 2 * whole.length))
        this.#share.addBody(capacity - whole.length)
        whole = grown(whole, capacity)
      }
      whole.set(chunk, length)
      length += chunk.length
      if (length === announced) break
    }
    return whole.subarray(0, length)
  }

  [Symbol.dispose](): void {
    if (this.#bytes !== null) freeBuffer(this.#bytes)
    this.#share[Symbol.dispose]()
  }
}

/**
 * Returns the memory that parsing this JSON needs. Throws the result of `tooComplex` if it is too deep or has too many
 * values.
 */
export function jsonCost(
  bytes: Uint8Array,
  { valuesMax, tooComplex }: { readonly valuesMax: number; readonly tooComplex: (reason: string) => Error },
): number {
  const isWide = markedEncoding(bytes)?.startsWith('utf-16') === true
  const { depth, values } = jsonShape(isWide ? Buffer.from(decodeAscii(bytes)) : bytes)
  if (depth > JSON_DEPTH_MAX) throw tooComplex(`is nested more than ${JSON_DEPTH_MAX} levels deep`)
  if (values > valuesMax) throw tooComplex(`has more than ${valuesMax} JSON values`)
  // The text and its strings may each take two bytes for a character.
  return 4 * bytes.length + values * VALUE_BYTES
}

function grown(buffer: Buffer, capacity: number): Buffer<ArrayBuffer> {
  const larger = allocateOffHeap(capacity)
  buffer.copy(larger)
  freeBuffer(buffer)
  return larger
}

/**
 * Decompresses in this thread, because the asynchronous functions would occupy the thread pool that the broker's fsyncs
 * use.
 */
function gunzipped(bytes: Buffer, bytesMax: number): Buffer {
  try {
    return gunzipSync(bytes, { maxOutputLength: bytesMax })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') throw tooLarge(bytesMax)
    throw new HttpError(400, `The body is not valid gzip: ${(error as Error).message}`)
  }
}

function tooLarge(bytesMax: number): HttpError {
  return new HttpError(413, `The request is too large: the limit is ${bytesMax} bytes`)
}
