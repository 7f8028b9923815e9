/**
 * Bounds the memory that the requests of one service use. There are three budgets:
 *
 * - **Bodies**: the bytes that were received or decompressed. A request that does not fit is rejected at once.
 * - **Values**: what the bodies become, such as parsed JSON and records. A route estimates this from the bytes, before
 *   it builds anything. A request waits in a queue, and reserves only once, so waiting requests cannot deadlock. Small
 *   requests never wait for large ones, and the requests of one caller take at most half, so a caller whose writes are
 *   slow delays only itself.
 * - **Responses** that callers have not read yet.
 */
import { ByteBudget, deferred, getOrInsert, type LimitUse } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import { HttpError } from './http-error.ts'

const MEBIBYTE = 1024 * 1024
/** The total size of all request bodies. */
const BODIES_BYTES_MAX = 64 * MEBIBYTE
/** An extra allowance for small requests, so that large records cannot block a configuration change. */
const SMALL_BYTES_MAX = 64 * 1024
const SMALL_BODIES_BYTES_MAX = 4 * MEBIBYTE
/** Limits each caller to a fraction of the budget, so that a slow upload cannot exhaust it. */
const CALLER_DIVISOR = 2
/**
 * The memory that large bodies become is a third of the heap, within these bounds. A request that needs more runs
 * alone, and the limits of its route bound it.
 */
export const VALUES_BYTES_MIN = 64 * MEBIBYTE
const VALUES_BYTES_MAX = 256 * MEBIBYTE
const HEAP_DIVISOR = 3
/** Requests that need at most this much have a separate budget, of SMALL_VALUES_BYTES_MAX. */
const SMALL_REQUEST_BYTES_MAX = 2 * MEBIBYTE
const SMALL_VALUES_BYTES_MAX = 16 * MEBIBYTE
/** A request that needs less does not wait. The limit on connections bounds the sum of such requests. */
const UNCOUNTED_BYTES_MAX = 16 * 1024
export const VALUES_WAIT_MS_MAX = 10_000
/** A larger response is sent only when no other response is pending. */
const RESPONSES_LENGTH_MAX = 64 * MEBIBYTE

/** After a request that has used this much memory, the thread collects its garbage. */
const LARGE_BYTES_MIN = 4 * MEBIBYTE

export interface MemoryPorts {
  readonly timers: Pick<Timers, 'after'>
  readonly heapBytesMax?: number | undefined
  readonly collectGarbage?: (() => Promise<void>) | undefined
}

/** The memory of one request. Disposing of it releases the memory. */
export interface RequestShare extends Disposable {
  /** Charges more bytes of the body. Throws HttpError if they do not fit. */
  addBody(bytes: number): void
  /** Resolves when the memory is reserved. Rejects with HttpError. May be called once. */
  reserveValues(bytes: number): Promise<void>
  /** Lowers the reservation to this size. */
  keepValues(bytes: number): void
}

/** A budget, and the share of each caller in it. */
interface Lane {
  readonly all: ByteBudget
  readonly byCaller: Map<string, ByteBudget>
}

export class RequestMemory {
  readonly #service: string
  readonly #ports: MemoryPorts
  readonly #bodyBytesByCaller = new Map<string, number>()
  #bodiesBytes = 0
  readonly #small = laneOf(SMALL_VALUES_BYTES_MAX)
  readonly #large: Lane
  readonly #responses = new ByteBudget('responses', RESPONSES_LENGTH_MAX)

  constructor(service: string, ports: MemoryPorts) {
    this.#service = service
    this.#ports = ports
    const share = Math.floor((ports.heapBytesMax ?? 0) / HEAP_DIVISOR)
    this.#large = laneOf(Math.min(VALUES_BYTES_MAX, Math.max(VALUES_BYTES_MIN, share)))
  }

  /** The bytes that the bodies and their values use now. */
  get usedBytes(): number {
    return this.#bodiesBytes + this.#small.all.usedBytes + this.#large.all.usedBytes
  }

