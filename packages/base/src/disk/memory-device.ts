/**
 * The simulated device of a MemoryDisk, through which every operation passes. Owns the injected faults, the operation
 * count, the crash point, the pending fsyncs, and the free space. It is unaware of file names and contents.
 */
import { assert } from '../assert.ts'
import { type Deferred, deferred } from '../deferred.ts'
import type { Random } from '../random.ts'
import type { Timers } from '../time/timers.ts'
import { DiskError } from './disk.ts'

/**
 * Whether each type of operation can affect the post-crash state. Such operations are counted, and a read-only disk
 * rejects them.
 */
const IS_CHANGING = {
  create: true,
  write: true,
  truncate: true,
  sync: true,
  rename: true,
  remove: true,
  makeDirectory: true,
  syncDirectory: true,
  syncFileSystem: true,
  open: false,
  read: false,
  list: false,
  stat: false,
  lock: false,
} as const

export type DiskOperation = keyof typeof IS_CHANGING

export interface DiskFault {
  readonly operation: DiskOperation
  /** The path that the fault applies to. By default it applies to any path. */
  readonly path?: string
  readonly code: string
}

/**
 * Signals the simulated crash scheduled by `crashAtOperation`. Every disk operation throws this error until `crash()`
 * is called.
 */
export class CrashError extends DiskError {
  constructor(operation: DiskOperation, path: string) {
    super(`Cannot ${operation} "${path}": the machine has crashed`, 'ECRASHED')
    this.name = 'CrashError'
  }
}

export interface SyncDelay {
  readonly timers: Timers
  readonly delayMs: (path: string) => number
}

interface WaitingSync {
  readonly done: () => void
  readonly settled: Deferred<void>
}

export class MemoryDevice {
  readOnly = false
  capacityBytes: number
  usedBytes = 0
  /**
   * The boot number, which increases with each crash. Files that were opened under an earlier boot number are stale.
   */
  boot = 0
  /** The number of mutating operations so far. */
  operations = 0
  /** The number of times that pages of a file were lost. */
  failedWritebacks = 0
  readonly #random: Random | null
  readonly #syncDelay: SyncDelay | null
  readonly #faults: DiskFault[] = []
  readonly #waitingSyncs = new Set<WaitingSync>()
  #crashAt = Infinity
  #onCrash: (() => void) | null = null
  #crashed = false
  /** Fsyncs of paths with this prefix are blocked until `releaseSyncs` is called. */
  #heldPrefix: string | null = null

  constructor(options: { random: Random | null; capacityBytes: number; syncDelay: SyncDelay | null }) {
    this.#random = options.random
    this.#syncDelay = options.syncDelay
    this.capacityBytes = options.capacityBytes
  }

  failNext(fault: DiskFault): void {
    this.#faults.push(fault)
  }

  /** The injected faults that wait for an fsync. */
  get syncFaults(): DiskFault[] {
    return this.#faults.filter(({ operation }) => operation === 'sync' || operation === 'syncDirectory')
  }

  forgetFault(fault: DiskFault): void {
    this.#faults.splice(this.#faults.indexOf(fault), 1)
  }

  /** Removes the injected faults that have not been triggered yet. */
  forgetFaults(): void {
    this.#faults.length = 0
  }

  crashAtOperation(operation: number, onCrash?: () => void): void {
    assert(this.#random !== null, 'Simulating a disk crash requires a random source')
    assert(
      operation > this.operations,
      `Cannot schedule a crash at operation ${operation}: ${this.operations} operations have already run`,
    )
    this.#crashAt = operation
    this.#onCrash = onCrash ?? null
  }

  /** Runs a disk operation. Throws if the operation triggers an injected fault or the scheduled crash. */
  perform<T>(operation: DiskOperation, path: string, run: () => T): T {
    if (this.#crashed) throw new CrashError(operation, path)
    if (this.#faults.length > 0) this.#throwFault(operation, path)
    if (!IS_CHANGING[operation]) return run()
    if (this.readOnly) throw new DiskError(`Cannot ${operation} "${path}": the disk is read-only`, 'EROFS')
    this.operations++
    if (this.operations === this.#crashAt) this.#crashDuring(operation, path, run)
    return run()
  }

  /** Allocates up to `bytes` of disk space, and returns the number of bytes allocated. */
  claim(bytes: number): number {
    const granted = Math.max(0, Math.min(bytes, this.capacityBytes - this.usedBytes))
    this.usedBytes += granted
    return granted
  }

  release(bytes: number): void {
    this.usedBytes -= bytes
  }

  /** Calls `done` when the fsync completes: immediately, after the delay, or at `releaseSyncs`. */
  endSync(path: string, done: () => void): Promise<void> {
    const isHeld = this.#heldPrefix !== null && `${path}/`.startsWith(this.#heldPrefix)
    if (!isHeld && this.#syncDelay === null) {
      done()
      return Promise.resolve()
    }
    const waiting = { done, settled: deferred<void>() }
    // Avoid an unhandled rejection: if the machine crashes during this call, the caller never receives the promise.
    waiting.settled.promise.catch(() => {})
    this.#waitingSyncs.add(waiting)
    if (!isHeld) this.#syncDelay?.timers.after(this.#syncDelay.delayMs(path), () => this.#finishSync(waiting))
    return waiting.settled.promise
  }

  get waitingSyncs(): number {
    return this.#waitingSyncs.size
  }

  holdSyncs(prefix: string): void {
    this.#heldPrefix = prefix
  }

  releaseSyncs(): void {
    this.#heldPrefix = null
    for (const waiting of [...this.#waitingSyncs]) this.#finishSync(waiting)
  }

  /** Restarts the machine after a crash. Rejects all pending fsyncs, so that no caller hangs. */
  restart(): void {
    this.boot++
    this.#crashed = false
    this.#crashAt = Infinity
    this.#heldPrefix = null
    this.forgetFaults()
    const lost = [...this.#waitingSyncs]
    this.#waitingSyncs.clear()
    for (const { settled } of lost) settled.reject(new DiskError('Cannot sync: the machine has crashed', 'ESTALE'))
  }

  #finishSync(waiting: WaitingSync): void {
    if (this.#crashed || !this.#waitingSyncs.delete(waiting)) return
    waiting.done()
    waiting.settled.resolve()
  }

  #throwFault(operation: DiskOperation, path: string): void {
    const index = this.#faults.findIndex((fault) => fault.operation === operation && (fault.path ?? path) === path)
    if (index < 0) return
    const [fault] = this.#faults.splice(index, 1)
    throw new DiskError(`Cannot ${operation} "${path}": injected ${fault!.code}`, fault!.code)
  }

  /**
   * Crashes during an operation. Whether the operation takes effect is chosen at random, and is not reported to the
   * caller.
   */
  #crashDuring(operation: DiskOperation, path: string, run: () => unknown): never {
    if (this.#random?.below(2) === 0) run()
    this.#crashed = true
    this.#onCrash?.()
    throw new CrashError(operation, path)
  }
}
