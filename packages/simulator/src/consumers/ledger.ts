/**
 * The model of the `consumers` scenario: which records exist, which are processed, and which record a member may
 * deliver next.
 */
import type { Trial } from '../search/trial.ts'
import { type ConsumerSetup, PARTITIONS } from './consumer-setup.ts'

export interface PartitionOffset {
  readonly partition: number
  readonly offset: number
}

interface Entry {
  readonly key: string | null
  /** The state `maybe` means that the record is in a transaction whose outcome is unknown. */
  state: 'new' | 'maybe' | 'processed'
  /** Whether the record was filtered out or dead-lettered at least once. */
  mayLackOutput: boolean
}

/** A member's sequential read of one partition, from an assignment or seek until the next assignment or seek. */
export class Pass {
  /**
   * The start offset of this pass. Null until the first record is delivered if the pass starts at the committed offset.
   */
  fromOffset: number | null
  readonly processed = new Set<number>()
  /** Offsets whose redelivery depends on the outcome of a commit. */
  readonly maybe = new Set<number>()
  readonly running = new Set<number>()
  /** The number of failures that each record caused in the current `forEach`. */
  readonly failures = new Map<number, number>()

  constructor(fromOffset: number | null) {
    this.fromOffset = fromOffset
  }
}

export function nameOf({ partition, offset }: PartitionOffset): string {
  return `${partition}:${offset}`
}

export class Ledger {
  readonly #trial: Trial
  readonly #setup: ConsumerSetup
  /** The state of each record, by partition and offset. */
  readonly #entries = Array.from({ length: PARTITIONS }, () => new Map<number, Entry>())
  readonly #committed = new Map<number, number>()
  /** The member that was last assigned each partition, identified by its passes. */
  readonly #owners = new Map<number, { readonly passes: object; readonly host: string }>()
  /** The first anomaly of each kind. */
  readonly #anomalies = new Map<string, string>()

  constructor(trial: Trial, setup: ConsumerSetup) {
    this.#trial = trial
    this.#setup = setup
  }

