/**
 * Computes the partition counts of a topology's internal topics. A repartition topic has as many partitions as the
 * largest source topic of the subtopology that writes to it, unless the application sets the count. Co-partitioned
 * topics have the same count. A state store's changelog has one partition per task.
 */
import { ProtocolError } from '@ottla/protocol'
import { type Subtopology, sourcesOf, type Topology } from './topology.ts'

/**
 * Thrown if co-partitioned topics have different partition counts, or an existing internal topic has the wrong count.
 */
export class WrongPartitionCount extends Error {
  override readonly name = 'WrongPartitionCount'
}

type CountOf = (topic: string) => number | undefined

/**
 * Returns the partition count of each internal topic. All other source topics must exist. Throws WrongPartitionCount,
 * or ProtocolError if the topology is invalid.
 */
export function partitionCounts({ subtopologies }: Topology, existingCount: CountOf): ReadonlyMap<string, number> {
  const repartitionTopics = subtopologies.flatMap(({ repartitionSourceTopics }) => repartitionSourceTopics)
  const internal = new Set(repartitionTopics.map(({ name }) => name))
  const fixed = new Map(
    repartitionTopics.flatMap(({ name, partitions }) => (partitions === 0 ? [] : [[name, partitions]])),
  )
  const decided = repartitionTopicCounts(subtopologies, fixed, (topic) =>
    internal.has(topic) ? undefined : existingCount(topic),
  )
  const orphan = repartitionTopics.find(({ name }) => !decided.has(name))
  if (orphan !== undefined) throw invalid(`No subtopology can write to the internal topic ${orphan.name}`)
  const countOf: CountOf = (topic) => existingCount(topic) ?? decided.get(topic)
  for (const each of subtopologies) {
    for (const group of copartitionGroups(each)) {
      const count = sharedCount({ group, internal, fixed, countOf })
      for (const topic of group) if (internal.has(topic)) decided.set(topic, count)
    }
  }
  for (const each of subtopologies) {
    const sources = sourcesOf(each)
    if (sources.length === 0) throw invalid(`No source topics found for subtopology ${each.subtopologyId}`)
    const count = largest(sources.map((topic) => countOf(topic)!))
    for (const { name } of each.stateChangelogTopics) decided.set(name, count)
  }
  return decided
}

export function largest(counts: readonly number[]): number {
  return counts.reduce((most, count) => Math.max(most, count), 0)
}

/**
 * Computes the partition counts of repartition topics. A subtopology that reads only repartition topics is deferred
 * until the count of one of those topics is known. Topics that depend on each other in a cycle are missing from the
 * result.
 */
function repartitionTopicCounts(
  subtopologies: readonly Subtopology[],
  fixed: ReadonlyMap<string, number>,
  externalCount: CountOf,
): Map<string, number> {
  const decided = new Map(fixed)
  const resolved: string[] = []
  const waiting = new Map<string, Subtopology[]>()
  const resolveCounts = (writer: Subtopology): void => {
    const sources = sourcesOf(writer)
    const counts = sources.flatMap((source) => decided.get(source) ?? externalCount(source) ?? [])
    if (counts.length === 0) {
      for (const source of sources) waiting.set(source, [...(waiting.get(source) ?? []), writer])
      return
    }
    for (const sink of writer.repartitionSinkTopics) {
      if (decided.has(sink)) continue
      decided.set(sink, largest(counts))
      resolved.push(sink)
    }
  }
  for (const writer of subtopologies) resolveCounts(writer)
  // `resolveCounts` appends newly resolved topics to the list, so this loop visits them too.
  for (const topic of resolved) for (const reader of waiting.get(topic) ?? []) resolveCounts(reader)
  return decided
}

interface Copartitioned {
  readonly group: readonly string[]
  readonly internal: ReadonlySet<string>
  /** Topics whose partition count is set by the application. */
  readonly fixed: ReadonlyMap<string, number>
  readonly countOf: CountOf
}

/** The partition count that all topics of the co-partition group must have. */
function sharedCount({ group, internal, fixed, countOf }: Copartitioned): number {
  const external = group.filter((topic) => !internal.has(topic))
  const binding = [...external, ...group.filter((topic) => fixed.has(topic))]
  const counts = binding.map((topic) => countOf(topic)!)
  if (new Set(counts).size > 1) {
    const listed = binding.map((topic, at) => `${topic}=${counts[at]}`).sort()
    throw new WrongPartitionCount(
      `Following topics do not have the same number of partitions: [{${listed.join(', ')}}]`,
    )
  }
  return counts[0] ?? largest(group.map((topic) => countOf(topic)!))
}

/**
 * Returns the topic names of each co-partition group. A group lists indexes into the topic lists of its subtopology,
 * which request validation has already checked.
 */
function copartitionGroups(each: Subtopology): string[][] {
  return each.copartitionGroups
    .map(({ sourceTopics, repartitionSourceTopics }) => [
      ...sourceTopics.map((at) => each.sourceTopics[at]!),
      ...repartitionSourceTopics.map((at) => each.repartitionSourceTopics[at]!.name),
    ])
    .filter((group) => group.length > 0)
}

function invalid(message: string): ProtocolError {
  return new ProtocolError('STREAMS_INVALID_TOPOLOGY', message)
}
