/**
 * Share groups (KIP-932): heartbeats and descriptions (76, 77), offsets (90 to 92), and the share coordinator (83 to
 * 87).
 */

import type { AnyApi, RequestInputOf } from '@ottla/protocol'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { OffsetDelete } from '@ottla/protocol/apis/47-offset-delete.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareGroupDescribe } from '@ottla/protocol/apis/77-share-group-describe.ts'
import { InitializeShareGroupState } from '@ottla/protocol/apis/83-initialize-share-group-state.ts'
import { ReadShareGroupState } from '@ottla/protocol/apis/84-read-share-group-state.ts'
import { WriteShareGroupState } from '@ottla/protocol/apis/85-write-share-group-state.ts'
import { DeleteShareGroupState } from '@ottla/protocol/apis/86-delete-share-group-state.ts'
import { ReadShareGroupStateSummary } from '@ottla/protocol/apis/87-read-share-group-state-summary.ts'
import { DescribeShareGroupOffsets } from '@ottla/protocol/apis/90-describe-share-group-offsets.ts'
import { AlterShareGroupOffsets } from '@ottla/protocol/apis/91-alter-share-group-offsets.ts'
import { DeleteShareGroupOffsets } from '@ottla/protocol/apis/92-delete-share-group-offsets.ts'
import { commit, enter, nextFully } from '../requests-of-groups.ts'
import { call, type RequestStep, type Scenario, type ScenarioText, type StepOptions, scenario } from '../scenario.ts'

const a = { a: { partitions: 2 } }
/** The share coordinator keys its state by topic id, so each run has separate state. */
const GROUP = 'share-states'

/** Defines a share group scenario that runs in all versions of its API. */
function shares(api: AnyApi, name: string, text: ScenarioText): Scenario {
  const made = scenario(api, name, { profile: 'shares', ...text })
  const steps = made.steps.map((step) => {
    if (step.kind !== 'requestObject' || step.api !== api) return step
    const { version: _, ...options } = step.options
    return { ...step, options }
  })
  return { ...made, steps }
}

type Beat = Partial<RequestInputOf<typeof ShareGroupHeartbeat>>

function beat(text: Beat = {}, options: StepOptions = {}): RequestStep {
  return call(
    ShareGroupHeartbeat,
    { groupId: '@g', memberId: 'member', memberEpoch: 0, ...text },
    { version: 1, ...options },
  )
}

const joining = (text: Beat = {}): RequestStep => beat({ subscribedTopicNames: ['@a'], ...text })

/** Heartbeats until partitions are assigned, because Kafka initializes the share-partitions asynchronously. */
const untilAssigned = (text: Beat = {}): RequestStep => {
  const until = (reply: { assignment: { topicPartitions: unknown[] } | null }): boolean =>
    (reply.assignment?.topicPartitions.length ?? 0) > 0
  return beat({ subscribedTopicNames: ['@a'], memberEpoch: 2, ...text }, { until: until as never })
}

const described = (...groupIds: string[]): RequestStep =>
  call(
    ShareGroupDescribe,
    { groupIds: groupIds.length > 0 ? groupIds : ['@g'], includeAuthorizedOperations: true },
    { version: 1 },
  )

const offsets = (topics: { topicName: string; partitions: number[] }[] | null = null, groupId = '@g'): RequestStep =>
  call(DescribeShareGroupOffsets, { groups: [{ groupId, topics }] }, { version: 1 })

const alter = (
  places: readonly (readonly [topic: string, partition: number, offset: number])[],
  groupId = '@g',
): RequestStep => {
  const topics = Map.groupBy(places, ([topicName]) => topicName)
  const rows = Array.from(topics, ([topicName, all]) => ({
    topicName,
    partitions: all.map(([, partitionIndex, startOffset]) => ({ partitionIndex, startOffset })),
  }))
  return call(AlterShareGroupOffsets, { groupId, topics: rows }, { version: 0 })
}

const forget = (topicNames: readonly string[], groupId = '@g'): RequestStep =>
  call(DeleteShareGroupOffsets, { groupId, topics: topicNames.map((topicName) => ({ topicName })) }, { version: 0 })

const remove = (): RequestStep => call(DeleteGroups, { groupsNames: ['@g'] }, { version: 2 })

