/**
 * Reports records that are past their retention when they arrive, as in a backfill. They are acknowledged like any
 * others, and the next retention check may delete them, so the producer cannot notice the loss.
 */
import { Counter } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'

interface ExpiredBatch {
  readonly records: number
  /** The age of the newest record. */
  readonly ageMs: number
}

/** A topic that still receives such records is reported again after this time, when its task failure expires. */
const REPEAT_MS = 3_600_000

export class ExpiredAppends {
  readonly records = new Counter()
  readonly #clock: Clock
  readonly #logger: Logger
  /** When each topic was last reported. An entry is removed with its topic. */
  readonly #warnedMs = new Map<string, number>()

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock
    this.#logger = logger
  }

  add(topic: string, { records, ageMs }: ExpiredBatch): void {
    this.records.add(records)
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - (this.#warnedMs.get(topic) ?? Number.NEGATIVE_INFINITY) < REPEAT_MS) return
    this.#warnedMs.set(topic, nowMs)
    this.#logger.warn(
      'A topic has accepted records whose timestamps are older than its retention.ms, so the next retention check may delete them. To keep them, set retention.time.basis=append on the topic, or raise retention.ms',
      { event: 'retention.expired-on-arrival', ...taskFields('expired-records', topic), topic, ageMs },
    )
  }

  /** Called when the topic was deleted, or its retention has changed. */
  forget(topic: string): void {
    if (!this.#warnedMs.delete(topic)) return
    this.#logger.debug('A topic that had accepted expired records was changed', {
      event: 'retention.expiry-cleared',
      ...taskFields('expired-records', topic),
    })
  }
}
