/** An in-memory share coordinator whose writes a test can block or reject. */
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { StoredRecords } from '../share-partition/delivery-types.ts'
import type {
  SharePartitionId,
  SharePersister,
  ShareStateWrite,
  StoredSharePartition,
} from '../share-partition/share-persister.ts'

export class ShareStates implements SharePersister {
  readonly #states = new Map<string, StoredSharePartition & { readonly leaderEpoch: number }>()
  /** The error with which subsequent requests fail, or null. */
  error: ErrorName | null = null
  /** Writes complete only after this promise has resolved. */
  held: Promise<void> = Promise.resolve()
  readonly writes: ShareStateWrite[] = []

  async read(id: SharePartitionId, leaderEpoch: number): Promise<StoredSharePartition> {
    if (this.error !== null) throw new ProtocolError(this.error)
    const state = this.of(id) ?? { stateEpoch: 0, startOffset: -1, writerEpoch: -1, batches: [], leaderEpoch }
    if (leaderEpoch < state.leaderEpoch) throw new ProtocolError('FENCED_LEADER_EPOCH')
    this.#states.set(textOf(id), { ...state, leaderEpoch })
    return state
  }

  async summary(id: SharePartitionId): Promise<Pick<StoredSharePartition, 'stateEpoch' | 'startOffset'>> {
    return this.of(id) ?? { stateEpoch: 0, startOffset: -1 }
  }

  async write(id: SharePartitionId, write: ShareStateWrite): Promise<void> {
    this.writes.push(write)
    await this.held
    const state = this.of(id)!
    if (this.error !== null) throw new ProtocolError(this.error)
    if (write.leaderEpoch < state.leaderEpoch) throw new ProtocolError('FENCED_LEADER_EPOCH')
    if (write.stateEpoch < state.stateEpoch) throw new ProtocolError('FENCED_STATE_EPOCH')
    const { leaderEpoch } = write
    const dueIndex = write.dueIndex ?? state.dueIndex
    this.#states.set(textOf(id), {
      ...state,
      ...mergedRecords(state, write),
      leaderEpoch,
      writerEpoch: leaderEpoch,
      ...(dueIndex && { dueIndex }),
    })
  }

  of(id: SharePartitionId): (StoredSharePartition & { readonly leaderEpoch: number }) | undefined {
    return this.#states.get(textOf(id))
  }

  async initialize(
    id: SharePartitionId,
    { stateEpoch, startOffset }: Pick<StoredSharePartition, 'stateEpoch' | 'startOffset'>,
  ): Promise<void> {
    const { leaderEpoch = 0 } = this.of(id) ?? {}
    this.#states.set(textOf(id), { stateEpoch, startOffset, writerEpoch: -1, batches: [], leaderEpoch })
  }
}

function textOf({ groupId, topicId, partition }: SharePartitionId): string {
  return `${groupId} ${topicId} ${partition}`
}

/**
 * Merges a write into the stored records, assuming that writes arrive in order. The higher delivery count takes
 * precedence, and then the higher state.
 */
export function mergedRecords(stored: StoredRecords, changes: StoredRecords): StoredRecords {
  const byOffset = new Map<number, StoredRecords['batches'][number]>()
  for (const batch of [...stored.batches, ...changes.batches]) {
    for (let offset = batch.firstOffset; offset <= batch.lastOffset; offset++) {
      const [before, now] = [byOffset.get(offset), { ...batch, firstOffset: offset, lastOffset: offset }]
      if (before === undefined || rank(now) > rank(before)) byOffset.set(offset, now)
    }
  }
  const startOffset = Math.max(stored.startOffset, changes.startOffset)
  const batches = [...byOffset.values()].filter(({ firstOffset }) => firstOffset >= startOffset)
  return { startOffset, batches: batches.sort((a, b) => a.firstOffset - b.firstOffset) }
}

function rank({ deliveryCount, deliveryState }: StoredRecords['batches'][number]): number {
  return deliveryCount * 10 + deliveryState
}
