/**
 * A member of a streams group, without Kafka Streams: it reads one topic and has a state store, whose changelog topic
 * the broker creates.
 */
import { systemTimers } from '@ottla/base/time'
import { type Client, Coordinator } from '@ottla/client'
import type { RequestInputOf, ResponseOf } from '@ottla/protocol'
import { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'
import { HANG_MS } from './wait-until.ts'

const NO_TASKS = { activeTasks: [], standbyTasks: [], warmupTasks: [] }

export class StreamsMember implements AsyncDisposable {
  readonly #coordinator: Coordinator
  #epoch = 0

  private constructor(client: Client, groupId: string) {
    this.#coordinator = new Coordinator(client, groupId)
  }

  /** Resolves when the member has its tasks. */
  static async join(client: Client, { groupId, topic }: { groupId: string; topic: string }): Promise<StreamsMember> {
    const member = new StreamsMember(client, groupId)
    const changelog = { name: `${groupId}-store-changelog`, partitions: 0, replicationFactor: 0, topicConfigs: [] }
    const subtopology = {
      subtopologyId: '0',
      sourceTopics: [topic],
      stateChangelogTopics: [changelog],
      sourceTopicRegex: [],
      repartitionSinkTopics: [],
      repartitionSourceTopics: [],
      copartitionGroups: [],
    }
    const topology = { epoch: 0, subtopologies: [subtopology] }
    let reply = await member.#beat({ ...NO_TASKS, topology, rebalanceTimeoutMs: HANG_MS, processId: 'p' })
    while (!reply.activeTasks?.length) {
      await systemTimers.sleep(reply.heartbeatIntervalMs)
      reply = await member.#beat(NO_TASKS)
    }
    return member
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#epoch = -1
    await this.#beat({})
  }

  async #beat(
    fields: Partial<RequestInputOf<typeof StreamsGroupHeartbeat>>,
  ): Promise<ResponseOf<typeof StreamsGroupHeartbeat>> {
    const identity = { groupId: this.#coordinator.key, memberId: 'member', memberEpoch: this.#epoch }
    const reply = await this.#coordinator.request({
      api: StreamsGroupHeartbeat,
      request: { ...identity, endpointInformationEpoch: 0, ...fields },
      codes: ({ errorCode }) => [errorCode],
      retryForMs: HANG_MS,
    })
    if (reply.errorCode !== 0)
      throw new Error(`Cannot join the streams group: ${reply.errorCode} ${reply.errorMessage}`)
    this.#epoch = reply.memberEpoch
    return reply
  }
}
