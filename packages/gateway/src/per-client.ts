import type { Client } from '@ottla/client'

/** State that belongs to one caller. It is garbage collected with the caller's client, which the runtime closes when it is idle. */
export class PerClient<T> {
  readonly #values = new WeakMap<Client, T>()

  of(client: Client, create: () => T): T {
    if (!this.#values.has(client)) this.#values.set(client, create())
    return this.#values.get(client)!
  }
}
