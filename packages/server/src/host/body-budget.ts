/**
 * Bounds the memory that a service's request and response bodies use outside the service's thread, where they count toward the broker's
 * memory.
 */
import type { HttpRequest } from '@ottla/base/http'
import { HttpError } from '@ottla/service/host'

/** The maximum size of a request body. It fits a record of the default maximum size, even in base64. */
const BODY_BYTES_MAX = 16 * 1024 * 1024
/** The maximum total size of all request bodies. A body is charged to the budget from its arrival until the thread has responded. */
const BODIES_BYTES_MAX = 64 * 1024 * 1024
/** An extra allowance for small requests, so that large records cannot block a configuration change. */
const SMALL_BYTES_MAX = 64 * 1024
const SMALL_BODIES_BYTES_MAX = 4 * 1024 * 1024
/** Limits each caller to a fraction of the budget, so that a slow upload cannot exhaust it. */
const CALLER_DIVISOR = 2
/**
 * The maximum total size of the responses that callers have not read yet. A larger response is sent only when no other response is pending.
 */
const RESPONSES_LENGTH_MAX = 256 * 1024 * 1024

interface Reservation {
  readonly caller: string
  readonly bytes: number
}

export class BodyBudget {
  readonly #service: string
  /** The reservations of requests that the thread has not responded to, by request id. */
  readonly #bodies = new Map<number, Reservation>()
  readonly #bytesByCaller = new Map<string, number>()
  #bodiesBytes = 0
  #responsesLength = 0

  constructor(service: string) {
    this.#service = service
  }

  /** Returns the ids of the requests that hold a reservation. */
  ids(): number[] {
    return [...this.#bodies.keys()]
  }

  /**
   * Reads the request body and charges it to the budget until `release`. Returns an error if the body is too large or the budget is
   * exhausted.
   */
  async read(request: HttpRequest, id: number): Promise<Buffer<ArrayBuffer> | HttpError> {
    const { headers, body } = request
    if (!hasBody(request)) return Buffer.alloc(0)
    const announced = Number(headers['content-length'] ?? 0)
    if (announced > BODY_BYTES_MAX) return tooLarge()
    const caller = `${request.remoteAddress} ${headers['authorization'] ?? ''}`
    if (!this.#reserve(id, { caller, bytes: announced })) return this.#busy()
    let [found, fits] = [null as Buffer | null, true]
    try {
      // A chunked body is charged as it arrives.
      found = await body(announced || BODY_BYTES_MAX, (bytes) => {
        fits = bytes <= announced || this.#reserve(id, { caller, bytes })
        return fits
      })
      return (found as Buffer<ArrayBuffer> | null) ?? (fits ? tooLarge() : this.#busy())
    } finally {
      if (found === null) this.release(id)
    }
  }

  /** Releases the budget that a request holds. Calling it again has no effect. */
  release(id: number): void {
    const known = this.#bodies.get(id)
    if (known !== undefined) this.#charge(known.caller, -known.bytes)
    this.#bodies.delete(id)
  }

  /** Charges the response to the budget until the `gone` signal aborts. Returns an error if the budget is exhausted. */
  admitResponse({ length }: string | Uint8Array, gone: AbortSignal): HttpError | null {
    if (length <= SMALL_BYTES_MAX || gone.aborted) return null
    if (this.#responsesLength > 0 && this.#responsesLength + length > RESPONSES_LENGTH_MAX) {
      return new HttpError(503, `The ${this.#service} is busy with other large responses: try again`)
    }
    this.#responsesLength += length
    const release = (): void => {
      this.#responsesLength -= length
    }
    gone.addEventListener('abort', release, { once: true })
    return null
  }

  /** Replaces the request's reservation. Returns false if the new reservation would exceed the budget. */
  #reserve(id: number, { caller, bytes }: Reservation): boolean {
    this.release(id)
    const budgetBytes = BODIES_BYTES_MAX + (bytes > SMALL_BYTES_MAX ? 0 : SMALL_BODIES_BYTES_MAX)
    const callerBytes = this.#bytesByCaller.get(caller) ?? 0
    if (this.#bodiesBytes + bytes > budgetBytes || callerBytes + bytes > budgetBytes / CALLER_DIVISOR) return false
    this.#charge(caller, bytes)
    this.#bodies.set(id, { caller, bytes })
    return true
  }

  #charge(caller: string, bytes: number): void {
    this.#bodiesBytes += bytes
    const callerBytes = (this.#bytesByCaller.get(caller) ?? 0) + bytes
    if (callerBytes === 0) this.#bytesByCaller.delete(caller)
    else this.#bytesByCaller.set(caller, callerBytes)
  }

  #busy(): HttpError {
    return new HttpError(503, `The ${this.#service} is busy with other large requests: try again`)
  }
}

function tooLarge(): HttpError {
  return new HttpError(413, `The request is too large: the limit is ${BODY_BYTES_MAX} bytes`)
}

/** Whether the request has a body. Requests without one, such as most DELETE requests, are not charged to the budget. */
export function hasBody({ method, headers }: HttpRequest): boolean {
  const isSent = headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
  return isSent && method !== 'GET' && method !== 'HEAD'
}
