/**
 * Writes a dead letter to another topic for each record that a share group archives (KIP-1191). The group's settings
 * specify the topic, and the topic must allow dead letters. The headers of a dead letter contain the record's position
 * and the cause, using Kafka's header names. If the group enables copying, the dead letter also contains the record's
 * key, value and headers, unless they are deleted, corrupt or too large for the topic.
 *
 * A record is archived only after its dead letter is stored (dead-letter-writes.ts), so a dead letter may be written
 * twice.
 */

import type { LogFields, Logger } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import type { TopicImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { BatchBuilder, type NewRecord } from '@ottla/protocol/records'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import { type ProducingParts, produceBatch } from '../partition/broker-produce.ts'
import type { Partition } from '../partition/partition.ts'
import type { DeadRange } from './delivery-types.ts'
import { isUndecodable } from './due-times.ts'
import { RecordCopier, type RecordCopy } from './record-copies.ts'
import type { ShareCounters } from './share-counters.ts'
import type { SharePartitionId } from './share-persister.ts'
import type { ShareSettings } from './share-settings.ts'

export interface DeadLetterParts extends ProducingParts, WithProbes {
  readonly config: () => BrokerConfig
  readonly settings: (groupId: string) => ShareSettings
  readonly counts: ShareCounters['deadLetters']
  readonly controller: Pick<ControllerClient, 'createTopics'>
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

export interface DeadLetterSource {
  readonly id: SharePartitionId
  readonly partition: Partition
}

/** The topic setting that allows dead letters. */
const ALLOWING = 'errors.deadletterqueue.group.enable'
const HEADER_PREFIX = '__dlq.errors.'
const MESSAGES: Readonly<Record<DeadRange['cause'], string>> = {
  rejected: 'Offset rejected by client.',
  exhausted: 'Offset delivery count exceeded the threshold.',
  deleted: 'Offset was deleted from the log before it was finished.',
}
/**
 * Each deleted record gets its own dead letter if the deleted range has at most this many records. A longer range gets
 * a single dead letter, because a group that was offline for a long time may have missed billions of records.
 */
const DELETED_LETTERS_MAX = 1000
/**
 * A batch of dead letters is written once its keys and values reach this total size, or once it reaches the record
 * limit.
 */
const BATCH_BYTES = 256 * 1024
const BATCH_LETTERS = 1000

export class DeadLetters {
  readonly #parts: DeadLetterParts

  constructor(parts: DeadLetterParts) {
    this.#parts = parts
  }

  /**
   * Yields the parts of `ranges` whose dead letters are stored, in order. Throws if the remaining dead letters may not
   * have been stored. Writes nothing if the group has no dead-letter topic.
   */
  async *write(source: DeadLetterSource, ranges: readonly DeadRange[]): AsyncGenerator<readonly DeadRange[]> {
    const { settings, counts, probes } = this.#parts
    const { deadLetterTopic: name, copiesDeadLetters } = settings(source.id.groupId)
    if (name === '') return yield ranges
    probes?.reach('share.dead-letter-begun')
    let left = ranges.reduce((sum, range) => sum + letterCount(range), 0)
    try {
      const topic = await this.#topicOf(name)
      for await (const letters of inBatches(this.#lettersOf(source, ranges, { isCopied: copiesDeadLetters }))) {
        for await (const stored of this.#store(topic, source, letters)) {
          counts.written += stored.length
          left -= stored.length
          yield rangesOf(stored)
        }
      }
    } catch (error) {
      counts.failed += left
      throw error
    }
    probes?.reach('share.dead-letter-written')
  }

  /**
   * Yields the dead letters for `ranges`, which must be in ascending order. Only the first corrupt record is logged.
   */
  async *#lettersOf(
    source: DeadLetterSource,
    ranges: readonly DeadRange[],
    { isCopied }: { readonly isCopied: boolean },
  ): AsyncGenerator<Letter> {
    const copier = new RecordCopier(source.partition, this.#parts.timers)
    let hasWarned = false
    for (const range of ranges) {
      const isRead = isCopied && range.cause !== 'deleted'
      for (let offset = range.first; offset < range.first + letterCount(range); offset++) {
        let copied: RecordCopy | null = null
        try {
          if (isRead) copied = await copier.at(offset)
        } catch (error) {
          if (!isPermanent(error)) throw error
          if (!hasWarned) this.#warnUnreadable(source, { offset, error })
          hasWarned = true
        }
        yield { range, offset, copied }
      }
    }
  }

  #warnUnreadable({ id, partition }: DeadLetterSource, fields: LogFields): void {
    const from = { group: id.groupId, topic: partition.topicName, partition: partition.index }
    this.#parts.logger.warn(
      'Writing dead letters without keys and values, because the original records cannot be read',
      { event: 'dead-letters.records-unreadable', ...from, ...fields },
    )
  }

  /**
   * Writes the dead letters, split into batches that fit the topic's `max.message.bytes`. Yields the dead letters of
   * each stored batch.
   */
  async *#store(
    topic: TopicImage,
    source: DeadLetterSource,
    letters: readonly Letter[],
  ): AsyncGenerator<readonly Letter[]> {
    const builder = new BatchBuilder({ bytesMax: Infinity })
    const timestampMs = this.#parts.clock.wallMs()
    for (const { range, offset, copied } of letters) {
      // A record that was redriven from the dead-letter topic may still have the headers of its previous dead letter.
      const own = copied?.headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX)) ?? []
      builder.append({
        timestampMs,
        key: null,
        value: null,
        ...copied,
        headers: [...own, ...headersOf(source, range, offset)],
      })
    }
    const target = { topicId: topic.id, name: topic.name, index: source.partition.index % topic.partitions.length }
    try {
      await produceBatch(this.#parts, { ...target, records: Buffer.from(builder.build()) })
      yield letters
    } catch (error) {
      const [letter] = letters
      if (!isTooLarge(error) || (letters.length === 1 && letter!.copied === null)) throw error
      if (letters.length === 1) return yield* this.#store(topic, source, [{ ...letter!, copied: null }])
      const middle = letters.length >> 1
      yield* this.#store(topic, source, letters.slice(0, middle))
      yield* this.#store(topic, source, letters.slice(middle))
    }
  }

  async #topicOf(name: string): Promise<TopicImage> {
    const { config, image } = this.#parts
    const prefix = config().text('errors.deadletterqueue.topic.name.prefix') ?? ''
    if (!name.startsWith(prefix)) throw new Error(`The name of the dead-letter topic must begin with "${prefix}"`)
    const isMade =
      !image().topicsByName.has(name) && config().boolean('errors.deadletterqueue.auto.create.topics.enable')
    if (isMade) await this.#make(name)
    const topic = image().topicsByName.get(name)
    if (topic === undefined) throw new Error('The dead-letter topic does not exist')
    if (topic.configs.get(ALLOWING) !== 'true')
      throw new Error(`The dead-letter topic is not configured with ${ALLOWING}=true`)
    return topic
  }

  async #make(name: string): Promise<void> {
    const configs = [
      { name: ALLOWING, value: 'true' },
      { name: 'message.timestamp.type', value: 'CreateTime' },
    ]
    const topic = { name, partitionCount: -1, replicationFactor: -1, assignments: [], configs }
    const [outcome] = await this.#parts.controller.createTopics([topic], { validateOnly: false })
    if (outcome instanceof ProtocolError && outcome.error !== 'TOPIC_ALREADY_EXISTS') throw outcome
  }
}

