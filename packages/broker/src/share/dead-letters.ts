/**
 * Writes a record to another topic for each record that a share group has given up (KIP-1191). The group names the topic, and the topic
 * must allow it. A letter has the place of its record and the reason in its headers, in Kafka's names, and its key and value if the group
 * wants them.
 *
 * The letter comes first, and then the record is finished. So a letter can come twice, if a broker dies in between. If the letter cannot be
 * written, the record is finished all the same, as in Kafka, and the log says so. A letter comes without the key and the value if they
 * cannot be read, or if it is too large for the topic with them.
 */

import type { Logger } from '@ottla/base/logging/logger.ts'
import type { Clock } from '@ottla/base/time/clock.ts'
import { repeat } from '@ottla/base/time/repeat.ts'
import type { Timers } from '@ottla/base/time/timers.ts'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { RequestInputOf, ResponseOf } from '@ottla/protocol/codec.ts'
import { errorName, ProtocolError } from '@ottla/protocol/errors.ts'
import { batchesIn, batchLastOffset } from '@ottla/protocol/records/batch.ts'
import { BatchBuilder, type NewRecord } from '@ottla/protocol/records/batch-builder.ts'
import { recordsOf } from '@ottla/protocol/records/record.ts'
import type { BrokerConfig } from '../config.ts'
import { taskFields } from '../health/task-health.ts'
import { LATE_LEASE } from '../log/read-lease.ts'
import type { ControllerClient } from '../metadata/commands/controller-client.ts'
import type { MetadataImage, TopicImage } from '../metadata/image/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import type { WithProbes } from '../probes/probes.ts'
import type { GivenUp } from './in-flight-records.ts'
import type { ShareCounters } from './share-counters.ts'
import type { SharePartitionId } from './share-persister.ts'
import type { ShareSettings } from './share-settings.ts'

export interface DeadLetterParts extends WithProbes {
  readonly brokerId: number
  readonly config: () => BrokerConfig
  readonly image: () => MetadataImage
  readonly settings: (groupId: string) => ShareSettings
  readonly counts: ShareCounters['deadLetters']
  readonly partitions: { find(topicId: string, index: number): Partition | undefined }
  readonly controller: Pick<ControllerClient, 'createTopics'>
  /** Connections to other brokers. */
  readonly lines: {
    ask(
      brokerId: number,
      api: typeof Produce,
      request: RequestInputOf<typeof Produce>,
    ): Promise<ResponseOf<typeof Produce>>
  }
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

interface Source {
  readonly id: SharePartitionId
  readonly partition: Partition
}

/** The setting of a topic that may get dead letters. */
const ALLOWING = 'errors.deadletterqueue.group.enable'
const REJECTED = 'Offset rejected by client.'
const USED_UP = 'Offset delivery count exceeded the threshold.'
/** Letters are written when their keys and values have this size, or when there are so many. */
const BATCH_BYTES = 256 * 1024
const BATCH_LETTERS = 1000
const PRODUCE_MS_MAX = 5_000
const PAUSE_MS = 100
const PAUSE_MS_MAX = 1_000
/** An election takes less. Meanwhile the consumers wait for the answers to their acknowledgements. */
const WRITE_MS_MAX = 12_000

/** Each takes `remote.fetch.max.wait.ms`, half a second by default. */
const LATE_READS_MAX = 20

export class DeadLetters {
  readonly #parts: DeadLetterParts

  constructor(parts: DeadLetterParts) {
    this.#parts = parts
  }