  limits(): LimitUse[] {
    return [
      { name: 'body_bytes', used: this.#bodiesBytes, max: BODIES_BYTES_MAX },
      { name: 'value_bytes', used: this.#large.all.usedBytes, max: this.#large.all.bytesMax },
      { name: 'response_bytes', used: this.#responses.usedBytes, max: this.#responses.bytesMax },
    ]
  }

  shareOf(caller: string): RequestShare {
    let bodyBytes = 0
    let valueBytes = 0
    let isDisposed = false
    let lane = this.#small
    const keepValues = (bytes: number): void => {
      if (bytes >= valueBytes) return
      lane.all.give(valueBytes - bytes)
      releaseShare(lane, { caller, bytes: valueBytes - bytes })
      valueBytes = bytes
    }
    const requireOpen = (): void => {
      if (isDisposed) throw new HttpError(503, 'The request has ended')
    }
    return {
      addBody: (bytes) => {
        requireOpen()
        this.#requireSpace(caller, { bytes, isSmall: bodyBytes + bytes <= SMALL_BYTES_MAX })
        this.#chargeBody(caller, bytes)
        bodyBytes += bytes
      },
      reserveValues: async (bytes) => {
        if (bytes <= UNCOUNTED_BYTES_MAX) return
        lane = bytes <= SMALL_REQUEST_BYTES_MAX ? this.#small : this.#large
        await this.#reserve(lane, { caller, bytes })
        valueBytes = bytes
        // A route that has timed out may still be running.
        if (isDisposed) keepValues(0)
        requireOpen()
      },
      keepValues,
      [Symbol.dispose]: () => {
        isDisposed = true
        if (bodyBytes > 0) this.#chargeBody(caller, -bodyBytes)
        // Values use memory until they are collected, so the next large request must not start earlier.
        const collecting = bodyBytes + valueBytes >= LARGE_BYTES_MIN ? this.#ports.collectGarbage?.() : undefined
        if (collecting === undefined) keepValues(0)
        else void collecting.then(() => keepValues(0))
      },
    }
  }

  /** Charges the response until `gone` aborts. Throws HttpError if it does not fit. */
  admitResponse({ length }: string | Uint8Array, gone: AbortSignal): void {
    if (length <= SMALL_BYTES_MAX || gone.aborted) return
    if (!this.#responses.tryTake(length)) throw this.#busy('responses')
    gone.addEventListener('abort', () => this.#responses.give(length), { once: true })
  }

  async #reserve(lane: Lane, { caller, bytes }: { caller: string; bytes: number }): Promise<void> {
    const own = getOrInsert(lane.byCaller, caller, () => new ByteBudget(caller, lane.all.bytesMax / CALLER_DIVISOR))
    await this.#take(own, bytes)
    await this.#take(lane.all, bytes).catch((error) => {
      releaseShare(lane, { caller, bytes })
      throw error
    })
  }

  async #take(budget: ByteBudget, bytes: number): Promise<void> {
    const admitted = deferred<void>()
    const withdraw = budget.take(bytes, () => admitted.resolve())
    if (withdraw === null) return
    const timeout = this.#ports.timers.after(VALUES_WAIT_MS_MAX, () => {
      withdraw()
      admitted.reject(this.#busy('requests'))
    })
    await admitted.promise.finally(() => timeout.cancel())
  }

  #requireSpace(caller: string, { bytes, isSmall }: { bytes: number; isSmall: boolean }): void {
    const bytesMax = BODIES_BYTES_MAX + (isSmall ? SMALL_BODIES_BYTES_MAX : 0)
    const callerBytes = this.#bodyBytesByCaller.get(caller) ?? 0
    if (this.#bodiesBytes + bytes > bytesMax || callerBytes + bytes > bytesMax / CALLER_DIVISOR)
      throw this.#busy('requests')
  }

  #chargeBody(caller: string, bytes: number): void {
    this.#bodiesBytes += bytes
    const callerBytes = (this.#bodyBytesByCaller.get(caller) ?? 0) + bytes
    if (callerBytes === 0) this.#bodyBytesByCaller.delete(caller)
    else this.#bodyBytesByCaller.set(caller, callerBytes)
  }

  #busy(what: 'requests' | 'responses'): HttpError {
    const outcome = what === 'requests' ? '. This request has written nothing' : ''
    return new HttpError(503, `The ${this.#service} is busy with other large ${what}${outcome}: try again`)
  }
}

function laneOf(bytesMax: number): Lane {
  return { all: new ByteBudget('values of requests', bytesMax), byCaller: new Map() }
}

function releaseShare({ byCaller }: Lane, { caller, bytes }: { caller: string; bytes: number }): void {
  const own = byCaller.get(caller)!
  own.give(bytes)
  if (own.usedBytes === 0) byCaller.delete(caller)
}
