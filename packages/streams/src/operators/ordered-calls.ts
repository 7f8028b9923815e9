/**
 * Runs the handler calls of one operator. Execution stays synchronous until a call returns a promise. Calls then run concurrently, except
 * that those of the same key run sequentially, and results are delivered in input order.
 */
import { type Deferred, deferred } from '@ottla/base'
import { isPromise, type Scope } from './operator.ts'

/**
 * The queue may be longer than the number of calls in flight, because finished results wait for an earlier slow call. The same limit
 * applies to the calls of one key, because a commit waits for all of them.
 */
const QUEUED_PER_CALL_MAX = 16

export interface CallOptions<Job, Result> {
  readonly concurrency: number
  /** Jobs with the same id do not overlap. A job with a null id may run concurrently with any other. */
  idOf(job: Job): string | null
  call(job: Job): Result | PromiseLike<Result>
  deliver(job: Job, result: Result): void
}

interface Slot<Job> {
  readonly job: Job
  readonly id: string | null
  nextOfKey: Slot<Job> | null
  readonly turn: Turn
}

/** A position in the output order. `act` is null until the result is known. */
interface Turn {
  act: (() => void) | null
}

export class OrderedCalls<Job, Result> {
  readonly #scope: Scope
  readonly #options: CallOptions<Job, Result>
  readonly #turns: Turn[] = []
  /** The calls that are ready to run as soon as the `concurrency` limit allows. */
  readonly #ready: Slot<Job>[] = []
  readonly #chains = new Map<string, { last: Slot<Job>; length: number }>()
  #fullChainCount = 0
  #runningCount = 0
  #emptied: Deferred<void> | null = null

  constructor(scope: Scope, options: CallOptions<Job, Result>) {
    this.#scope = scope
    this.#options = options
    scope.drains.push(() => this.#drain())
  }

  get isEmpty(): boolean {
    return this.#turns.length === 0
  }

  get isFull(): boolean {
    return this.#fullChainCount > 0 || this.#turns.length >= this.#options.concurrency * QUEUED_PER_CALL_MAX
  }

  submit(job: Job): void {
    if (this.isEmpty) {
      const result = this.#options.call(job)
      if (isPromise(result)) this.#await(this.#enqueue(job).slot, result as PromiseLike<Result>)
      else this.#options.deliver(job, result)
      return
    }
    const { slot, isFirstOfKey } = this.#enqueue(job)
    if (isFirstOfKey) this.#ready.push(slot)
    this.#startReady()
  }

  /** Runs `act` when the results of all earlier jobs have been delivered. */
  afterEarlier(act: () => void): void {
    if (this.isEmpty) act()
    else this.#turns.push({ act })
  }

  #enqueue(job: Job): { slot: Slot<Job>; isFirstOfKey: boolean } {
    const slot: Slot<Job> = { job, id: this.#options.idOf(job), nextOfKey: null, turn: { act: null } }
    this.#turns.push(slot.turn)
    this.#scope.busy.add(this)
    if (slot.id === null) return { slot, isFirstOfKey: true }
    const chain = this.#chains.get(slot.id)
    if (chain === undefined) this.#chains.set(slot.id, { last: slot, length: 1 })
    else {
      chain.last.nextOfKey = slot
      chain.last = slot
      if (++chain.length === QUEUED_PER_CALL_MAX) this.#fullChainCount++
    }
    return { slot, isFirstOfKey: chain === undefined }
  }

  #startReady(): void {
    while (this.#runningCount < this.#options.concurrency && this.#ready.length > 0) {
      const slot = this.#ready.shift()!
      const result = this.#options.call(slot.job)
      if (isPromise(result)) this.#await(slot, result as PromiseLike<Result>)
      else this.#complete(slot, result)
    }
  }

  #await(slot: Slot<Job>, result: PromiseLike<Result>): void {
    this.#runningCount++
    Promise.resolve(result)
      .then((value) => this.#resolved(slot, value))
      .catch((error: unknown) => {
        this.#scope.fail(error)
        this.#emptied?.resolve()
      })
  }

  #resolved(slot: Slot<Job>, result: Result): void {
    this.#scope.check()
    this.#runningCount--
    this.#complete(slot, result)
    this.#startReady()
    while (this.#turns[0]?.act) this.#turns.shift()!.act!()
    if (this.isEmpty) {
      this.#scope.busy.delete(this)
      this.#emptied?.resolve()
    }
    this.#scope.context.wake()
  }

  #complete(slot: Slot<Job>, result: Result): void {
    slot.turn.act = () => this.#options.deliver(slot.job, result)
    if (slot.id === null) return
    if (this.#chains.get(slot.id)!.length-- === QUEUED_PER_CALL_MAX) this.#fullChainCount--
    if (slot.nextOfKey === null) this.#chains.delete(slot.id)
    else this.#ready.push(slot.nextOfKey)
  }

  /** Waits for all calls to finish, or for the task to be closed, because a handler may ignore the abort signal. */
  async #drain(): Promise<void> {
    if (this.isEmpty) return
    const emptied = deferred<void>()
    const stop = (): void => emptied.resolve()
    const { signal } = this.#scope.context
    this.#emptied = emptied
    signal.addEventListener('abort', stop)
    await emptied.promise
    signal.removeEventListener('abort', stop)
    this.#emptied = null
  }
}
