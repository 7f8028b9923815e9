/**
 * A group that copies one topic to another exactly once, using transactions, while its members join, leave, crash, or
 * are restarted while still running. The committed output must equal the committed input, in the same order.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { CommittedLog } from '../checkers/committed-records.ts'
import { COPY, Copier, type CopierOptions } from './copier.ts'
import type { Reading } from './produce-and-read.ts'
import { nameOf, type TopicPartition, type Workload } from './workload.ts'

export interface CopyingGroupOptions
  extends Omit<CopierOptions, 'transactionalId' | 'deliveryTimeoutMs' | 'random' | 'calm'> {
  readonly seed: number | string
  readonly partitions: number
  /** Returns a read_committed reader of the partition. */
  readonly readingOf: (topicPartition: TopicPartition) => Reading
  readonly committed: (topicPartition: TopicPartition) => CommittedLog
  /**
   * The log start offset, for input topics whose oldest records are deleted. A lagging copier finds its committed
   * offset out of range, and resets to the earliest offset.
   */
  readonly startOffset?: (topicPartition: TopicPartition) => number | null
}

const SLOTS = 2
const LIFETIME_MS_MIN = 1_000
const LIFETIME_MS_MAX = 6_000
const ABSENCE_MS_MAX = 1_000
/**
 * The ways in which an instance can end. An instance that keeps running becomes a zombie and is fenced by its
 * successor.
 */
const ENDS = ['leaves', 'dies', 'dies', 'goes on'] as const
const DELIVERY_TIMEOUTS_MS = [600, 1_500, 10_000] as const
const POLL_MS = 300

export class CopyingGroup implements Workload {
  readonly #options: CopyingGroupOptions
  readonly #calm = new AbortController()
  readonly #stop = new AbortController()
  readonly #copiers = new Set<Copier>()
  readonly #running: Promise<void>[]
  /** The log start offset at the last check. */
  #startOffset = 0

  constructor(options: CopyingGroupOptions) {
    this.#options = options
    this.#running = Array.from({ length: SLOTS }, (_, slot) => {
      const name = `${options.group} ${slot}`
      return this.#keepCopier(name, seededRandom(`${name} of ${options.seed}`))
    })
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    const { readingOf, startOffset } = this.#options
    for (const { original, copy } of this.#pairs) {
      this.#startOffset = startOffset?.(original) ?? 0
      const [due, done] = [readingOf(original).records.at(-1), readingOf(copy).records.at(-1)]
      const isLeft = due !== undefined && due.offset >= this.#startOffset
      if (isLeft && done?.value !== `${COPY}${due.value}`) return `the last record of ${nameOf(original)} is not copied`
    }
    return null
  }

  check(): string[] {
    const { committed, startOffset, events } = this.#options
    return this.#pairs.flatMap((pair) => {
      const [original, copy] = [committed(pair.original), committed(pair.copy)]
      if (startOffset === undefined) return wrongCopy(original, copy)
      if (copy.records.length < (original.records.at(-1)?.offset ?? 0)) events.count('offset reset')
      return wrongRemains(
        { ...original, records: original.records.filter((row) => row.offset >= this.#startOffset) },
        copy,
      )
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    this.#stop.abort()
    for (const copier of this.#copiers) await copier.leave()
    await Promise.all(this.#running)
  }

  get #pairs(): { original: TopicPartition; copy: TopicPartition }[] {
    const { from, to, partitions } = this.#options
    return Array.from({ length: partitions }, (_, partition) => {
      return { original: { topic: from, partition }, copy: { topic: to, partition } }
    })
  }

  /** Runs successive instances with the same transactional id. The last one keeps running after the faults heal. */
  async #keepCopier(transactionalId: string, random: Random): Promise<void> {
    const { time, events } = this.#options
    const one = <T>(items: readonly T[]): T => items[random.below(items.length)]!
    while (!this.#stop.signal.aborted) {
      await this.#unlessCalm(1 + random.below(ABSENCE_MS_MAX))
      const own = { transactionalId, deliveryTimeoutMs: one(DELIVERY_TIMEOUTS_MS), random, calm: this.#calm.signal }
      const copier = new Copier({ ...this.#options, ...own })
      this.#copiers.add(copier)
      await this.#unlessCalm(LIFETIME_MS_MIN + random.below(LIFETIME_MS_MAX))
      while (this.#calm.signal.aborted && !copier.isEnded && !this.#stop.signal.aborted) await time.sleep(POLL_MS)
      const end = this.#stop.signal.aborted ? 'leaves' : one(ENDS)
      if (end === 'goes on' && !copier.isEnded) {
        events.count('second copier')
        continue
      }
      if (end === 'dies') {
        events.count('copier dies')
        copier.crash()
      } else await copier.leave()
      this.#copiers.delete(copier)
    }
  }

  async #unlessCalm(delayMs: number): Promise<void> {
    await this.#options.time.sleep(delayMs, { signal: this.#calm.signal }).catch(() => undefined)
  }
}

/** Like `wrongCopy`, but also accepts copies of records that have since been deleted. */
function wrongRemains(original: CommittedLog, copy: CommittedLog): string[] {
  const values = copy.records.map(({ value }) => value)
  const doubled = values.find((value, i) => values.indexOf(value) < i)
  if (doubled !== undefined) return [`duplicate: ${nameOf(copy)} has ${doubled} twice`]
  const left = new Set(original.records.map(({ value }) => `${COPY}${value}`))
  return wrongCopy(original, { ...copy, records: copy.records.filter(({ value }) => left.has(value)) })
}

/** Compares the copy with the original, and reports the first difference. */
function wrongCopy(original: CommittedLog, copy: CommittedLog): string[] {
  const due = original.records.map(({ value }) => `${COPY}${value}`)
  const values = copy.records.map(({ value }) => value)
  const at = Array.from({ length: Math.max(due.length, values.length) }).findIndex((_, i) => due[i] !== values[i])
  if (at < 0) return []
  const isAgain = values.indexOf(values[at]!) < at
  const what = `${nameOf(copy)} has ${values[at]} instead of ${due[at]}`
  return [`${isAgain && values[at] !== undefined ? 'duplicate' : 'torn'}: ${what}`]
}
