/**
 * A topology resolved against the existing topics: which tasks exist, and what is missing before they can be assigned.
 * It is recomputed when a topic changes, and is not stored in the log.
 */

import type { MetadataImage } from '@ottla/metadata'
import type { CreateTopic } from '../../../cluster/commands/controller-client.ts'
import { metadataHashOf } from '../consumer/metadata-hash.ts'
import { largest, partitionCounts, WrongPartitionCount } from './partition-counts.ts'
import { type InternalTopic, requiredTopics, sourcesOf, type Topology } from './topology.ts'

/** The status codes with which a heartbeat response explains why no tasks are assigned. */
export const STATUS = {
  staleTopology: 0,
  missingSourceTopics: 1,
  incorrectlyPartitionedTopics: 2,
  missingInternalTopics: 3,
  shutdownApplication: 4,
  assignmentDelayed: 5,
  missingClientTags: 6,
} as const

export interface Status {
  readonly statusCode: number
  readonly statusDetail: string
}

export interface ConfiguredSubtopology {
  readonly taskCount: number
  /** Only stateful tasks can have standby tasks. */
  readonly isStateful: boolean
  readonly sources: readonly string[]
}

export interface ConfiguredTopology {
  readonly topology: Topology
  /** The metadata hash of the required topics. */
  readonly metadataHash: bigint
  /** The status that explains why no tasks can be assigned, or null if assignment is possible. */
  readonly problem: Status | null
  /** Keyed by subtopology id. Empty if source topics are missing or partition counts are wrong. */
  readonly subtopologies: ReadonlyMap<string, ConfiguredSubtopology>
  /** The partition count of each internal topic. */
  readonly partitionCounts: ReadonlyMap<string, number>
  readonly missingTopics: readonly CreateTopic[]
}

const LISTED_NAMES_MAX = 3

/**
 * The parts of a group's context that cache its configured topology and provide the topic metadata needed to recompute
 * it.
 */
interface TopologyCache {
  readonly soft: { configured: ConfiguredTopology | null }
  readonly environment: { image(): MetadataImage }
}

/** Returns the configured topology, from the cache if possible. Throws ProtocolError if the topology is invalid. */
export function configuredOf({ soft, environment }: TopologyCache, topology: Topology): ConfiguredTopology {
  if (soft.configured?.topology !== topology) soft.configured = configureTopology(topology, environment.image())
  return soft.configured
}

/** Throws ProtocolError if the topology is invalid regardless of which topics exist. */
function configureTopology(topology: Topology, image: MetadataImage): ConfiguredTopology {
  const required = requiredTopics(topology)
  const metadataHash = metadataHashOf(required, image)
  const nothing = { subtopologies: new Map(), partitionCounts: new Map(), missingTopics: [] }
  const missing = topology.subtopologies.flatMap(({ sourceTopics }) =>
    sourceTopics.filter((topic) => !image.topicsByName.has(topic)),
  )
  if (missing.length > 0) {
    const statusDetail = `Source topics ${summary(missing)} are missing.`
    const problem = { statusCode: STATUS.missingSourceTopics, statusDetail }
    return { topology, metadataHash, problem, ...nothing }
  }
  try {
    return { topology, metadataHash, ...decided(topology, image) }
  } catch (error) {
    if (!(error instanceof WrongPartitionCount)) throw error
    const problem = { statusCode: STATUS.incorrectlyPartitionedTopics, statusDetail: error.message }
    return { topology, metadataHash, problem, ...nothing }
  }
}

function decided(topology: Topology, image: MetadataImage): Omit<ConfiguredTopology, 'topology' | 'metadataHash'> {
  const existing = (topic: string): number | undefined => image.topicsByName.get(topic)?.partitions.length
  const counts = partitionCounts(topology, existing)
  const internal = new Map(
    topology.subtopologies.flatMap((each) =>
      [...each.repartitionSourceTopics, ...each.stateChangelogTopics].map((topic) => [topic.name, topic] as const),
    ),
  )
  for (const name of internal.keys()) {
    const [expected, found] = [counts.get(name)!, existing(name)]
    if (found === undefined || found === expected) continue
    throw new WrongPartitionCount(
      `Existing topic ${name} has different number of partitions: expected ${expected}, found ${found}`,
    )
  }
  const missing = [...internal.values()].filter(({ name }) => existing(name) === undefined)
  const statusDetail = `Internal topics are missing: ${summary(missing.map(({ name }) => name))}`
  return {
    problem: missing.length === 0 ? null : { statusCode: STATUS.missingInternalTopics, statusDetail },
    subtopologies: new Map(
      topology.subtopologies.map((each) => {
        const sources = sourcesOf(each)
        const taskCount = largest(sources.map((topic) => existing(topic) ?? counts.get(topic)!))
        return [each.subtopologyId, { taskCount, isStateful: each.stateChangelogTopics.length > 0, sources }] as const
      }),
    ),
    partitionCounts: counts,
    missingTopics: missing.map((topic) => creationOf(topic, counts.get(topic.name)!)),
  }
}

function creationOf({ name, replicationFactor, topicConfigs }: InternalTopic, partitionCount: number): CreateTopic {
  const configs = topicConfigs.map(({ key, value }) => ({ name: key, value }))
  return { name, partitionCount, replicationFactor: replicationFactor || -1, assignments: [], configs }
}

function summary(names: readonly string[]): string {
  const sorted = [...new Set(names)].sort()
  const listed = sorted.slice(0, LISTED_NAMES_MAX).join(', ')
  return sorted.length > LISTED_NAMES_MAX
    ? `${listed} and ${sorted.length - LISTED_NAMES_MAX} additional topics`
    : listed
}
