/**
 * Simulated transactional producers. Two producers share each transactional id, so that each fences the other when it
 * restarts. Each incarnation may use either protocol, as after an application upgrade or downgrade. After the faults
 * heal, all producers stop; then no transaction may remain open, and the committed offsets are fetched.
 */

import { seededRandom } from '@ottla/base'
import type { MemoryNetwork } from '@ottla/base/network'
import type { Client } from '@ottla/client'
import { listGroupOffsets } from '@ottla/client/admin'
import { errorName } from '@ottla/protocol'
import { ListTransactions } from '@ottla/protocol/apis/66-list-transactions.ts'
import type { CommittedLog } from '../checkers/committed-records.ts'
import type { Events } from '../checkers/events.ts'
import { checkTransactions, lastCommitted } from '../checkers/transactions.ts'
import type { ClientHosts } from '../client-hosts.ts'
import type { Reading } from './produce-and-read.ts'
import { pause } from './stale-request.ts'
import { TransactionHistory } from './transaction-history.ts'
import { TRANSACTION_TIMEOUT_MS } from './transaction-requests.ts'
import { ProducerIncarnation } from './transactional-producer.ts'
import type { TopicPartition, Workload } from './workload.ts'

export interface TransactionsOptions {
  readonly seed: number | string
  readonly clients: ClientHosts
  /** The client that queries the transactions at the end. */
  readonly client: Client
  readonly network: MemoryNetwork
  readonly brokers: readonly number[]
  readonly events: Events
  readonly log: (line: string) => void
  readonly nowMs: () => number
  /** Partitions to which no other workload writes. */
  readonly topicPartitions: readonly TopicPartition[]
  readonly leaderOf: (topicPartition: TopicPartition) => number
  /** The read_committed readers. */
  readonly readings: readonly Reading[]
  /** Returns the committed records of the partition. Called after all brokers have stopped. */
  readonly committed: (topicPartition: TopicPartition) => CommittedLog
}

const TRANSACTIONAL_IDS = ['first', 'second'] as const
/**
 * With protocol 1, clients add partitions to a transaction themselves. With protocol 2, the partition leaders add them.
 */
const PROTOCOLS = [1, 2] as const
const PRODUCERS_EACH = 2
const LIFETIME_MS_MAX = 5_000
/** The maximum downtime of a producer, which is long enough for the coordinator to abort an open transaction. */
const ABSENCE_MS_MAX = 2 * TRANSACTION_TIMEOUT_MS
const POLL_MS = 300
const REQUEST_TIMEOUT_MS = 5_000
const OPEN_STATES = ['Ongoing', 'PrepareCommit', 'PrepareAbort']

export class Transactions implements Workload {
  readonly #options: TransactionsOptions
  readonly #history = new TransactionHistory()
  readonly #calm = new AbortController()
  readonly #stop = new AbortController()
  readonly #running: Promise<void>[] = []
  #livingCount = 0
  /** The open transactions. Null before the first query. */
  #open: readonly string[] | null = null
  /** The offsets that the group coordinator last returned, by transactional id. */
  readonly #offsets = new Map<string, number>()

  constructor(options: TransactionsOptions) {
    this.#options = options
    for (const transactionalId of TRANSACTIONAL_IDS) {
      for (let slot = 0; slot < PRODUCERS_EACH; slot++) {
        this.#livingCount++
        this.#running.push(this.#keepProducer({ transactionalId, slot }))
      }
    }
  }

  quiesce(): void {
    this.#calm.abort()
    this.#running.push(this.#keepPolling())
  }

  unrest(): string | null {
    if (this.#livingCount > 0) return `${this.#livingCount} transactional producers are still running`
    if (this.#open === null) return 'the open transactions have not been listed yet'
    return this.#open.length === 0 ? null : `transactions are open: ${this.#open.join(', ')}`
  }

  check(): string[] {
    const { transactions, anomalies } = this.#history
    const logs = this.#options.topicPartitions.map(this.#options.committed)
    const offsets = TRANSACTIONAL_IDS.flatMap((transactionalId) => {
      const due = lastCommitted(transactionalId, { logs, transactions })
      const offset = this.#offsets.get(transactionalId) ?? 0
      return offset === due
        ? []
        : [`torn: the committed offset of ${transactionalId} is ${offset}, but its committed records imply ${due}`]
    })
    return [...anomalies.slice(0, 3), ...checkTransactions(logs, transactions, this.#options.readings), ...offsets]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    this.#stop.abort(new Error('The run has ended'))
    await Promise.all(this.#running)
  }

  /** Runs successive incarnations on the same host. */
  async #keepProducer(own: { transactionalId: string; slot: number }): Promise<void> {
    const { clients, seed } = this.#options
    const random = seededRandom(`producer ${own.slot} of ${own.transactionalId} in ${seed}`)
    const [calm, signal] = [this.#calm.signal, this.#stop.signal]
    const { host, client: opening } = clients.open({ signal })
    const client = await opening.catch(() => null)
    while (client !== null && !calm.aborted) {
      const protocol = PROTOCOLS[random.below(PROTOCOLS.length)]!
      const options = { ...this.#options, ...own, protocol, client, host, random, signal, history: this.#history }
      await new ProducerIncarnation(options).live(1 + random.below(LIFETIME_MS_MAX), calm)
      await pause(client.ports.timers, 1 + random.below(ABSENCE_MS_MAX), calm)
    }
    this.#livingCount--
    await client?.[Symbol.asyncDispose]()
  }

  async #keepPolling(): Promise<void> {
    const { client } = this.#options
    const { signal } = this.#stop
    while (!signal.aborted) {
      await this.#poll().catch(() => undefined)
      await pause(client.ports.timers, POLL_MS, signal)
    }
  }

  async #poll(): Promise<void> {
    const { client, brokers } = this.#options
    const isOver = this.#livingCount === 0
    if (brokers.some((id) => !client.connections.brokers.has(id))) await client.metadata.refresh()
    const open: string[] = []
    for (const id of brokers) {
      const connection = await client.connections.to(id, 'main', { signal: this.#stop.signal })
      const request = { stateFilters: OPEN_STATES, producerIdFilters: [] }
      const response = await connection.request(ListTransactions, request, { timeoutMs: REQUEST_TIMEOUT_MS })
      if (response.errorCode !== 0) throw new Error(`Cannot list transactions: ${errorName(response.errorCode)}`)
      open.push(...response.transactionStates.map((row) => `${row.transactionalId} is ${row.transactionState}`))
    }
    for (const transactionalId of TRANSACTIONAL_IDS) {
      const [row] = await listGroupOffsets(client, transactionalId, { timeoutMs: REQUEST_TIMEOUT_MS })
      if (row !== undefined) this.#offsets.set(transactionalId, row.offset)
    }
    // Use the result only if all producers had already stopped, because otherwise the result may be stale.
    if (isOver) this.#open = open
  }
}
