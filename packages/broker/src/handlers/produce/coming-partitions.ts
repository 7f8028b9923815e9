/**
 * Partitions that are about to be usable here. Another broker may tell a client of a new topic before this broker's image
 * names the topic, or before its log is open. The first batches then wait a moment: an error costs a producer with
 * `acks=0` its records, and every other client a round trip and a back-off. Owns how much may wait, and how long.
 *
 * Batches also wait for a new leader that compares its log with the object store. Otherwise it would reject a producer's first batch in
 * flight and accept the next one, which then overtakes it, or gets a sequence error that is fatal for librdkafka before 2.3.
 */
import { deferred } from '@ottla/base'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import { resolveTopic } from '../partitions/topics.ts'
import type { BrokerParts } from '../request/broker-parts.ts'

type Parts = Pick<BrokerParts, 'brokerId' | 'image' | 'newestImage' | 'partitions' | 'clock' | 'timers'>

/** A partition as the client names it. */
export interface AskedPartition {
  readonly name: string
  readonly topicId: string
  /** Whether the client names topics by id. */
  readonly byId: boolean
  readonly index: number
}

const WAIT_MS_MAX = 1000
const LOOK_AGAIN_MS = 5
/** Limit for the waiting batches of the whole broker. Further batches are refused at once. */
const WAITING_BYTES_MAX = 33_554_432

export class ComingPartitions {
  readonly #parts: Parts
  #waitingBytes = 0
  /** The current query of the store, and the next one, which all later calls share. */
  #look: Promise<unknown> | null = null
  #nextLook: Promise<unknown> | null = null
  /** The time until the image is looked at again. All batches share it: a new topic may have many partitions. */
  #pause: Promise<void> | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * For a batch of `bytes` that has not found a usable partition. Resolves when the partition is on this broker or is known not to come,
   * and after a second at the latest, unless it `isComparing`. Null if the batch should not wait.
   */
  arrivalOf(asked: AskedPartition, bytes: number): Promise<void> | null {
    if (this.#waitingBytes + bytes > WAITING_BYTES_MAX) return null
    const mayCome = this.#isUnknown(asked) ? hasOthers(this.#parts.image()) : this.#isOpening(asked)
    return mayCome || this.#isComparing(asked) ? this.#wait(asked, bytes) : null
  }

  async #wait(asked: AskedPartition, bytes: number): Promise<void> {
    const { clock, timers } = this.#parts
    const endMs = clock.monotonicMs() + WAIT_MS_MAX
    this.#waitingBytes += bytes
    if (this.#isUnknown(asked)) {
      const enough = deferred<void>()
      const timer = timers.after(WAIT_MS_MAX, enough.resolve)
      await Promise.race([this.#newestImage(), enough.promise])
      timer.cancel()
    }
    while ((clock.monotonicMs() < endMs && this.#isOpening(asked)) || this.#isComparing(asked)) {
      this.#pause ??= timers.sleep(LOOK_AGAIN_MS).finally(() => {
        this.#pause = null
      })
      await this.#pause
    }
    this.#waitingBytes -= bytes
  }

  #topicOf({ name, topicId, byId }: AskedPartition): TopicImage | null {
    const topic = resolveTopic(this.#parts.image(), { name, topicId }, byId)
    return typeof topic === 'string' ? null : topic
  }

  #isUnknown(asked: AskedPartition): boolean {
    return this.#topicOf(asked)?.partitions[asked.index] === undefined
  }

  /** Whether this broker leads the partition, but has not opened its log yet. */
  #isOpening(asked: AskedPartition): boolean {
    const { brokerId, partitions } = this.#parts
    const topic = this.#topicOf(asked)
    if (topic?.partitions[asked.index]?.leader !== brokerId) return false
    return partitions.find(topic.id, asked.index) === undefined && !partitions.isOffline(topic.id, asked.index)
  }

  #isComparing(asked: AskedPartition): boolean {
    const topic = this.#topicOf(asked)
    return topic !== null && this.#parts.partitions.find(topic.id, asked.index)?.isComparing === true
  }

  /** The image with everything that was committed before the call. Concurrent calls share a query of the store. */
  #newestImage(): Promise<unknown> {
    if (this.#look === null) return this.#startLook()
    this.#nextLook ??= this.#look.then(() => this.#startLook())
    return this.#nextLook
  }

  #startLook(): Promise<unknown> {
    this.#nextLook = null
    const ended = (): void => {
      if (this.#look === look) this.#look = null
    }
    const look: Promise<unknown> = this.#parts.newestImage().then(ended, ended)
    this.#look = look
    return look
  }
}

/** Only another broker can have told a client about a topic that this broker does not know yet. */
function hasOthers({ brokers }: MetadataImage): boolean {
  return brokers.size > 1
}
