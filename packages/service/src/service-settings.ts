/**
 * The settings of one service, keyed by name without the service's prefix. For example, `read.only` stands for
 * `console.read.only`.
 */
export class ServiceSettings {
  readonly #service: string
  readonly #values: ReadonlyMap<string, string>

  constructor(service: string, values: Readonly<Record<string, string>>) {
    this.#service = service
    this.#values = new Map(Object.entries(values))
  }

  /** Returns the value of the setting, or null if it is not set. */
  text(name: string): string | null {
    return this.#values.get(name) ?? null
  }

  /** Returns false if the setting is not set. Throws if its value is neither true nor false. */
  boolean(name: string): boolean {
    const text = this.text(name) ?? 'false'
    if (/^(true|false)$/i.test(text)) return text.toLowerCase() === 'true'
    throw new Error(`Invalid ${this.#service}.${name}=${text}: expected true or false`)
  }
}
