/** Streams groups (KIP-1071): heartbeats (88) and descriptions (89). */

import type { AnyApi } from '@ottla/protocol'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { OffsetDelete } from '@ottla/protocol/apis/47-offset-delete.ts'
import { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'
import { StreamsGroupDescribe } from '@ottla/protocol/apis/89-streams-group-describe.ts'
import { alterGroup, commit, enter, nextFully } from '../requests-of-groups.ts'
import {
  type StreamsBeat,
  type StreamsSubtopology,
  streamsJoin,
  streamsNext,
  streamsSubtopology,
  streamsTopic,
} from '../requests-of-streams.ts'
import { call, type RequestStep, type Scenario, type ScenarioText, scenario } from '../scenario.ts'

const a = { a: { partitions: 2 } }

function streams(api: AnyApi, name: string, text: ScenarioText): Scenario {
  return scenario(api, name, { profile: 'streams', ...text })
}

const options = (api: AnyApi, version?: number) =>
  version === undefined ? {} : { version: Math.min(version, api.versions[1]) }

const joining = (
  text: Partial<StreamsBeat> = {},
  fields: Partial<StreamsSubtopology> = {},
  version?: number,
): RequestStep => call(StreamsGroupHeartbeat, streamsJoin(text, fields), options(StreamsGroupHeartbeat, version))

const beat = (text: Partial<StreamsBeat> = {}, version?: number): RequestStep =>
  call(StreamsGroupHeartbeat, streamsNext(text), options(StreamsGroupHeartbeat, version))

const described = (groupIds: string[] = ['@g'], version?: number): RequestStep =>
  call(StreamsGroupDescribe, { groupIds, includeAuthorizedOperations: true }, options(StreamsGroupDescribe, version))

const owns = (...partitions: number[]): Partial<StreamsBeat> => ({
  activeTasks: partitions.length === 0 ? [] : [{ subtopologyId: '0', partitions }],
  standbyTasks: [],
  warmupTasks: [],
})

const offsetOf = (partition: number, offset: number) => ({ subtopologyId: '0', partition, offset })

const topologyOf = (...subtopologies: StreamsSubtopology[]): Partial<StreamsBeat> => ({
  topology: { epoch: 0, subtopologies },
})

export const STREAMS_GROUPS: readonly Scenario[] = [
  streams(StreamsGroupHeartbeat, 'fields that cannot be', {
    covers: ['11.2'],
    topics: a,
    steps: [
      joining({ groupId: '' }),
      joining({ memberId: '' }),
      joining({ rackId: '' }),
      joining({ memberEpoch: -3, topology: null }),
      joining({ memberEpoch: -2, topology: null }),
      joining({ rebalanceTimeoutMs: -1 }),
      joining({ topology: null }),
      joining(owns(0)),
      joining({ activeTasks: null }),
      joining({ memberEpoch: 1 }),
      joining({}, { sourceTopicRegex: ['a.*'] }),
      joining({}, { stateChangelogTopics: [streamsTopic('@log', 2)] }),
      joining({}, { sourceTopics: ['__consumer_offsets'] }),
      joining({}, { sourceTopics: ['no topic'] }),
      beat({ memberEpoch: 1 }),
      beat({ memberEpoch: -1 }),
      described(undefined, 0),
    ],
  }),
  streams(StreamsGroupHeartbeat, 'one member, from its entry to its end', {
    covers: ['11.1', '11.2'],
    topics: a,
    steps: [
      joining(),
      beat(),
      described(undefined, 0),
      beat({ memberEpoch: 3 }),
      beat({ memberEpoch: 1 }),
      beat({ memberId: 'other' }),
      beat({ activeTasks: [{ subtopologyId: 'none', partitions: [0] }], standbyTasks: [], warmupTasks: [] }),
      joining(topologyOf(streamsSubtopology({ subtopologyId: '1' }))),
      beat({ memberEpoch: -1 }),
      beat(),
      described(undefined, 0),
    ],
  }),
  streams(StreamsGroupHeartbeat, 'a second member gets tasks of the first one', {
    covers: ['11.2'],
    topics: a,
    steps: [
      joining(),
      joining({ memberId: 'other', processId: 'another' }),
      beat(owns(0, 1)),
      beat({ memberId: 'other', memberEpoch: 3 }),
      beat(owns(0)),
      beat({ memberId: 'other', memberEpoch: 3 }),
      beat({ memberEpoch: 3, shutdownApplication: true }),
      beat({ memberId: 'other', memberEpoch: 3 }),
      described(undefined, 0),
    ],
  }),
  streams(StreamsGroupHeartbeat, 'topics that are missing or do not fit', {
    covers: ['11.3'],
    topics: { ...a, b: { partitions: 3 } },
    steps: [
      joining({ groupId: '@source' }, { sourceTopics: ['@none'] }),
      joining(
        { groupId: '@joined' },
        {
          sourceTopics: ['@a', '@b'],
          copartitionGroups: [{ sourceTopics: [0, 1], sourceTopicRegex: [], repartitionSourceTopics: [] }],
        },
      ),
      joining({ groupId: '@existing' }, { stateChangelogTopics: [streamsTopic('@b')] }),
      joining({ groupId: '@loop' }, { sourceTopics: [], repartitionSourceTopics: [streamsTopic('@hop')] }),
      described(['@source', '@joined', '@existing', '@loop'], 0),
    ],
  }),
  streams(StreamsGroupHeartbeat, 'static members that leave and come back', {
    covers: ['11.2'],
    topics: a,
    steps: [
      joining({ instanceId: 'i' }),
      joining({ instanceId: 'i', memberId: 'second' }),
      beat({ instanceId: 'i', memberEpoch: -2 }),
      beat({ instanceId: 'i' }),
      joining({ instanceId: 'i', memberId: 'second' }),
      beat({ instanceId: 'i' }),
      beat({ instanceId: 'none', memberId: 'second' }),
      described(undefined, 1),
      beat({ instanceId: 'i', memberId: 'second', memberEpoch: -1 }),
      described(undefined, 1),
    ],
  }),
  streams(StreamsGroupHeartbeat, 'tags and offsets of members', {
    covers: ['11.2'],
    topics: a,
    steps: [
      alterGroup({ 'streams.rack.aware.assignment.tags': 'zone' }),
      joining(),
      beat({ ...owns(0, 1), taskOffsets: [offsetOf(0, 5)], taskEndOffsets: [offsetOf(0, 9)] }),
      joining({ memberId: 'other', processId: 'another', clientTags: [{ key: 'zone', value: 'a' }] }),
      beat({ ...owns(0, 1), warmupTasks: [{ subtopologyId: '0', partitions: [1] }] }),
      described(undefined, 1),
    ],
  }),
  streams(StreamsGroupDescribe, 'groups of all kinds', {
    covers: [],
    topics: a,
    steps: [
      joining({}, {}, 0),
      enter(0, { groupId: '@classic' }),
      described(['@g', '@classic', '@none', '']),
      call(ListGroups, { typesFilter: ['streams'] }, { version: 5 }),
      nextFully({}, { version: 1 }),
      joining({ groupId: '@classic' }, {}, 0),
      commit({ generationIdOrMemberEpoch: 2, memberId: 'member' }, { version: 9 }),
      commit({ generationIdOrMemberEpoch: 3, memberId: 'member' }, { version: 9 }),
      commit({ generationIdOrMemberEpoch: 2, memberId: 'member' }, { version: 8 }),
      call(
        OffsetFetch,
        { groups: [{ groupId: '@g', memberId: 'member', memberEpoch: 2, topics: null }], topics: [] },
        { version: 9 },
      ),
      call(
        OffsetDelete,
        { groupId: '@g', topics: [{ name: '@a', partitions: [{ partitionIndex: 0 }] }] },
        { version: 0 },
      ),
      call(DeleteGroups, { groupsNames: ['@g'] }, { version: 2 }),
      beat({ memberEpoch: -1 }, 0),
      described(),
      call(
        OffsetDelete,
        { groupId: '@g', topics: [{ name: '@a', partitions: [{ partitionIndex: 0 }] }] },
        { version: 0 },
      ),
      call(DeleteGroups, { groupsNames: ['@g'] }, { version: 2 }),
      described(),
    ],
  }),
]
