/**
 * Commits the work of an instance's tasks in one Kafka transaction: outputs, changelog records and input offsets. The
 * transaction begins only when the work is complete, so a slow handler cannot make it time out.
 */
import { randomUuid } from '@ottla/base'
import { blameOf, isRetriable } from '@ottla/client'
import type { MemberIdentity } from '@ottla/client/consumer'
import { DeliveryTimeoutError, ProducerFencedError, RecordTooLargeError } from '@ottla/client/errors'
import { type BatchResult, Producer, type ProducerRecord } from '@ottla/client/producer'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { FAILED_ADVICE } from '../operators/errors.ts'
import type { TaskCommit } from './active-task.ts'
import type { InstanceContext } from './context.ts'
import type { LocalState } from './state/local-state.ts'

/** The errors that indicate that the coordinator has ended the transaction, or no longer has the producer's state. */
const ABORTED: readonly ErrorName[] = [
  'INVALID_TXN_STATE',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
  'PRODUCER_FENCED',
  'UNKNOWN_PRODUCER_ID',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
]

/** The contents of one transaction. */
export interface Commit {
  readonly tasks: readonly Pick<TaskCommit, 'changes' | 'offsets' | 'largest'>[]
  readonly outputs: ReadonlyMap<string, readonly ProducerRecord[]>
}

export class Committer {
  readonly #context: InstanceContext
  readonly #state: LocalState
  #producer: Producer
  #isDisposed = false

  /**
   * The transactional id is stored in the state directory, so that a restart aborts the transaction that a crash has
   * left open.
   */
  constructor(context: InstanceContext, state: LocalState) {
    this.#context = context
    this.#state = state
    this.#producer = this.#newProducer(state.getField('transactional-id') ?? this.#newId())
  }

  /** If this rejects, the outcome may be unknown. The local state stores are updated only on success. */
  async commit({ tasks: commits, outputs }: Commit, { memberId, epoch: generation }: MemberIdentity): Promise<void> {
    const changes = commits.flatMap((commit) => commit.changes)
    const offsets = commits.flatMap((commit) => commit.offsets)
    const results = await this.#producer.transaction((transaction) => {
      const stored = Promise.all(changes.map(({ topic, records }) => transaction.sendBatch(topic, records)))
      for (const [topic, records] of outputs) void transaction.sendBatch(topic, records)
      void transaction.sendOffsets({ group: this.#context.topology.applicationId, memberId, generation, offsets })
      return stored
    })
    for (const [index, { store, records }] of changes.entries()) store.committed(records, endOffsetOf(results[index]!))
  }

  /** Replaces the producer after a failed commit. Initializing the new producer ends the old transaction. */
  async recover(error: unknown): Promise<void> {
    await this.#producer.discard()
    if (this.#isDisposed) return
    // Two instances with a copied state directory would otherwise fence each other forever.
    const transactionalId =
      error instanceof ProducerFencedError ? this.#newId() : this.#state.getField('transactional-id')!
    this.#producer = this.#newProducer(transactionalId)
  }

  /** Closes the producer, which fails a commit in progress. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    await this.#producer.discard()
  }

  #newId(): string {
    const { topology, client } = this.#context
    const id = `${topology.applicationId}-${randomUuid(client.ports.random)}`
    this.#state.setField('transactional-id', id)
    return id
  }

  #newProducer(transactionalId: string): Producer {
    const { client, settings } = this.#context
    const { transactionTimeoutMs } = settings
    const timeouts = {
      transactionTimeoutMs,
      deliveryTimeoutMs: transactionTimeoutMs,
      requestTimeoutMs: Math.ceil(transactionTimeoutMs / 2),
    }
    return new Producer(client, {
      ...settings.producer,
      ...timeouts,
      transactionalId,
      autoCreateTopics: false,
      isRelay: true,
    })
  }
}

/** Whether the commit may succeed if the work is rolled back and retried. */
export function isRecoverable(error: unknown): boolean {
  if (error instanceof ProducerFencedError || error instanceof DeliveryTimeoutError) return true
  if (error instanceof ProtocolError && ABORTED.includes(error.error)) return true
  return isRetriable(error) || blameOf(error) === 'transient'
}

/**
 * If a record has made a commit fail, returns an error with the remedy. For a record that is too large, it names the
 * key and input.
 */
export function blameLargest(error: unknown, { tasks }: Commit): unknown {
  if (error instanceof ProtocolError && (error.error === 'INVALID_RECORD' || error.error === 'INVALID_TIMESTAMP'))
    return new ProtocolError(error.error, `${error.message}. ${FAILED_ADVICE}`, { cause: error })
  const isTooLarge =
    error instanceof RecordTooLargeError || (error instanceof ProtocolError && error.error === 'MESSAGE_TOO_LARGE')
  if (!isTooLarge) return error
  const all = tasks.flatMap(({ largest }) => [...largest]).sort(([, left], [, right]) => right.length - left.length)
  const named = all.find(([topic]) => error.message.includes(`"${topic}"`) || error.message.includes(`"${topic}-`))
  return (named ?? all[0])?.[1].blame(error) ?? error
}

/** Returns the end offset of a produced batch. The broker may not report the offset of a retried batch. */
function endOffsetOf({ ranges }: BatchResult): number {
  return ranges.reduce((end, { firstOffset, count }) => (firstOffset < 0 ? end : Math.max(end, firstOffset + count)), 0)
}
