/**
 * Runs a producer's transactions one at a time, and decides their outcomes. A transaction is committed if its callback
 * has returned and all of its calls have succeeded, and is aborted otherwise. The requests to the coordinators are in
 * transaction-protocol.ts.
 */

import { asError } from '@ottla/base'
import { CallScope } from '@ottla/base/call-scope'
import type { Client, TransactionInput } from '../client.ts'
import { DeliveryTimeoutError, OverloadError, ProducerFencedError, UsageError } from '../errors.ts'
import { Transaction, type TransactionHost } from './transaction.ts'
import type { TransactionProtocol } from './transaction-protocol.ts'

/** The producer's buffered records, all of which belong to the open transaction. */
export interface TransactionRecords {
  readonly take: TransactionHost['take']
  /** Sends all records without lingering. Resolves when each record is acknowledged or has failed. */
  flush(): Promise<void>
  /** Fails all pending records. Resolves when no Produce request is in flight. */
  abandon(error: Error): Promise<void>
}

export interface TransactionsOptions {
  readonly client: Client
  readonly protocol: TransactionProtocol
  readonly records: TransactionRecords
  /** The maximum number of queued transactions. Further calls fail with OverloadError. */
  readonly waitingMax: number
}

export class Transactions {
  readonly #options: TransactionsOptions
  readonly #inFunction = new CallScope()
  #lastQueued: Promise<unknown>
  #waitingCount = 0

  constructor(options: TransactionsOptions) {
    this.#options = options
    this.#lastQueued = this.#prepare()
  }

  async run<T>(act: (transaction: Transaction) => T | Promise<T>): Promise<T> {
    if (this.#inFunction.isInside) {
      throw new UsageError(
        'Cannot begin a transaction inside another transaction of the same producer: use a second producer',
      )
    }
    const { waitingMax } = this.#options
    if (this.#waitingCount >= waitingMax) {
      throw new OverloadError(
        `Cannot begin a transaction: ${waitingMax} transactions are already queued; wait for them to complete`,
      )
    }
    this.#waitingCount++
    const mine = this.#lastQueued.then(async () => {
      this.#waitingCount--
      return await this.#run(act)
    })
    this.#lastQueued = mine.then(
      () => {},
      async () => await this.#prepare(),
    )
    return await mine
  }

  /**
   * Ends a transaction that this producer or its predecessor left open. This happens immediately, not with the next
   * transaction, because the open transaction blocks offset fetches, which a consumer in this application may be
   * waiting for. A persistent error is reported by the next transaction.
   */
  async #prepare(): Promise<void> {
    await this.#options.protocol.prepare({ isNeeded: () => this.#waitingCount === 0 })
  }

  async #run<T>(act: (transaction: Transaction) => T | Promise<T>): Promise<T> {
    const { protocol, records } = this.#options
    await protocol.begin()
    const transaction = new Transaction({
      take: records.take,
      commitOffsets: async (offsets, options) => await protocol.commitOffsets(offsets, options),
    })
    const { openTransactions } = this.#options.client
    const carryIfInside = (input: TransactionInput): void => {
      if (this.#inFunction.isInside) transaction.carry(input)
    }
    openTransactions.add(carryIfInside)
    try {
      const result = await this.#runCallback(transaction, act)
      await this.#commit(transaction)
      return result
    } catch (error) {
      transaction.rewindInputs()
      throw error
    } finally {
      openTransactions.delete(carryIfInside)
    }
  }

  async #commit(transaction: Transaction): Promise<void> {
    try {
      await this.#options.protocol.commit()
    } catch (error) {
      transaction.markCommitInDoubt()
      // After DeliveryTimeoutError, the transaction may have been committed. `#prepare` resolves the outcome.
      const isOpen = !(error instanceof ProducerFencedError || error instanceof DeliveryTimeoutError)
      throw isOpen ? await this.#abort(transaction, error) : error
    }
    transaction.committed()
  }

  /** Runs the transaction callback, and returns its result once all of its sends and offset commits have succeeded. */
  async #runCallback<T>(transaction: Transaction, act: (transaction: Transaction) => T | Promise<T>): Promise<T> {
    try {
      const result = await this.#inFunction.run(async () => await act(transaction))
      transaction.close()
      await transaction.complete()
      await Promise.all([this.#options.records.flush(), transaction.settled()])
      if (transaction.failure !== null) throw transaction.failure
      transaction.checkInputs()
      return result
    } catch (error) {
      transaction.abandon()
      throw await this.#abort(transaction, error)
    }
  }

  /**
   * Aborts the transaction and returns the error to throw: the fencing error if fencing caused the failure, otherwise
   * `error`.
   */
  async #abort(transaction: Transaction, error: unknown): Promise<unknown> {
    const { protocol, records } = this.#options
    const { failure } = transaction
    try {
      await records.abandon(asError(error))
      await protocol.abort()
    } catch (abortError) {
      // Any other abort error is ignored, because the transaction is aborted when the next one begins, or after
      // transactionTimeoutMs.
      const isFenced = failure !== null && abortError instanceof ProducerFencedError
      if (isFenced) return new ProducerFencedError(abortError.message, { cause: failure })
    }
    return error
  }
}
