/**
 * Divides the request memory among clients. Without a per-client limit, a few slowly sent requests from one client
 * could hold all the memory and block all other clients.
 *
 * A request first waits for its client's budget, and then for the global budget.
 */
import { ByteBudget, getOrInsert } from '@ottla/base'

/** The fraction of the memory that one client may hold. */
const CLIENT_SHARE = 7 / 8

/** The request memory available to the connections of one client. */
export type FrameShare = Pick<ByteBudget, 'usedBytes' | 'bytesMax' | 'take' | 'takeNow' | 'give' | 'add' | 'remove'>

export class RequestMemory {
  readonly #all: ByteBudget
  readonly #clientBytesMax: number
  /** The budgets of the clients that hold memory or are waiting for it. */
  readonly #clients = new Map<string, ByteBudget>()

  constructor(all: ByteBudget) {
    this.#all = all
    this.#clientBytesMax = Math.ceil(all.bytesMax * CLIENT_SHARE)
  }

  get all(): ByteBudget {
    return this.#all
  }

  get areRequestsWaiting(): boolean {
    return this.#all.waiting > 0 || this.#clients.values().some(({ waiting }) => waiting > 0)
  }

  /**
   * Returns the budget of a client, which is identified by its principal or its address. All connections of the same
   * client share one budget.
   */
  of(client: string): FrameShare {
    return new ClientShare(this, client)
  }

  /** See `ByteBudget.take`. */
  take(client: string, bytes: number, admitted: () => void): (() => void) | null {
    const own = this.#ownOf(client)
    let withdraw: (() => void) | null = null
    /** Acquires the memory from the global budget. Returns true if the request has to wait for memory. */
    const waitsForOthers = (): boolean => {
      const leave = this.#all.take(this.#counted(bytes), admitted)
      if (leave === null) return false
      withdraw = () => {
        leave()
        this.#giveOwn(client, bytes)
      }
      return true
    }
    const leaveOwn = own.take(bytes, () => {
      if (!waitsForOthers()) admitted()
    })
    if (leaveOwn === null) return waitsForOthers() ? () => withdraw!() : null
    withdraw = () => {
      leaveOwn()
      this.#forgetIdle(client)
    }
    return () => withdraw!()
  }

  takeNow(client: string, bytes: number): void {
    this.#ownOf(client).takeNow(bytes)
    this.#all.takeNow(this.#counted(bytes))
  }

  /** Releases memory. Other waiting clients take precedence over this client's next request. */
  give(client: string, bytes: number): void {
    this.#all.give(this.#counted(bytes))
    this.#giveOwn(client, bytes)
  }

  /**
   * Returns the bytes to charge to the global budget, capped at the per-client limit so that one oversized request
   * cannot block other clients.
   */
  #counted(bytes: number): number {
    return Math.min(bytes, this.#clientBytesMax)
  }

  #ownOf(client: string): ByteBudget {
    return getOrInsert(this.#clients, client, () => new ByteBudget('requests of a client', this.#clientBytesMax))
  }

  #giveOwn(client: string, bytes: number): void {
    this.#clients.get(client)!.give(bytes)
    this.#forgetIdle(client)
  }

  #forgetIdle(client: string): void {
    const own = this.#clients.get(client)
    if (own?.usedBytes === 0 && own.waiting === 0) this.#clients.delete(client)
  }
}

class ClientShare implements FrameShare {
  readonly #memory: RequestMemory
  readonly #client: string

  constructor(memory: RequestMemory, client: string) {
    this.#memory = memory
    this.#client = client
  }

  get usedBytes(): number {
    return this.#memory.all.usedBytes
  }

  get bytesMax(): number {
    return this.#memory.all.bytesMax
  }

  take(bytes: number, admitted: () => void): (() => void) | null {
    return this.#memory.take(this.#client, bytes, admitted)
  }

  takeNow(bytes: number): void {
    this.#memory.takeNow(this.#client, bytes)
  }

  give(bytes: number): void {
    this.#memory.give(this.#client, bytes)
  }

  add(bytes: number): void {
    this.#memory.all.add(bytes)
  }

  remove(bytes: number): void {
    this.#memory.all.remove(bytes)
  }
}
