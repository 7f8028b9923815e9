/**
 * A fixture for tests of group consumers: a broker that leads three partitions with six records each, and a group
 * coordinator that the test scripts. It records the requests and the application's callbacks in order.
 */
import assert from 'node:assert/strict'
import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { decodeSubscription, encodeAssignment } from '../consumer/group/consumer-protocol.ts'
import type { GroupPartition } from '../consumer/group/membership.ts'
import { GroupConsumer } from '../consumer/group-consumer.ts'
import type { GroupConsumerOptions } from '../consumer/group-consumer-options.ts'
import { fakeCluster, settled, TOPIC_ID } from './fake-broker.ts'

const PARTITIONS = 3
/** The end offset of each partition, which holds two batches of three records. */
export const END = 6

function log(fetchOffset: number): Buffer {
  const batches = [0, 3].map((baseOffset) => {
    const builder = new BatchBuilder()
    for (let at = 0; at < 3; at++) builder.append({ timestampMs: 1, key: null, value: String(baseOffset + at) })
    const bytes = Buffer.from(builder.build())
    assignOffset(bytes, 0, baseOffset, 0)
    return bytes
  })
  return Buffer.concat(batches.slice(Math.floor(fetchOffset / 3)))
}

export const partitionsOf = (...partitions: number[]): GroupPartition[] =>
  partitions.map((partition) => ({ topic: 't', partition }))

type Cluster = Awaited<ReturnType<typeof fakeCluster>>

/** Serves six records in each partition, and the partitions' start and end offsets. */
function serveRecords({ broker, time }: Cluster): void {
  broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const responses = topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map(({ partition: partitionIndex, fetchOffset }) => {
        return {
          partitionIndex,
          errorCode: 0,
          highWatermark: END,
          abortedTransactions: null,
          records: log(fetchOffset),
        }
      }),
    }))
    const isEmpty = responses.every(({ partitions }) => partitions.every(({ records }) => records.length === 0))
    if (isEmpty) await time.sleep(maxWaitMs)
    return { responses }
  })
  broker.on(ListOffsets, ({ topics }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, timestamp }) => {
        return { partitionIndex, errorCode: 0, offset: timestamp === -1 ? END : 0 }
      }),
    })),
  }))
}

/** Makes the broker the group coordinator, with these committed offsets. */
function serveCommitted({ broker }: Cluster, committed: ReadonlyMap<number, number>): void {
  broker.on(FindCoordinator, ({ coordinatorKeys }) => ({
    coordinators: coordinatorKeys.map((key) => ({ key, nodeId: 1, host: 'broker', port: 9092, errorCode: 0 })),
  }))
  broker.on(OffsetFetch, ({ groups }) => ({
    groups: groups.map(({ groupId, topics }) => ({
      groupId,
      topics: (topics ?? [{ name: 't', topicId: TOPIC_ID, partitionIndexes: [...committed.keys()] }]).map(
        ({ name, topicId, partitionIndexes }) => ({
          name,
          topicId,
          partitions: partitionIndexes.map((partitionIndex) => {
            const committedOffset = committed.get(partitionIndex) ?? -1
            return { partitionIndex, committedOffset, metadata: '', errorCode: 0 }
          }),
        }),
      ),
    })),
  }))
}

/** A broker that leads t-0 to t-2 and coordinates the group. The test sets the coordinator's responses. */
export async function openFixture() {
  const cluster = await fakeCluster({ partitions: PARTITIONS })
  const { broker, time } = cluster
  // A connection discovers the supported versions when it opens. The tests set the responses later.
  for (const api of [JoinGroup, SyncGroup, Heartbeat, LeaveGroup, ConsumerGroupHeartbeat]) broker.on(api, () => null)
  const committed = new Map<number, number>()
  const events: string[] = []
  const script = {
    heartbeat: 'NONE' as ErrorName,
    commit: (): ErrorName => 'NONE',
    assigned: partitionsOf(0, 1, 2),
    generation: 0,
    next: (
      _request: RequestOf<typeof ConsumerGroupHeartbeat>,
    ): Partial<ResponseInputOf<typeof ConsumerGroupHeartbeat>> => ({}),
  }
  serveRecords(cluster)
  serveCommitted(cluster, committed)
  broker.on(OffsetCommit, ({ topics, generationIdOrMemberEpoch }) => {
    const error = script.commit()
    const rows = topics.flatMap(({ partitions }) => partitions)
    if (error === 'NONE') for (const row of rows) committed.set(row.partitionIndex, row.committedOffset)
    const text = rows
      .map((row) => `${row.partitionIndex}@${row.committedOffset}`)
      .sort()
      .join(' ')
    events.push(`commit ${text} as ${generationIdOrMemberEpoch}${error === 'NONE' ? '' : ` ${error}`}`)
    const responseRow = (partitionIndex: number) => ({ partitionIndex, errorCode: errorCode(error) })
    return {
      topics: topics.map(({ name, topicId, partitions }) => ({
        name,
        topicId,
        partitions: partitions.map(({ partitionIndex }) => responseRow(partitionIndex)),
      })),
    }
  })
  const client = await cluster.open()
  const join = async (options: Partial<GroupConsumerOptions>): Promise<GroupConsumer> => {
    const note = (what: string) => (some: readonly GroupPartition[]) => {
      events.push(`${what} ${some.map(({ partition }) => partition).join(',')}`)
    }
    const joining = GroupConsumer.join(client, {
      group: 'g',
      topics: ['t'],
      from: 'beginning',
      onAssigned: note('assigned'),
      onRevoked: note('revoked'),
      onLost: note('lost'),
      ...options,
    })
    const consumer = await settled(time, joining, 100)
    await time.run(1000)
    return consumer
  }
  /** Returns the events since the last call. */
  const happened = (): string[] => events.splice(0)
  return { ...cluster, client, script, join, events, happened, committed }
}