const HEARTBEATS: readonly Scenario[] = [
  shares(ShareGroupHeartbeat, 'fields that cannot be', {
    covers: ['10.3'],
    topics: a,
    steps: [
      joining({ groupId: '' }),
      joining({ memberId: '' }),
      joining({ memberId: 'm'.repeat(37) }),
      joining({ rackId: '' }),
      joining({ memberEpoch: -2 }),
      beat(),
      beat({ subscribedTopicNames: [] }),
      beat({ memberEpoch: 1 }),
      beat({ memberEpoch: -1 }),
      described(),
    ],
  }),
  shares(ShareGroupHeartbeat, 'one member, from its entry to its end', {
    covers: ['10.3', '10.4', '10.5'],
    topics: a,
    steps: [
      joining(),
      untilAssigned(),
      beat({ memberEpoch: 3 }),
      beat({ memberEpoch: 2 }),
      beat({ memberEpoch: 4 }),
      described(),
      beat({ memberEpoch: 3, subscribedTopicNames: ['@none'] }),
      joining({ memberEpoch: 4 }),
      beat({ memberEpoch: -1 }),
      beat({ memberEpoch: 5 }),
      described(),
    ],
  }),
  shares(ShareGroupDescribe, 'groups of all kinds', {
    covers: ['10.6'],
    topics: a,
    steps: [
      joining(),
      enter(0, { groupId: '@classic' }),
      described('@g', '@classic', '@none', ''),
      call(ListGroups, { typesFilter: ['share'] }, { version: 5 }),
      nextFully({}, { version: 1 }),
      commit({}, { version: 9 }),
      joining({ groupId: '@classic' }),
      remove(),
      beat({ memberEpoch: -1 }),
      remove(),
      remove(),
    ],
  }),
]

const OFFSETS: readonly Scenario[] = [
  shares(AlterShareGroupOffsets, 'offsets of a new group', {
    covers: ['10.20'],
    topics: { ...a, b: { partitions: 1 } },
    steps: [
      alter([
        ['@a', 0, 5],
        ['@a', 2, 0],
      ]),
      alter([['@none', 0, 0]]),
      offsets(),
      alter([['@a', 1, 0]]),
      offsets([
        { topicName: '@a', partitions: [0, 1] },
        { topicName: '@b', partitions: [0] },
        { topicName: '@none', partitions: [0] },
      ]),
      offsets([]),
      alter([['@a', 0, 0]], ''),
    ],
  }),
  shares(DescribeShareGroupOffsets, 'groups that are not there', {
    covers: ['10.20'],
    topics: a,
    steps: [offsets(), offsets([{ topicName: '@a', partitions: [0] }]), offsets(null, '')],
  }),
  shares(DeleteShareGroupOffsets, 'offsets that are there, and others', {
    covers: ['10.20'],
    topics: { ...a, b: { partitions: 1 } },
    steps: [
      forget(['@a']),
      alter([['@a', 0, 5]]),
      forget(['@a', '@b', '@none']),
      offsets(),
      forget(['@a']),
      forget(['@a'], ''),
    ],
  }),
]

type Fields = Readonly<Record<string, unknown>>

function state(
  api: AnyApi,
  fields: Fields = {},
  { topic = 'a', partition = 0, until }: StateOptions = {},
): RequestStep {
  const request = ({ topicId }: { topicId: (name: string) => string }) => ({
    groupId: GROUP,
    topics: [
      { topicId: topic === '' ? 'b3R0bGFfdW5rbm93bl9pZA' : topicId(topic), partitions: [{ partition, ...fields }] },
    ],
  })
  return call(api, request as never, { version: api.versions[1], ...(until && { until: until as never }) })
}

interface StateOptions {
  readonly topic?: string
  readonly partition?: number
  readonly until?: (reply: { results: { partitions: { errorCode: number }[] }[] }) => boolean
}

/** Joins a group so that Kafka creates the share coordinator's internal topic, which it does on first use. */
const coordinator: readonly RequestStep[] = [joining(), untilAssigned(), beat({ memberEpoch: -1 })]

const initialize = (stateEpoch: number, startOffset: number, options?: StateOptions): RequestStep =>
  state(InitializeShareGroupState, { stateEpoch, startOffset }, options)

/** Retries the initialization, because the coordinator may still be loading its partition. */
const initialized = initialize(1, 10, {
  until: ({ results }) => ![14, 15, 16].includes(results[0]!.partitions[0]!.errorCode),
})

