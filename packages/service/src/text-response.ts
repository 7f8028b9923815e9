/**
 * A response whose whole body is known in advance. The runtime uses the text directly, which is much cheaper than
 * passing it through a web stream.
 */
export class TextResponse extends Response {
  /** The text of the response. The inherited `body` is null. */
  readonly content: string

  constructor(content: string, init: ResponseInit) {
    super(null, init)
    this.content = content
  }
}
