/**
 * Divides the memory for requests among clients. Without a limit for each client, a few requests that one client sends slowly would hold
 * all of it, and those of all others would wait.
 *
 * A request first waits for the other requests of its client, and then for those of all clients.
 */
import { ByteBudget, getOrInsert } from '@ottla/base'

/** The part of the memory that one client can hold. */
const CLIENT_SHARE = 7 / 8

/** What the connections of a client use of the memory. */
export type FrameShare = Pick<ByteBudget, 'usedBytes' | 'bytesMax' | 'take' | 'takeNow' | 'give' | 'add' | 'remove'>

export class RequestMemory {
  readonly #all: ByteBudget
  readonly #clientBytesMax: number
  /** Of the clients that hold memory or wait for it. */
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

  /** `client` is a principal or an address: all connections with the same name have one share. */
  of(client: string): FrameShare {
    return new ClientShare(this, client)
  }

  /** As `ByteBudget.take`. */
  take(client: string, bytes: number, admitted: () => void): (() => void) | null {
    const own = this.#ownOf(client)
    let withdraw: (() => void) | null = null
    /** Whether the request has to wait for those of other clients. */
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

  /** First to other clients, then to the next request of this one. */
  give(client: string, bytes: number): void {
    this.#all.give(this.#counted(bytes))
    this.#giveOwn(client, bytes)
  }

  /** A single request may be larger than the share of its client. The rest of the memory stays free for the others also then. */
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
