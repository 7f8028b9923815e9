/** What a consumer or copier has reported (reader.ts), and the harm that follows from it. Does no I/O. */
import { harmInLog, type Outcome } from './verdict.ts'

/** Keys ascend within a partition. */
export interface SourceRecord {
  readonly key: number
  readonly partition: number
  readonly offset: number
}

export interface FinalState {
  readonly source: readonly SourceRecord[]
  /** The offsets from which the group's next member would read. */
  readonly positions: readonly { readonly partition: number; readonly offset: number }[]
  /** The committed keys in a copier's target. */
  readonly copies?: readonly number[] | undefined
}

export class Progress {
  readonly errors = new Set<string>()
  /** In the order of their first delivery. */
  readonly #read = new Set<number>()
  readonly #committed = new Set<number>()
  #repeated = 0
  #failed = 0
  #isStuck = false

  /** The highest key that has been delivered. */
  get lastKey(): number {
    return Math.max(-1, ...this.#read)
  }

  get isStuck(): boolean {
    return this.#isStuck
  }

  take(line: string): void {
    const [verb, ...words] = line.trim().split(' ')
    if (verb === 'failed') {
      this.#failed++
      this.errors.add(words.join(' '))
    }
    for (const key of words.map(Number)) {
      if (verb === 'committed') this.#committed.add(key)
      if (verb === 'read') this.#read.add(key)
      if (verb === 'read' && this.#committed.has(key)) this.#repeated++
    }
  }

  abandon(reason: string): void {
    this.#isStuck = true
    this.errors.add(reason)
  }

  /** The records up to the last commit of each partition. */
  coveredIn(source: readonly SourceRecord[]): SourceRecord[] {
    return partitionsOf(source).flatMap((log) =>
      log.slice(0, log.findLastIndex(({ key }) => this.#committed.has(key)) + 1),
    )
  }

  outcome({ source, positions, copies }: FinalState): Outcome {
    const covered = this.coveredIn(source)
    const keys = covered.map(({ key }) => key)
    const deliveries = partitionsOf(source).map((log) =>
      [...this.#read].filter((key) => log.some((one) => one.key === key)),
    )
    // The target mixes the partitions of the source, so it has no order.
    const harm = harmInLog(keys, copies === undefined ? deliveries : [copies.toSorted((a, b) => a - b)])
    const forgotten = covered.filter(
      ({ partition, offset }) => !positions.some((one) => one.partition === partition && one.offset > offset),
    )
    const doubled = (copies === undefined ? this.#repeated : harm.doubled) + forgotten.length
    return { ...harm, runs: 1, doubled, failed: this.#failed, stuck: Number(this.#isStuck) }
  }
}

function partitionsOf(source: readonly SourceRecord[]): SourceRecord[][] {
  const inOrder = source.toSorted((a, b) => a.offset - b.offset)
  return [...Map.groupBy(inOrder, ({ partition }) => partition).values()]
}
