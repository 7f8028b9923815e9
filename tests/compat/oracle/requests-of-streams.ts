/** Requests sent by Kafka Streams instances: group `@g`, member `member`, and a topology that reads `@a`. */

import type { RequestInputOf } from '@ottla/protocol'
import type { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'

export type StreamsBeat = RequestInputOf<typeof StreamsGroupHeartbeat>
export type StreamsSubtopology = NonNullable<StreamsBeat['topology']>['subtopologies'][number]

const NOTHING = { activeTasks: [], standbyTasks: [], warmupTasks: [] }

export function streamsSubtopology(fields: Partial<StreamsSubtopology> = {}): StreamsSubtopology {
  return {
    subtopologyId: '0',
    sourceTopics: ['@a'],
    sourceTopicRegex: [],
    stateChangelogTopics: [],
    repartitionSinkTopics: [],
    repartitionSourceTopics: [],
    copartitionGroups: [],
    ...fields,
  }
}

export function streamsTopic(name: string, partitions = 0) {
  return { name, partitions, replicationFactor: 1, topicConfigs: [] }
}

/** The first heartbeat of a member. The default topology has one subtopology. */
export function streamsJoin(text: Partial<StreamsBeat> = {}, fields: Partial<StreamsSubtopology> = {}): StreamsBeat {
  return {
    ...streamsNext({ memberEpoch: 0 }),
    ...NOTHING,
    rebalanceTimeoutMs: 30_000,
    topology: { epoch: 0, subtopologies: [streamsSubtopology(fields)] },
    processId: 'process',
    clientTags: [],
    ...text,
  }
}

/** A subsequent heartbeat that reports no changes. */
export function streamsNext(text: Partial<StreamsBeat> = {}): StreamsBeat {
  return { groupId: '@g', memberId: 'member', memberEpoch: 2, endpointInformationEpoch: 0, ...text }
}
