/** A test fixture: a group state machine with one group, and members that send requests to it. */
import assert from 'node:assert/strict'
import { imageChange, type MetadataImage } from '@ottla/metadata'
import type { ClassicGroup } from '../classic/classic-group.ts'
import type { ConsumerGroup } from '../consumer/consumer-group.ts'
import type { ConsumerHeartbeatReply, HeartbeatRequest } from '../consumer/consumer-heartbeat.ts'
import type { Caller } from '../group.ts'
import type { GroupRecord } from '../group-records.ts'
import type { AnyGroup } from '../groups-by-id.ts'
import {
  imageWith,
  newGroupMachine,
  TestEnvironment,
  type TestTicket,
  Transcript,
  testCaller,
  topicIdOf,
} from './transcript.ts'

export const GROUP = 'g'

/** The fields of a request, with partitions keyed by topic name. */
export interface HeartbeatFields extends Partial<Omit<HeartbeatRequest, 'topicPartitions' | 'memberEpoch'>> {
  readonly epoch: number
  readonly owned?: Readonly<Record<string, readonly number[]>> | null
}

export interface HeartbeatResult {
  readonly memberId: string | null | undefined
  readonly epoch: number
  /** The assignment, keyed by topic name, or null if unchanged. */
  readonly assignment: Readonly<Record<string, readonly number[]>> | null
}

export class Scene {
  readonly environment = new TestEnvironment()
  readonly transcript = new Transcript(() => newGroupMachine(this.environment))

  constructor(topics: Readonly<Record<string, number>> = {}) {
    this.environment.currentImage = imageWith(topics)
  }

  /** The classic or consumer group, if it exists. */
  get present(): AnyGroup | undefined {
    return this.transcript.subject.groups.get(GROUP)
  }

  get group(): ConsumerGroup {
    const { present } = this
    assert.ok(present?.kind === 'consumer', 'A consumer group must exist')
    return present
  }

  get classic(): ClassicGroup {
    const { present } = this
    assert.ok(present?.kind === 'classic', 'A classic group must exist')
    return present
  }

  /** The remaining time of each of the group's timers. */
  get timers(): ReadonlyMap<string, number> {
    return new Map([...this.transcript.timers].filter(([key]) => key.startsWith('[')))
  }

  send(memberId: string, fields: HeartbeatFields, caller: Partial<Caller> = {}): TestTicket<ConsumerHeartbeatReply> {
    const request = requestOf(memberId, fields)
    const ticket = this.transcript.submit<ConsumerHeartbeatReply>((machine, pending, nowMs) =>
      machine.consumerHeartbeat({ request, caller: testCaller({ apiVersion: 1, ...caller }), ticket: pending }, nowMs),
    )
    this.transcript.subject.verify()
    return ticket
  }

  /** Sends a heartbeat, and returns a summary of the response. */
  exchange(memberId: string, fields: HeartbeatFields): HeartbeatResult {
    return this.read(this.send(memberId, fields).reply)
  }

  read(reply: ConsumerHeartbeatReply): HeartbeatResult {
    const list = reply.assignment?.topicPartitions ?? null
    const assignment = list && Object.fromEntries(list.map((each) => [this.nameOf(each.topicId), [...each.partitions]]))
    return { memberId: reply.memberId, epoch: reply.memberEpoch, assignment }
  }

  /** Joins a member, and returns the response. */
  join(memberId: string, topics: readonly string[], more: Partial<HeartbeatFields> = {}): HeartbeatResult {
    return this.exchange(memberId, joining(topics, more))
  }

  /**
   * Runs the action, and returns the written records as text: each record's type and the relevant fields of its value.
   */
  records(act: () => void): string[] {
    const from = this.transcript.log.length
    act()
    return this.transcript.records(from).map((record) => this.#line(record))
  }

  setTopics(topics: Readonly<Record<string, number>>): void {
    this.setImage(imageWith(topics, this.environment.currentImage.revision + 1))
  }

  setImage(image: MetadataImage): void {
    const before = this.environment.currentImage
    this.environment.currentImage = image
    this.transcript.run(this.transcript.subject.imageChanged(imageChange(before, image)))
  }

  nameOf(topicId: string): string {
    return Buffer.from(topicId, 'base64url').toString().replaceAll('\0', '')
  }

  /** Simulates a failover. The new coordinator retains only the first `surviving` uncommitted steps. */
  failOver(surviving?: number): void {
    this.transcript.run(this.transcript.restart(surviving).loaded(this.transcript.nowMs))
  }

  #line({ type, key, value }: GroupRecord): string {
    const member = 'memberId' in key ? ` ${key.memberId}` : ''
    const short = type.replace('consumerGroup', '')
    return value === null ? `${short}${member} gone` : `${short}${member}${this.#details(value)}`
  }

  #details(value: object): string {
    const details: string[] = []
    if ('epoch' in value) details.push(`epoch ${value.epoch}`)
    if ('assignmentEpoch' in value) details.push(`epoch ${value.assignmentEpoch}`)
    if ('memberEpoch' in value) details.push(`epoch ${value.memberEpoch}`)
    if ('state' in value) details.push(`state ${value.state}`)
    if ('subscribedTopicNames' in value) details.push(String(value.subscribedTopicNames))
    if ('topics' in value) details.push(String(value.topics))
    for (const field of ['topicPartitions', 'assignedPartitions', 'partitionsPendingRevocation']) {
      if (field in value) details.push(this.#partitions(value[field as keyof typeof value]))
    }
    return details.length === 0 ? '' : `: ${details.join(', ')}`
  }

  #partitions(list: readonly { topicId: string; partitions: readonly number[] }[]): string {
    return `[${list.map(({ topicId, partitions }) => partitions.map((p) => `${this.nameOf(topicId)}${p}`).join(' ')).join(' ')}]`
  }
}

export function joining(topics: readonly string[], more: Partial<HeartbeatFields> = {}): HeartbeatFields {
  return { epoch: 0, rebalanceTimeoutMs: 60_000, subscribedTopicNames: [...topics], owned: {}, ...more }
}

export function requestOf(memberId: string, { epoch, owned = null, ...fields }: HeartbeatFields): HeartbeatRequest {
  const topicPartitions =
    owned &&
    Object.entries(owned).map(([name, partitions]) => ({ topicId: topicIdOf(name), partitions: [...partitions] }))
  return {
    groupId: GROUP,
    memberId,
    memberEpoch: epoch,
    instanceId: null,
    rackId: null,
    rebalanceTimeoutMs: -1,
    subscribedTopicNames: null,
    subscribedTopicRegex: null,
    serverAssignor: null,
    topicPartitions,
    wantsSessionTimeout: false,
    reason: null,
    ...fields,
  }
}
