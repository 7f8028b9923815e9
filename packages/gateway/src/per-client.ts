import type { Client } from '@ottla/client'

/**
 * State that belongs to one caller. It is garbage collected with the caller's client, which the runtime closes after an
 * idle timeout.
 */
export class PerClient<T> {
  readonly #values = new WeakMap<Client, T>()

  of(client: Client, create: () => T): T {
    if (!this.#values.has(client)) this.#values.set(client, create())
    return this.#values.get(client)!
  }
}
