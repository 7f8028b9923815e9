/** Reports the failures of one part of a link to the broker's task health: each once while it lasts, and then its recovery. */
import { type Logger, taskFields } from '@ottla/base/logging'

export class LinkFailures implements Disposable {
  readonly #link: string
  readonly #logger: Logger
  /** The last report, by subject. */
  readonly #failing = new Map<string, string>()

  constructor({ link, logger }: { readonly link: string; readonly logger: Logger }) {
    this.#link = link
    this.#logger = logger
  }

  failed(subject: string, message: string, cause: unknown): void {
    const reason = textOf(cause)
    if (this.#failing.get(subject) === `${message} ${reason}`) return
    this.#failing.set(subject, `${message} ${reason}`)
    this.#logger.warn(message, { ...this.#fields(subject), reason })
  }

  recovered(subject: string): void {
    if (this.#failing.delete(subject)) this.#logger.info('A failure of a link has ended', this.#fields(subject))
  }

  /** Ends the failures whose subjects are gone. */
  retain(isPresent: (subject: string) => boolean): void {
    for (const subject of this.#failing.keys()) if (!isPresent(subject)) this.recovered(subject)
  }

  /** The broker that continues the work reports what still fails. */
  [Symbol.dispose](): void {
    for (const subject of this.#failing.keys()) this.#logger.debug('A link has stopped here', this.#fields(subject))
    this.#failing.clear()
  }

  #fields(subject: string) {
    return { ...taskFields('link', `${this.#link} ${subject}`), link: this.#link }
  }
}

export function textOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
