/** A response whose whole body is known. The runtime takes the text as it is, which costs much less than a round trip through a web stream. */
export class TextResponse extends Response {
  /** `body` is null. */
  readonly content: string

  constructor(content: string, init: ResponseInit) {
    super(null, init)
    this.content = content
  }
}
