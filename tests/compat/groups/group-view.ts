/**
 * Queries a broker about groups: the members and their partitions, the number of rebalances, and the committed offsets.
 */
import type { BrokerConnection } from '@ottla/client/connection'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { assignedPartitions, CoordinatorLog } from './coordinator-log.ts'
import { Ownership } from './ownership.ts'

export interface MemberView {
  readonly clientId: string
  /** The member's partitions, in the form `topic-partition`. */
  readonly partitions: readonly string[]
}

export interface GroupView {
  readonly state: string
  /** The generation of a classic group, or the epoch of a KIP-848 group. */
  readonly round: number
  readonly members: readonly MemberView[]
}

/** The last API version that identifies topics by name. Later versions use topic ids. */
const NAMED_TOPICS_MAX = 9

/**
 * Monitors the groups on one broker. It reads the completed generations of a classic group from the coordinator's
 * records, because DescribeGroups does not return them.
 */
export class GroupObserver implements AsyncDisposable {
  readonly #log = new CoordinatorLog()
  readonly #followed = new Map<string, Ownership>()
  #connection: BrokerConnection
  #reading: Promise<void> = Promise.resolve()

  constructor(connection: BrokerConnection) {
    this.#connection = connection
  }

  get connection(): BrokerConnection {
    return this.#connection
  }

  /** Reconnects after a broker restart. */
  async reconnect(connection: BrokerConnection): Promise<void> {
    await this.#connection[Symbol.asyncDispose]()
    this.#connection = connection
  }

  /** Starts tracking partition ownership in a group. Must be called before the first member joins. */
  follow(group: string, options: { readonly rereads: boolean }): Ownership {
    const ownership = new Ownership(options)
    this.#followed.set(group, ownership)
    return ownership
  }

  /** Resolves when the coordinator's log has been read up to its current end. */
  async catchUp(): Promise<void> {
    this.#reading = this.#reading.catch(() => {}).then(async () => await this.#read())
    await this.#reading
  }

  async view(group: string, options: { readonly isConsumer: boolean }): Promise<GroupView> {
    return options.isConsumer ? await this.#viewConsumer(group) : await this.#viewClassic(group)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#connection[Symbol.asyncDispose]()
  }

  /**
   * The members and the generation come from two requests. If the group rebalances between them, both requests are
   * retried.
   */
  async #viewClassic(group: string): Promise<GroupView> {
    for (;;) {
      const round = await this.#generation(group)
      const { groups } = await this.#connection.request(DescribeGroups, { groups: [group] })
      if ((await this.#generation(group)) !== round) continue
      const { groupState: state, members } = groups[0]!
      return {
        state,
        round,
        members: members.map(({ clientId, memberAssignment }) => ({
          clientId,
          partitions: assignedPartitions(memberAssignment),
        })),
      }
    }
  }

  async #generation(group: string): Promise<number> {
    await this.catchUp()
    return this.#followed.get(group)?.rounds.at(-1)?.round ?? 0
  }

  async #viewConsumer(group: string): Promise<GroupView> {
    const request = { groupIds: [group], includeAuthorizedOperations: false }
    const { groups } = await this.#connection.request(ConsumerGroupDescribe, request)
    const { groupState: state, groupEpoch: round, members } = groups[0]!
    return {
      state,
      round,
      members: members.map(({ clientId, assignment }) => ({
        clientId,
        partitions: assignment.topicPartitions.flatMap(({ topicName, partitions }) =>
          partitions.map((index) => `${topicName}-${index}`),
        ),
      })),
    }
  }

  async #read(): Promise<void> {
    for await (const event of this.#log.read(this.#connection)) this.#followed.get(event.group)?.take(event)
  }
}

/** The offsets by `topic-partition`, excluding partitions that have no committed offset. */
export async function committedOffsets(connection: BrokerConnection, group: string): Promise<Map<string, number>> {
  const request = { groups: [{ groupId: group, topics: null }], requireStable: false }
  const response = await connection.request(OffsetFetch, request, { versionMin: 8, versionMax: NAMED_TOPICS_MAX })
  const { topics } = response.groups[0]!
  return new Map(
    topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex, committedOffset }) => [`${name}-${partitionIndex}`, committedOffset] as const),
    ),
  )
}
