/**
 * Logs the committed ISR changes of the partitions that this broker leads. Kafka logs one line for each partition. The
 * failure of a broker can change thousands of ISRs, so changes are collected for a second, and logged as one line for
 * shrinks and one for expansions.
 */
import type { Logger } from '@ottla/base/logging'
import type { Timer, Timers } from '@ottla/base/time'
import type { PartitionImage } from '@ottla/metadata'

export const COLLECT_MS = 1000
/**
 * The maximum number of partitions that one log line names. The line's `count` field also includes the partitions that
 * are not named.
 */
export const NAMED_MAX = 10

const MESSAGES = { 'isr.shrunk': 'ISR shrunk', 'isr.expanded': 'ISR expanded' } as const

type IsrEvent = keyof typeof MESSAGES
type IsrState = Pick<PartitionImage, 'index' | 'leader' | 'isr'>

export interface IsrChangeLogOptions {
  readonly brokerId: number
  readonly timers: Timers
  readonly logger: Logger
}

export class IsrChangeLog implements Disposable {
  readonly #options: IsrChangeLogOptions
  readonly #pending = new Map<IsrEvent, { count: number; readonly named: string[] }>()
  #timer: Timer | null = null
  #isDisposed = false

  constructor(options: IsrChangeLogOptions) {
    this.#options = options
  }

  /** Called when a new image changes a partition. After a failover, the new leader logs the change. */
  observe(topicName: string, before: IsrState, after: IsrState): void {
    if (after.leader !== this.#options.brokerId || this.#isDisposed) return
    const describe = () => `${topicName}-${after.index}: [${before.isr}] -> [${after.isr}]`
    if (before.isr.some((id) => !after.isr.includes(id))) this.#add('isr.shrunk', describe)
    if (after.isr.some((id) => !before.isr.includes(id))) this.#add('isr.expanded', describe)
  }

  #add(event: IsrEvent, describe: () => string): void {
    const changes = this.#pending.get(event) ?? { count: 0, named: [] }
    this.#pending.set(event, changes)
    changes.count++
    if (changes.named.length < NAMED_MAX) changes.named.push(describe())
    this.#timer ??= this.#options.timers.after(COLLECT_MS, () => this.#flush())
  }

  #flush(): void {
    this.#timer?.cancel()
    this.#timer = null
    for (const [event, { count, named }] of this.#pending) {
      this.#options.logger.info(MESSAGES[event], { event, count, partitions: named.join('; ') })
    }
    this.#pending.clear()
  }

  /** Logs the pending changes. */
  [Symbol.dispose](): void {
    this.#isDisposed = true
    this.#flush()
  }
}