  get anomalies(): string[] {
    return [...this.#anomalies.values()]
  }

  /**
   * Records an anomaly if the condition is false. Throwing would not work: the consumer would treat it as an ordinary
   * handler failure.
   */
  expect(isTrue: boolean, anomaly: string): void {
    const [kind = ''] = anomaly.split(':')
    if (isTrue || this.#anomalies.has(kind)) return
    this.#trial.log(`WRONG: ${anomaly}`)
    this.#anomalies.set(kind, anomaly)
  }

  /** Registers a written record. A record may be delivered before its producer receives the response. */
  written({ partition, offset, key }: PartitionOffset & { readonly key: string | null }): void {
    const entries = this.#entries[partition]!
    if (!entries.has(offset)) entries.set(offset, { key, state: 'new', mayLackOutput: false })
  }

  assigned(partition: number, member: { readonly passes: object; readonly host: string }): void {
    this.#owners.set(partition, member)
  }

  /** Checks that no other member has taken the partition over since it was assigned to the member with these passes. */
  begun(position: PartitionOffset, passes: object): void {
    const owner = this.#owners.get(position.partition)
    this.expect(owner?.passes === passes, `begun after a takeover: ${nameOf(position)} belongs to ${owner?.host}`)
  }

  /** Checks that the record is the next expected record for its partition or, with `isKeyed`, for its key. */
  delivered(position: PartitionOffset, { pass, isKeyed }: { readonly pass: Pass; readonly isKeyed: boolean }): void {
    const { partition, offset } = position
    const { key } = this.#entry(position)
    pass.fromOffset ??= offset
    const isDuplicate = offset < pass.fromOffset || pass.processed.has(offset) || pass.running.has(offset)
    this.expect(!isDuplicate, `delivered again: ${nameOf(position)}`)
    for (const [earlier, entry] of this.#entries[partition]!) {
      if (earlier >= offset || (isKeyed && (key === null || entry.key !== key))) continue
      const isDone =
        earlier < pass.fromOffset ? entry.state !== 'new' : pass.processed.has(earlier) || pass.maybe.has(earlier)
      this.expect(isDone, `${isKeyed ? 'key out of order' : 'skipped'}: ${nameOf(position)} came before ${earlier}`)
    }
  }

  processed(
    position: PartitionOffset,
    { pass, hasOutput }: { readonly pass: Pass; readonly hasOutput: boolean },
  ): void {
    const entry = this.#entry(position)
    entry.state = 'processed'
    entry.mayLackOutput ||= !hasOutput
    pass.processed.add(position.offset)
  }

  /** Records that the transaction containing this record is about to commit. */
  committing(position: PartitionOffset, pass: Pass): void {
    const entry = this.#entry(position)
    if (entry.state === 'new') entry.state = 'maybe'
    pass.maybe.add(position.offset)
  }

  /** Records that a transaction has aborted, after which the pass may repeat its uncommitted records without output. */
  aborted(partition: number, pass: Pass): void {
    // After a seek, the group's offset may be ahead of the pass, and uncommitted records may precede it.
    const { seeks } = this.#setup
    const committedOffset = seeks ? 0 : (this.#committed.get(partition) ?? 0)
    const entries = this.#entries[partition]!
    const repeats = (offset: number): boolean =>
      offset >= committedOffset && entries.get(offset)?.mayLackOutput === true
    for (const offset of pass.processed) if (repeats(offset) && pass.processed.delete(offset)) pass.maybe.add(offset)
    while (seeks && pass.fromOffset !== null && pass.fromOffset > 0) {
      const before = pass.fromOffset - 1
      if (entries.has(before) && !repeats(before)) break
      pass.maybe.add(before)
      pass.fromOffset = before
    }
  }

  committed(position: PartitionOffset): void {
    const { partition, offset } = position
    this.expect(offset <= this.firstNew(partition), `committed too early: ${nameOf(position)}`)
    const before = this.#committed.get(partition) ?? 0
    this.expect(this.#setup.seeks || offset >= before, `commit moved back: from ${before} to ${nameOf(position)}`)
    this.#committed.set(partition, offset)
  }

  /** Returns the first unprocessed offset, or Infinity if all records are processed. */
  firstNew(partition: number): number {
    return Math.min(...this.#offsets(partition, (_, { state }) => state === 'new'))
  }

  /** The records that no handler has processed. */
  unprocessed(): string[] {
    return this.#entries.flatMap((_, partition) =>
      this.#offsets(partition, (_offset, { state }) => state === 'new').map((offset) => nameOf({ partition, offset })),
    )
  }

  /** The records that remain to be delivered in this pass. */
  restOf(partition: number, { fromOffset, processed, maybe }: Pass): string[] {
    const isDue = (offset: number): boolean =>
      fromOffset !== null && offset >= fromOffset && !processed.has(offset) && !maybe.has(offset)
    return this.#offsets(partition, isDue).map((offset) => nameOf({ partition, offset }))
  }

  /**
   * With transactions, each record has exactly one output unless a seek redelivered it. A record whose last transaction
   * failed is still pending.
   */
  checkOutput(values: readonly string[]): void {
    if (this.#setup.commits !== 'transactions') return
    const outputs = Map.groupBy(values, (value) => value)
    for (const [partition, entries] of this.#entries.entries()) {
      for (const [offset, { mayLackOutput }] of entries) {
        const name = nameOf({ partition, offset })
        const count = outputs.get(name)?.length ?? 0
        this.expect(count > 0 || mayLackOutput || this.#isDue({ partition, offset }), `output lost: ${name}`)
        this.expect(count <= 1 || this.#setup.seeks, `output repeated: ${name} occurs ${count} times`)
      }
    }
  }

  #isDue(position: PartitionOffset): boolean {
    return this.#entry(position).state === 'maybe' && position.offset >= (this.#committed.get(position.partition) ?? 0)
  }

  #offsets(partition: number, isWanted: (offset: number, entry: Entry) => boolean): number[] {
    return Array.from(this.#entries[partition]!).flatMap(([offset, entry]) => (isWanted(offset, entry) ? [offset] : []))
  }

  #entry({ partition, offset }: PartitionOffset): Entry {
    return this.#entries[partition]!.get(offset)!
  }
}
