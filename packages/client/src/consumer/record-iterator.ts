/**
 * The iterator behind `for await` over single records. A step of an async generator costs more than consuming a small
 * record, so only batches come from a generator, and each record within a batch costs a single promise.
 *
 * It behaves like the async generator that it replaces: calls are serialized, an error ends it, and a loop that exits
 * early ends the underlying batch generator.
 */
import type { ConsumerRecord } from './fetched-batch.ts'

/** The records of a batch. */
export interface RecordSource {
  /** Marks the previous record as processed and returns the next, or null at the end. */
  nextRecord(): ConsumerRecord | null
  /** Marks the previous record as processed when the application has to wait for the next record. */
  confirm?(): void
}

type Step = IteratorResult<ConsumerRecord, void>

export class RecordIterator implements AsyncGenerator<ConsumerRecord, void, void> {
  readonly #sources: AsyncGenerator<RecordSource, void, void>
  /**
   * Yields to the event loop between records when necessary. Returns null if the application may continue immediately.
   */
  readonly #yieldIfDue: () => Promise<void> | null
  #source: RecordSource | null = null
  /** The most recent call that could not complete synchronously. Later calls wait for it. */
  #waiting: Promise<Step> | null = null

  constructor(sources: AsyncGenerator<RecordSource, void, void>, yieldIfDue: () => Promise<void> | null) {
    this.#sources = sources
    this.#yieldIfDue = yieldIfDue
  }

  next(): Promise<Step> {
    if (this.#waiting !== null || this.#source === null)
      return this.#serialized(async () => await this.#nextOfSources())
    const turn = this.#yieldIfDue()
    if (turn !== null) {
      this.#source.confirm?.()
      return this.#serialized(async () => {
        await turn
        return await this.#nextOfSources()
      })
    }
    try {
      const value = this.#source.nextRecord()
      if (value !== null) return Promise.resolve({ value, done: false })
      this.#source = null
    } catch (error) {
      return this.throw(error)
    }
    return this.#serialized(async () => await this.#nextOfSources())
  }

  return(): Promise<Step> {
    return this.#serialized(async () => await this.#end())
  }

  throw(error: unknown): Promise<Step> {
    return this.#serialized(async () => {
      await this.#end()
      throw error
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async #nextOfSources(): Promise<Step> {
    try {
      for (;;) {
        const value = this.#source?.nextRecord() ?? null
        if (value !== null) return { value, done: false }
        const source = await this.#sources.next()
        this.#source = source.done === true ? null : source.value
        if (this.#source === null) return { value: undefined, done: true }
      }
    } catch (error) {
      await this.#end()
      throw error
    }
  }

  async #end(): Promise<Step> {
    this.#source = null
    await this.#sources.return()
    return { value: undefined, done: true }
  }

  #serialized(step: () => Promise<Step>): Promise<Step> {
    const result = this.#waiting === null ? step() : this.#waiting.then(step, step)
    this.#waiting = result
    const settled = (): void => {
      if (this.#waiting === result) this.#waiting = null
    }
    result.then(settled, settled)
    return result
  }
}
