/**
 * A JSON number that retains its original digits. An Avro decimal stores it exactly, a float or double rounds it, and
 * an integer type rejects it.
 */
export class WrittenNumber extends Number {
  readonly #text: string

  constructor(text: string) {
    super(text)
    this.#text = text
  }

  override toString(): string {
    return this.#text
  }
}

/** Converts a WrittenNumber to the nearest double, and returns any other value unchanged. */
export function rounded(value: unknown): unknown {
  return value instanceof WrittenNumber ? value.valueOf() : value
}
