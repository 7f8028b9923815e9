/**
 * Shows another thread which synchronous disk call is in progress (process/disk-watchdog.ts). Marking a call takes a
 * few stores to shared memory, and a copy of its path if the previous call had another.
 *
 * The memory has three 32-bit slots, followed by the path in UTF-8.
 */

/** The number of the call in progress, or 0. */
const CALL = 0
/** The number of the last call that the other thread has found to be slow. */
const SLOW_CALL = 1
const PATH_BYTES = 2
const PATH_AT = 12
/** A longer path is truncated. */
const PATH_BYTES_MAX = 4096
const CALLS_MAX = 2 ** 30

export class BlockingCalls {
  readonly memory: SharedArrayBuffer
  /** Called on the calling thread when a call has ended that was marked as slow. */
  onSlow: (path: string) => void = () => {}
  readonly #slots: Int32Array
  readonly #pathBytes: Buffer
  #path = ''
  #count = 0

  constructor(memory = new SharedArrayBuffer(PATH_AT + PATH_BYTES_MAX)) {
    this.memory = memory
    this.#slots = new Int32Array(memory, 0, PATH_AT / 4)
    this.#pathBytes = Buffer.from(memory, PATH_AT)
  }

  begin(path: string): void {
    if (path !== this.#path) {
      this.#slots[PATH_BYTES] = this.#pathBytes.write(path)
      this.#path = path
    }
    this.#count = (this.#count % CALLS_MAX) + 1
    this.#slots[CALL] = this.#count
  }

  end(): void {
    this.#slots[CALL] = 0
    if (this.#slots[SLOW_CALL] !== this.#count) return
    this.#slots[SLOW_CALL] = 0
    this.onSlow(this.#path)
  }

  /** For the other thread: a number that identifies the call in progress, or 0 if there is none. */
  get current(): number {
    return Atomics.load(this.#slots, CALL)
  }

  /** For the other thread: marks the call as slow, and returns its path. */
  markSlow(call: number): string {
    Atomics.store(this.#slots, SLOW_CALL, call)
    return this.#pathBytes.toString('utf8', 0, this.#slots[PATH_BYTES])
  }
}
