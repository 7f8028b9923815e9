/** A number from a JSON text that keeps its written digits. An Avro decimal stores those digits, and a float or double rounds them. */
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
