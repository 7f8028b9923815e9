/** Manages the event listeners of a consumer or producer, using kafkajs's event names. */

export interface KafkajsEvent {
  readonly id: number
  readonly type: string
  /** In ms since the Unix epoch. */
  readonly timestamp: number
  readonly payload: unknown
}

type Listener = (event: KafkajsEvent) => void

export interface EventsOptions {
  readonly nowMs: () => number
  /** Called when a listener throws. The consumer or producer continues. */
  readonly onError: (error: unknown) => void
}

export class Events {
  readonly #names: readonly string[]
  readonly #options: EventsOptions
  readonly #listeners: { readonly name: string; readonly listener: Listener }[] = []
  #lastId = 0

  constructor(names: Readonly<Record<string, string>>, options: EventsOptions) {
    this.#names = Object.values(names)
    this.#options = options
  }

  /**
   * Adds a listener, and returns a function that removes it. Throws RangeError for an event that this object never
   * emits.
   */
  on(name: string, listener: Listener): () => void {
    if (!this.#names.includes(name))
      throw new RangeError(`Unknown event "${name}": the events are ${this.#names.join(', ')}`)
    const entry = { name, listener }
    this.#listeners.push(entry)
    return () => {
      const index = this.#listeners.indexOf(entry)
      if (index >= 0) this.#listeners.splice(index, 1)
    }
  }

  emit(type: string, payload: unknown = null): void {
    const event = { id: this.#lastId++, type, timestamp: this.#options.nowMs(), payload }
    for (const { name, listener } of [...this.#listeners]) {
      if (name !== type) continue
      try {
        listener(event)
      } catch (error) {
        this.#options.onError(error)
      }
    }
  }
}
