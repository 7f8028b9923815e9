/** The topology of a Kafka Streams application, as sent by its members and as stored in the log. */

import type { RequestOf } from '@ottla/protocol'
import type { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'
import type { GroupRecordValue } from '../group-records.ts'

export type Topology = GroupRecordValue<'streamsGroupTopology'>
export type Subtopology = Topology['subtopologies'][number]
export type InternalTopic = Subtopology['stateChangelogTopics'][number]

/** The topics that the tasks of a subtopology read: the application's source topics, and repartition topics. */
export function sourcesOf({ sourceTopics, repartitionSourceTopics }: Subtopology): string[] {
  return [...new Set([...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)])]
}

/** The topics that must exist before tasks can be assigned. */
export function requiredTopics({ subtopologies }: Topology): Set<string> {
  return new Set(
    subtopologies.flatMap((each) => [...sourcesOf(each), ...each.stateChangelogTopics.map(({ name }) => name)]),
  )
}

interface NamedTopic {
  readonly name: string
}

interface NamingTopology {
  readonly subtopologies: readonly {
    readonly sourceTopics: readonly string[]
    readonly repartitionSinkTopics: readonly string[]
    readonly repartitionSourceTopics: readonly NamedTopic[]
    readonly stateChangelogTopics: readonly NamedTopic[]
  }[]
}

/** All topics that the topology references. */
export function namedTopics({ subtopologies }: NamingTopology): Set<string> {
  return new Set(
    subtopologies.flatMap((each) => [
      ...each.sourceTopics,
      ...each.repartitionSinkTopics,
      ...each.repartitionSourceTopics.map(({ name }) => name),
      ...each.stateChangelogTopics.map(({ name }) => name),
    ]),
  )
}

/** Maps each topic to the subtopology that reads it. */
export function readersOf({ subtopologies }: Topology): ReadonlyMap<string, string> {
  return new Map(subtopologies.flatMap((each) => sourcesOf(each).map((topic) => [topic, each.subtopologyId] as const)))
}

export function topologyOf(sent: NonNullable<RequestOf<typeof StreamsGroupHeartbeat>['topology']>): Topology {
  return { epoch: sent.epoch, subtopologies: sent.subtopologies }
}

/** Whether two topologies are equal, ignoring the order of their subtopologies. */
export function isSameTopology(left: Topology, right: Topology): boolean {
  return left === right || textOf(left) === textOf(right)
}

function textOf({ epoch, subtopologies }: Topology): string {
  const sorted = [...subtopologies].sort((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1))
  return JSON.stringify([epoch, sorted])
}