export async function classicFixture() {
  const fixture = await openFixture()
  const { broker, events, script } = fixture
  broker.on(JoinGroup, ({ memberId, protocols }) => {
    const { owned } = decodeSubscription(protocols[0]!.metadata, 'sticky')
    events.push(`join ${memberId === '' ? 'new' : memberId} with ${owned.map(({ partition }) => partition).join(',')}`)
    const response = { protocolName: protocols[0]!.name, protocolType: 'consumer', leader: '', members: [] }
    if (memberId === '') return { ...response, errorCode: errorCode('MEMBER_ID_REQUIRED'), memberId: 'm' }
    script.heartbeat = 'NONE'
    const members = [{ memberId, metadata: protocols[0]!.metadata }]
    return { ...response, errorCode: 0, generationId: ++script.generation, leader: 'm', memberId, members }
  })
  broker.on(SyncGroup, ({ assignments }) => {
    events.push(`sync ${assignments.length}`)
    return { errorCode: 0, assignment: encodeAssignment(script.assigned) }
  })
  broker.on(Heartbeat, () => ({ errorCode: errorCode(script.heartbeat) }))
  broker.on(LeaveGroup, ({ members }) => {
    events.push(`leave ${members.map(({ memberId }) => memberId).join(',')}`)
    return { errorCode: 0, members: members.map((row) => ({ ...row, errorCode: 0 })) }
  })
  const join = async (options: Partial<GroupConsumerOptions> = {}): Promise<GroupConsumer> =>
    await fixture.join({ protocol: 'classic', ...options })
  return { ...fixture, join }
}

export async function nextFixture() {
  const fixture = await openFixture()
  const { broker, events, script } = fixture
  let epoch = 0
  broker.on(ConsumerGroupHeartbeat, (request) => {
    const { memberEpoch, topicPartitions, subscribedTopicNames, memberId } = request
    const owned = topicPartitions?.flatMap(({ partitions }) => [...partitions].sort()).join(',')
    if (memberEpoch <= 0 || owned !== undefined)
      events.push(
        `beat ${memberEpoch}${owned === undefined ? '' : ` with [${owned}]`}${subscribedTopicNames === null ? '' : ' full'}`,
      )
    if (memberEpoch === 0) epoch++
    const partitions = script.assigned.map(({ partition }) => partition)
    const assignment = memberEpoch === 0 ? { topicPartitions: [{ topicId: TOPIC_ID, partitions }] } : null
    const response = {
      errorCode: 0,
      memberId,
      memberEpoch: Math.max(epoch, memberEpoch),
      heartbeatIntervalMs: 1000,
      assignment,
    }
    return { ...response, ...script.next(request) }
  })
  const join = async (options: Partial<GroupConsumerOptions> = {}): Promise<GroupConsumer> =>
    await fixture.join({ protocol: 'consumer', ...options })
  const assignedOnce = (partitions: number[], memberEpoch: number): void => {
    script.next = () => {
      script.next = () => ({ memberEpoch })
      return { memberEpoch, assignment: { topicPartitions: [{ topicId: TOPIC_ID, partitions }] } }
    }
  }
  return { ...fixture, join, assignedOnce }
}

export async function take(
  fixture: { time: Parameters<typeof settled>[0] },
  records: AsyncGenerator<{ partition: number; offset: number }>,
) {
  const { value } = await settled(fixture.time, records.next(), 2000)
  assert.ok(value)
  return `${value.partition}:${value.offset}`
}
