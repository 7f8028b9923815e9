/** A test fixture: a group state machine with one streams group, and application instances that send it heartbeats. */
import assert from 'node:assert/strict'
import { imageChange } from '@ottla/metadata'
import type { Caller } from '../group.ts'
import type { StreamsSettings } from '../group-settings.ts'
import { type DescribedStreamsGroup, describeStreamsGroup } from '../streams/describe-streams-group.ts'
import type { StreamsGroup } from '../streams/streams-group.ts'
import { handleHeartbeat } from '../streams/streams-heartbeat.ts'
import type {
  StreamsHeartbeatOutcome,
  StreamsHeartbeatReply,
  StreamsRequest,
} from '../streams/streams-heartbeat-request.ts'
import type { TaskList } from '../streams/tasks.ts'
import { imageWith, newGroupMachine, TestEnvironment, type TestTicket, Transcript, testCaller } from './transcript.ts'

export const GROUP = 'app'

type SentTopology = NonNullable<StreamsRequest['topology']>
type SentSubtopology = SentTopology['subtopologies'][number]

/** Tasks as text: `0_1` is partition 1 of subtopology 0. */
export interface AssignedTasks {
  readonly active: readonly string[]
  readonly standby: readonly string[]
  readonly warmup: readonly string[]
}

export interface HeartbeatResult {
  readonly epoch: number
  /** The assigned tasks, or null if unchanged. */
  readonly tasks: AssignedTasks | null
  /** The status codes. */
  readonly status: readonly number[]
}

export interface HeartbeatFields
  extends Partial<Omit<StreamsRequest, 'activeTasks' | 'standbyTasks' | 'warmupTasks' | 'memberEpoch'>> {
  readonly epoch: number
  readonly owned?: AssignedTasks | null
}

export const NOTHING: AssignedTasks = { active: [], standby: [], warmup: [] }

export class StreamsScene {
  readonly environment = new TestEnvironment()
  readonly transcript = new Transcript(() => newGroupMachine(this.environment))

  /** New groups have no initial delay, unless the settings specify one. */
  constructor(topics: Readonly<Record<string, number>>, settings: Partial<StreamsSettings> = {}) {
    this.environment.currentImage = imageWith(topics)
    this.set({ initialRebalanceDelayMs: 0, ...settings })
  }

  get present(): StreamsGroup | undefined {
    const group = this.transcript.subject.groups.get(GROUP)
    if (group === undefined) return undefined
    assert.ok(group.kind === 'streams', 'The group is a streams group')
    return group
  }

  get group(): StreamsGroup {
    const { present } = this
    assert.ok(present !== undefined, 'The group must exist')
    return present
  }

  describe(): DescribedStreamsGroup {
    return this.group.describe(describeStreamsGroup)
  }

  send(memberId: string, fields: HeartbeatFields, caller: Partial<Caller> = {}): TestTicket<StreamsHeartbeatOutcome> {
    const request = requestOf(memberId, fields)
    const ticket = this.transcript.submit<StreamsHeartbeatOutcome>((machine, pending, nowMs) =>
      machine.streamsHeartbeat(
        { request, caller: testCaller({ apiVersion: 1, ...caller }), ticket: pending },
        handleHeartbeat,
        nowMs,
      ),
    )
    this.transcript.subject.verify()
    return ticket
  }

  exchange(memberId: string, fields: HeartbeatFields): HeartbeatResult {
    return read(this.send(memberId, fields).reply.reply)
  }

  set(settings: Partial<StreamsSettings>): void {
    const { streams } = this.environment.settings()
    this.environment.changedSettings = { streams: { ...streams, ...settings } }
  }

  setTopics(topics: Readonly<Record<string, number>>): void {
    const before = this.environment.currentImage
    this.environment.currentImage = imageWith(topics, before.revision + 1)
    this.transcript.run(this.transcript.subject.imageChanged(imageChange(before, this.environment.currentImage)))
  }

  /** Simulates a failover. The new coordinator retains only the first `surviving` uncommitted steps. */
  failOver(surviving?: number): void {
    this.transcript.run(this.transcript.restart(surviving).loaded(this.transcript.nowMs))
  }
}

/**
 * A topology that reads `in`, repartitions through `hop`, and counts the records in a store with the changelog `log`.
 */
export const COUNTING: SentTopology = {
  epoch: 0,
  subtopologies: [
    subtopology('0', { sourceTopics: ['in'], repartitionSinkTopics: ['hop'] }),
    subtopology('1', { repartitionSourceTopics: [internalTopic('hop')], stateChangelogTopics: [internalTopic('log')] }),
  ],
}

export function subtopology(subtopologyId: string, fields: Partial<SentSubtopology>): SentSubtopology {
  return {
    subtopologyId,
    sourceTopics: [],
    sourceTopicRegex: [],
    stateChangelogTopics: [],
    repartitionSinkTopics: [],
    repartitionSourceTopics: [],
    copartitionGroups: [],
    ...fields,
  }
}

export function internalTopic(name: string, partitions = 0) {
  return { name, partitions, replicationFactor: 0, topicConfigs: [] }
}

export function joining(more: Partial<HeartbeatFields> = {}): HeartbeatFields {
  return { epoch: 0, rebalanceTimeoutMs: 60_000, topology: COUNTING, processId: 'p', owned: NOTHING, ...more }
}

export function requestOf(memberId: string, { epoch, owned = null, ...fields }: HeartbeatFields): StreamsRequest {
  return {
    groupId: GROUP,
    memberId,
    memberEpoch: epoch,
    endpointInformationEpoch: -1,
    instanceId: null,
    rackId: null,
    rebalanceTimeoutMs: -1,
    topology: null,
    activeTasks: owned && listOf(owned.active),
    standbyTasks: owned && listOf(owned.standby),
    warmupTasks: owned && listOf(owned.warmup),
    processId: null,
    userEndpoint: null,
    clientTags: null,
    taskOffsets: null,
    taskEndOffsets: null,
    shutdownApplication: false,
    ...fields,
  }
}

export function read({ memberEpoch, status, ...reply }: StreamsHeartbeatReply): HeartbeatResult {
  const { activeTasks = null, standbyTasks = null, warmupTasks = null } = reply
  const tasks = activeTasks && { active: text(activeTasks), standby: text(standbyTasks!), warmup: text(warmupTasks!) }
  return { epoch: memberEpoch, tasks, status: status!.map(({ statusCode }) => statusCode) }
}

export function text(tasks: TaskList): string[] {
  return tasks.flatMap(({ subtopologyId, partitions }) =>
    partitions.map((partition) => `${subtopologyId}_${partition}`),
  )
}

function listOf(tasks: readonly string[]): { subtopologyId: string; partitions: number[] }[] {
  const byId = Map.groupBy(tasks, (task) => task.split('_')[0]!)
  return Array.from(byId, ([subtopologyId, own]) => ({
    subtopologyId,
    partitions: own.map((task) => Number(task.split('_')[1])),
  }))
}