  /** Never rejects. */
  async write(source: Source, givenUp: readonly GivenUp[]): Promise<void> {
    const { settings, logger, counts, probes } = this.#parts
    const { groupId } = source.id
    const { deadLetterTopic: name, copiesDeadLetters } = settings(groupId)
    if (name === '') return
    probes?.reach('share.dead-letter-begun')
    const size = givenUp.reduce((sum, { first, last }) => sum + last - first + 1, 0)
    try {
      const topic = await this.#topicOf(name)
      let [letters, bytes]: [NewRecord[], number] = [[], 0]
      for (const one of givenUp) {
        const copies = copiesDeadLetters ? await this.#copies(source, one) : new Map<number, Copied>()
        for (let offset = one.first; offset <= one.last; offset++) {
          const copied = copies.get(offset)
          letters.push(this.#letter(source, { ...one, offset }, copied))
          bytes += (copied?.key?.length ?? 0) + (copied?.value?.length ?? 0)
          if (bytes < BATCH_BYTES && letters.length < BATCH_LETTERS) continue
          await this.#store(topic, source, letters)
          ;[letters, bytes] = [[], 0]
        }
      }
      if (letters.length > 0) await this.#store(topic, source, letters)
      counts.written += size
      probes?.reach('share.dead-letter-written')
    } catch (error) {
      counts.failed += size
      const from = { group: groupId, topic: source.partition.topicName, partition: source.partition.index }
      const [offset] = givenUp.map(({ first }) => first)
      logger.warn(
        `Cannot write dead letters to "${name}": records that the group has given up are only in their own topic. Look at errors.deadletterqueue.topic.name of the group, and whether that topic has errors.deadletterqueue.group.enable=true`,
        { ...taskFields('dead-letters'), ...from, offset, error },
      )
    }
  }

  async #copies({ id, partition }: Source, one: GivenUp): Promise<ReadonlyMap<number, Copied>> {
    try {
      return await copiesOf(partition, one)
    } catch (error) {
      const from = { group: id.groupId, topic: partition.topicName, partition: partition.index, offset: one.first }
      this.#parts.logger.warn('Dead letters have no keys and values, because their records cannot be read', {
        ...from,
        error,
      })
      return new Map()
    }
  }

  /** In one batch, if `max.message.bytes` of the topic allows it. */
  async #store(topic: TopicImage, source: Source, letters: readonly NewRecord[]): Promise<void> {
    const builder = new BatchBuilder({ bytesMax: Infinity })
    for (const letter of letters) builder.append(letter)
    try {
      await this.#produce(topic, source, Buffer.from(builder.build()))
    } catch (error) {
      const [letter] = letters
      const isPlain = letters.length === 1 && letter!.key === null && letter!.value === null
      if (!isTooLarge(error) || isPlain) throw error
      if (letters.length === 1) return this.#store(topic, source, [{ ...letter!, key: null, value: null }])
      const middle = letters.length >> 1
      await this.#store(topic, source, letters.slice(0, middle))
      await this.#store(topic, source, letters.slice(middle))
    }
  }

  async #topicOf(name: string): Promise<TopicImage> {
    const { config, image } = this.#parts
    const prefix = config().text('errors.deadletterqueue.topic.name.prefix') ?? ''
    if (!name.startsWith(prefix)) throw new Error(`The name does not begin with "${prefix}"`)
    const isMade =
      !image().topicsByName.has(name) && config().boolean('errors.deadletterqueue.auto.create.topics.enable')
    if (isMade) await this.#make(name)
    const topic = image().topicsByName.get(name)
    if (topic === undefined) throw new Error('The topic does not exist')
    if (topic.configs.get(ALLOWING) !== 'true') throw new Error(`The topic does not have ${ALLOWING}=true`)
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

  #letter({ id, partition }: Source, one: GivenUp & { readonly offset: number }, copied?: Copied): NewRecord {
    const header = (name: string, value: string | number) => ({ key: `__dlq.errors.${name}`, value: String(value) })
    return {
      timestampMs: this.#parts.clock.wallMs(),
      key: copied?.key ?? null,
      value: copied?.value ?? null,
      headers: [
        header('topic', partition.topicName),
        header('partition', partition.index),
        header('offset', one.offset),
        header('group', id.groupId),
        header('delivery.count', one.deliveryCount),
        header('message', one.isRejected ? REJECTED : USED_UP),
      ],
    }
  }

  #produce(topic: TopicImage, { partition }: Source, records: Buffer): Promise<void> {
    const { clock, timers } = this.#parts
    const index = partition.index % topic.partitions.length
    const endMs = clock.monotonicMs() + WRITE_MS_MAX
    return repeat(() => this.#produceOnce({ topicId: topic.id, name: topic.name, index }, records), {
      timers,
      waitMs: (error, failures) => {
        const isRepeated = clock.monotonicMs() < endMs && !isTooLarge(error)
        return isRepeated ? Math.min(PAUSE_MS * 2 ** failures, PAUSE_MS_MAX) : null
      },
    })
  }

  async #produceOnce(
    { topicId, name, index }: { readonly topicId: string; readonly name: string; readonly index: number },
    records: Buffer,
  ): Promise<void> {
    const { image, brokerId, partitions, lines } = this.#parts
    const leader = image().topicsById.get(topicId)?.partitions[index]?.leader ?? -1
    if (leader === brokerId) {
      const asked = { buffer: records, at: 0, end: records.length, acks: -1, timeoutMs: PRODUCE_MS_MAX } as const
      const answer = partitions.find(topicId, index)?.append(asked)
      const result = answer?.kind === 'storing' ? await answer.result : answer
      if (result?.kind !== 'appended') throw new ProtocolError(result?.error ?? 'NOT_LEADER_OR_FOLLOWER')
      await result.whenSafe
      return
    }
    if (leader < 0) throw new ProtocolError('LEADER_NOT_AVAILABLE')
    const topicData = [{ name, topicId, partitionData: [{ index, records }] }]
    const { responses } = await lines.ask(leader, Produce, { acks: -1, timeoutMs: PRODUCE_MS_MAX, topicData })
    const code = responses[0]!.partitionResponses[0]!.errorCode
    if (code !== 0) throw new ProtocolError(errorName(code))
  }
}

function isTooLarge(error: unknown): boolean {
  return error instanceof ProtocolError && ['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'].includes(error.error)
}

interface Copied {
  readonly key: Buffer | null
  readonly value: Buffer | null
}

/** What the log still has of these records. */
async function copiesOf(partition: Partition, { first, last }: GivenUp): Promise<ReadonlyMap<number, Copied>> {
  const copies = new Map<number, Copied>()
  let late = 0
  for (let offset = first; offset <= last; ) {
    // Retention may remove them meanwhile.
    offset = Math.max(offset, partition.logStartOffset)
    const lease = await partition.read({ offset, maxBytes: 1, minOneBatch: true })
    // The object store needs longer, and the next read goes on with what has come.
    if (lease === LATE_LEASE && ++late <= LATE_READS_MAX) continue
    try {
      const batch = lease.parts.flatMap((part) => [...batchesIn(part)])[0]
      if (batch === undefined) return copies
      for (const record of recordsOf(batch)) {
        offset = record.offset + 1
        if (record.offset < first || record.offset > last) continue
        const { key, value } = record
        copies.set(record.offset, { key: key && Buffer.from(key), value: value && Buffer.from(value) })
      }
      offset = Math.max(offset, batchLastOffset(batch, 0) + 1)
    } finally {
      lease.release()
    }
  }
  return copies
}