const write = (fields: Fields, options?: StateOptions): RequestStep => {
  const plain = { stateEpoch: 1, leaderEpoch: 0, startOffset: -1, deliveryCompleteCount: 0, stateBatches: [] }
  return state(WriteShareGroupState, { ...plain, ...fields }, options)
}

const batch = (firstOffset: number, lastOffset: number, deliveryState: number, deliveryCount: number) => {
  return { firstOffset, lastOffset, deliveryState, deliveryCount }
}

const read = (leaderEpoch = 0, options?: StateOptions): RequestStep =>
  state(ReadShareGroupState, { leaderEpoch }, options)
const summary = (options?: StateOptions): RequestStep => state(ReadShareGroupStateSummary, { leaderEpoch: -1 }, options)

const STATES: readonly Scenario[] = [
  shares(WriteShareGroupState, 'batches that overlap', {
    covers: ['10.19', '10.21'],
    topics: a,
    steps: [
      coordinator,
      initialized,
      write({ stateBatches: [batch(10, 14, 0, 1), batch(15, 19, 2, 1)] }),
      read(),
      write({ stateBatches: [batch(12, 16, 2, 1)] }),
      write({ stateBatches: [batch(18, 25, 0, 2)], deliveryCompleteCount: 6 }),
      read(),
      write({ startOffset: 13, stateBatches: [batch(13, 13, 4, 2)] }),
      read(),
      summary(),
    ],
  }),
  shares(ReadShareGroupState, 'epochs of leaders and states', {
    covers: ['10.19'],
    topics: a,
    steps: [
      coordinator,
      initialized,
      read(3),
      read(2),
      read(-1),
      write({ leaderEpoch: 2 }),
      write({ leaderEpoch: 4, startOffset: 11 }),
      summary(),
      write({ leaderEpoch: -1 }),
      write({ leaderEpoch: 4, stateEpoch: -1 }),
      initialize(-1, 0),
      initialize(0, 0),
      initialize(2, -1),
      write({ leaderEpoch: 3 }),
      read(3),
      summary(),
    ],
  }),
  shares(InitializeShareGroupState, 'states that cannot be', {
    covers: ['10.19'],
    topics: a,
    steps: [
      coordinator,
      initialized,
      ...[{ partition: 1 }, { partition: 2 }, { partition: -1 }, { topic: '' }].flatMap((place) => [
        read(0, place),
        write({}, place),
        summary(place),
        state(DeleteShareGroupState, {}, place),
      ]),
      initialize(1, 0, { partition: 2 }),
      initialize(1, 0, { partition: -1 }),
      state(DeleteShareGroupState),
      state(DeleteShareGroupState),
      read(),
      summary(),
    ],
  }),
]

const ALONE: readonly Scenario[] = [DeleteShareGroupState, ReadShareGroupStateSummary].map((api) =>
  shares(api, 'a state that is there', {
    covers: [],
    topics: a,
    steps: [coordinator, initialized, summary(), state(DeleteShareGroupState), summary()].flat(),
  }),
)

const FORGOTTEN = shares(DeleteShareGroupOffsets, 'offsets of a topic', {
  covers: [],
  topics: a,
  steps: [alter([['@a', 0, 5]]), forget(['@a'])],
})

/** Consumer group requests for a group of another type. */
const OTHERS = shares(ShareGroupHeartbeat, 'committed offsets of a share group', {
  covers: [],
  topics: a,
  steps: [
    joining(),
    commit({ generationIdOrMemberEpoch: -1, memberId: '' }, { version: 9 }),
    call(OffsetFetch, { groups: [{ groupId: '@g', topics: null }], topics: [] }, { version: 9 }),
    call(
      OffsetFetch,
      { groups: [{ groupId: '@g', topics: [{ name: '@a', partitionIndexes: [0] }] }], topics: [] },
      { version: 9 },
    ),
    call(
      OffsetDelete,
      { groupId: '@g', topics: [{ name: '@a', partitions: [{ partitionIndex: 0 }] }] },
      { version: 0 },
    ),
    beat({ memberEpoch: -1 }),
    call(
      OffsetDelete,
      { groupId: '@g', topics: [{ name: '@a', partitions: [{ partitionIndex: 0 }] }] },
      { version: 0 },
    ),
  ],
})

export const SHARE_GROUPS: readonly Scenario[] = [...HEARTBEATS, OTHERS, ...OFFSETS, FORGOTTEN, ...STATES, ...ALONE]