async function* inBatches(letters: AsyncIterable<Letter>): AsyncGenerator<readonly Letter[]> {
  let [batch, bytes]: [Letter[], number] = [[], 0]
  try {
    for await (const letter of letters) {
      batch.push(letter)
      bytes += (letter.copied?.key?.length ?? 0) + (letter.copied?.value?.length ?? 0)
      if (bytes < BATCH_BYTES && batch.length < BATCH_LETTERS) continue
      yield batch
      ;[batch, bytes] = [[], 0]
    }
  } catch (error) {
    // Store the records that were read before the failure. Otherwise each retry could exhaust the read quota on the
    // same records.
    if (batch.length > 0) yield batch
    throw error
  }
  if (batch.length > 0) yield batch
}

/** Returns the source offset ranges that these consecutive dead letters cover. */
function rangesOf(letters: readonly Letter[]): DeadRange[] {
  return Array.from(
    Map.groupBy(letters, ({ range }) => range),
    ([range, own]) =>
      letterCount(range) === 1 ? range : { ...range, first: own[0]!.offset, last: own.at(-1)!.offset },
  )
}

function letterCount({ first, last, cause }: DeadRange): number {
  return cause === 'deleted' && last - first >= DELETED_LETTERS_MAX ? 1 : last - first + 1
}

function headersOf(
  { id, partition }: DeadLetterSource,
  range: DeadRange,
  offset: number,
): NonNullable<NewRecord['headers']> {
  const header = (name: string, value: string | number) => ({ key: `${HEADER_PREFIX}${name}`, value: String(value) })
  return [
    header('topic', partition.topicName),
    header('partition', partition.index),
    header('offset', offset),
    header('group', id.groupId),
    header('delivery.count', range.deliveryCount),
    header('message', MESSAGES[range.cause]),
    ...(letterCount(range) <= range.last - range.first ? [header('last.offset', range.last)] : []),
  ]
}

/** Whether the read error is permanent, so that retrying cannot help. */
function isPermanent(error: unknown): boolean {
  if (error instanceof RemoteLogError) return error.cause instanceof CorruptLogError
  return error instanceof CorruptLogError || isUndecodable(error)
}

function isTooLarge(error: unknown): boolean {
  return error instanceof ProtocolError && ['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'].includes(error.error)
}

interface Letter {
  readonly range: DeadRange
  readonly offset: number
  readonly copied: RecordCopy | null
}
