/**
 * The requests and responses of transactional producers, recorded as they happen. Immediately reports any request that
 * is accepted from a fenced producer. checkers/transactions.ts checks the rest. Pure.
 */
import type { TopicPartition } from './workload.ts'

export interface RecordedTransaction {
  readonly transactionalId: string
  /**
   * The number of the transaction, which starts at 1 for each transactional id. It is also the offset that the
   * transaction commits for a group.
   */
  readonly number: number
  readonly records: (TopicPartition & { readonly value: string })[]
  /** Whether the transaction includes offsets of the group. */
  hasOffsets: boolean
  /** `open`: no commit was requested. `unknown`: the producer requested a commit, and does not know the outcome. */
  outcome: 'open' | 'aborted' | 'committed' | 'unknown'
}

/** The result of InitProducerId. */
interface Identity {
  /** The producer id. The coordinator may assign a new id, which resets the epoch. */
  readonly producerId: number
  readonly epoch: number
  /** The time at which the producer received this identity. */
  readonly sinceMs: number
}

/** An accepted request from a producer with this identity. */
export interface Obeyed extends Identity {
  readonly host: string
  readonly api: string
  readonly sentMs: number
}

/** The producer that owns a transactional id. */
export interface Owner extends Identity {
  readonly host: string
  readonly protocol: 1 | 2
  /** When the producer sent InitProducerId. */
  readonly requestedMs: number
}

export class TransactionHistory {
  readonly transactions: RecordedTransaction[] = []
  readonly anomalies: string[] = []
  readonly #numbers = new Map<string, number>()
  /** The current owner of each transactional id. */
  readonly #owners = new Map<string, Owner>()

  begin(transactionalId: string): RecordedTransaction {
    const number = (this.#numbers.get(transactionalId) ?? 0) + 1
    this.#numbers.set(transactionalId, number)
    const transaction: RecordedTransaction = {
      transactionalId,
      number,
      records: [],
      hasOffsets: false,
      outcome: 'open',
    }
    this.transactions.push(transaction)
    return transaction
  }

  /** Records that InitProducerId returned this epoch. Returns the previous owner. */
  tookOver(transactionalId: string, owner: Owner): Owner | null {
    const before = this.#owners.get(transactionalId) ?? null
    // Responses may arrive in a different order from that in which the epochs were assigned.
    if (before === null || isOlder(before, owner)) this.#owners.set(transactionalId, owner)
    return before
  }

  obeyed(transactionalId: string, obeyed: Obeyed): void {
    const { host, api, epoch, sentMs } = obeyed
    const owner = this.#owners.get(transactionalId)
    if (owner === undefined || sentMs <= owner.sinceMs || !isOlder(obeyed, owner)) return
    const others = `although ${owner.host} has owned the id since epoch ${owner.epoch}`
    this.anomalies.push(`zombie: ${api} of ${host} for ${transactionalId} in epoch ${epoch} was accepted, ${others}`)
  }
}

/** Whether this identity is known to have been assigned before the owner's identity. */
function isOlder({ producerId, epoch, sinceMs }: Identity, owner: Owner): boolean {
  return producerId === owner.producerId ? epoch < owner.epoch : sinceMs < owner.requestedMs
}
