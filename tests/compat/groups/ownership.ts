/**
 * Derives from the coordinator's log which member owned each partition of a group, and from which offset. This bounds
 * how often a member may receive a record: once for each time it took over the partition while the record was
 * uncommitted. Also detects partitions with two owners.
 */
import type { GroupEvent } from './coordinator-log.ts'

/**
 * A period in which a member owned a partition. The member may receive any record that was uncommitted at the start of
 * the period.
 */
interface Span {
  readonly clientId: string
  readonly fromOffset: number
}

export class Ownership {
  /** The ownership periods of each partition, in chronological order. */
  readonly #spans = new Map<string, Span[]>()
  readonly #committed = new Map<string, number>()
  readonly #clientIds = new Map<string, string>()
  /** The owned partitions in a KIP-848 group, by member id. */
  readonly #owned = new Map<string, ReadonlySet<string>>()
  /** The assignments of the current generation of a classic group, by client id. */
  #generation: ReadonlyMap<string, readonly string[]> = new Map()
  readonly #rereads: boolean
  /** A description of each violation. */
  readonly faults: string[] = []
  /** The generations or epochs, with their timestamps from the coordinator's log. */
  readonly rounds: { readonly round: number; readonly timestampMs: number }[] = []

  /**
   * If `rereads` is set, members rewind to the committed offsets at each rebalance, even in partitions that they
   * retain.
   */
  constructor(options: { rereads: boolean }) {
    this.#rereads = options.rereads
  }

  take(event: GroupEvent): void {
    switch (event.kind) {
      case 'commit':
        this.#committed.set(event.partition, event.offset)
        break
      case 'member':
        this.#clientIds.set(event.memberId, event.clientId)
        break
      case 'generation':
        this.#takeGeneration(event.owners)
        this.#takeRound(event)
        break
      case 'epoch':
        this.#takeRound(event)
        break
      case 'owned':
        this.#takeOwned(event.memberId, new Set(event.partitions))
    }
  }

  /** The maximum number of times that a member may receive a record. */
  deliveriesMax(clientId: string, { partition, offset }: { partition: string; offset: number }): number {
    const spans = this.#spans.get(partition) ?? []
    return spans.filter((span) => span.clientId === clientId && span.fromOffset <= offset).length
  }

  #takeRound({ round, timestampMs }: { round: number; timestampMs: number }): void {
    if (this.rounds.at(-1)?.round !== round) this.rounds.push({ round, timestampMs })
  }

  #takeGeneration(owners: ReadonlyMap<string, readonly string[]>): void {
    const taken = new Map<string, string>()
    for (const [clientId, partitions] of owners) {
      const before = this.#rereads ? [] : (this.#generation.get(clientId) ?? [])
      for (const partition of partitions) {
        const other = taken.get(partition)
        if (other !== undefined) this.faults.push(`${partition} is assigned to both ${other} and ${clientId}`)
        taken.set(partition, clientId)
        if (!before.includes(partition)) this.#begin(partition, clientId)
      }
    }
    this.#generation = owners
  }

  #takeOwned(memberId: string, partitions: ReadonlySet<string>): void {
    const clientId = this.#clientIds.get(memberId) ?? memberId
    const before = this.#owned.get(memberId)
    for (const partition of partitions) {
      const isRetained = before?.has(partition) === true
      if (!isRetained) this.#checkFree(partition, memberId)
      if (!isRetained || this.#rereads) this.#begin(partition, clientId)
    }
    this.#owned.set(memberId, partitions)
  }

  #checkFree(partition: string, memberId: string): void {
    for (const [other, owned] of this.#owned)
      if (other !== memberId && owned.has(partition))
        this.faults.push(`${partition} is assigned to ${memberId} while ${other} still owns it`)
  }

  #begin(partition: string, clientId: string): void {
    const spans = this.#spans.get(partition) ?? []
    spans.push({ clientId, fromOffset: this.#committed.get(partition) ?? 0 })
    this.#spans.set(partition, spans)
  }
}
