/**
 * Reports a link component's failures to the broker's `TaskHealth`. Each failure and each recovery is reported only
 * once.
 */
import { errorMessageOf } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'

export class LinkFailures implements Disposable {
  readonly #link: string
  readonly #logger: Logger
  /** The last reported failure for each subject. */
  readonly #failing = new Map<string, string>()

  constructor({ link, logger }: { readonly link: string; readonly logger: Logger }) {
    this.#link = link
    this.#logger = logger
  }

  failed(subject: string, message: string, cause: unknown): void {
    const reason = errorMessageOf(cause)
    if (this.#failing.get(subject) === `${message} ${reason}`) return
    this.#failing.set(subject, `${message} ${reason}`)
    this.#logger.warn(message, { event: 'link.task-failed', ...this.#fields(subject), reason })
  }

  recovered(subject: string): void {
    if (this.#failing.delete(subject))
      this.#logger.info('Cluster link recovered from a failure', {
        event: 'link.task-recovered',
        ...this.#fields(subject),
      })
  }

  /** Clears the failures whose subjects no longer exist. */
  retain(isPresent: (subject: string) => boolean): void {
    for (const subject of this.#failing.keys()) if (!isPresent(subject)) this.recovered(subject)
  }

  /** Clears all failures. The broker that takes over the work reports any failures that persist. */
  [Symbol.dispose](): void {
    for (const subject of this.#failing.keys())
      this.#logger.debug('Cluster link stopped on this broker', {
        event: 'link.task-stopped',
        ...this.#fields(subject),
      })
    this.#failing.clear()
  }

  #fields(subject: string) {
    return { ...taskFields('link', `${this.#link} ${subject}`), link: this.#link }
  }
}
