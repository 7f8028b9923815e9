/**
 * Lets a sole replica lead again when its broker's current disk returns after a start on a stale copy. The stale start
 * records the displaced data in its registration's commit. The registration on the returned disk lists those logs as
 * intact, and the controller makes them candidates again (liveness-plans.ts). Pure.
 *
 * Invariant: a sole replica becomes a candidate again only with the data that it had as a candidate, and only if its
 * partition has had no leader since.
 */
import { type DisplacedData, type MetadataImage, NO_LEADER, partitionOf, type Uuid } from '@ottla/metadata'
import type { RegisterBroker } from '../commands/controller-client.ts'
import { possibleLeaders } from './partition-change.ts'

/** The maximum number of recorded logs, which take at most 220 KB. Any further logs need an unclean election. */
export const DISPLACED_LOGS_MAX = 4_000

type Log = DisplacedData['logs'][number]

/**
 * Returns the broker's record with only the partitions that have had no leader since, or undefined if there are none.
 */
export function awaitedData(image: MetadataImage, brokerId: number): DisplacedData | undefined {
  const displaced = image.brokerData.get(brokerId)?.displaced
  if (displaced === undefined) return undefined
  const logs = displaced.logs.filter(({ topicId, index, leaderEpoch }) => {
    const partition = partitionOf(image, topicId, index)
    return partition !== undefined && partition.leaderEpoch <= leaderEpoch
  })
  return logs.length === 0 ? undefined : { ...displaced, logs }
}

/**
 * Returns the record for a broker that registers with the `outdated` directories, or undefined if it needs no new one.
 * After an unfinished startup that has lost data, the last generation may not be that of complete logs.
 */
export function displacedBy(
  image: MetadataImage,
  { id, outdated }: { id: number; outdated: readonly Uuid[] },
): DisplacedData | undefined {
  if (outdated.length === 0 || image.brokers.get(id)?.lostData === true || awaitedData(image, id)) return undefined
  const logs: Log[] = []
  for (const { id: topicId, partitions } of image.topicsById.values()) {
    for (const partition of partitions) {
      const { index, replicas, leader, leaderEpoch } = partition
      if (replicas.length > 1 || !possibleLeaders(partition).includes(id)) continue
      logs.push({ topicId, index, leaderEpoch: leader === NO_LEADER ? leaderEpoch : leaderEpoch + 1 })
    }
  }
  if (logs.length === 0) return undefined
  // Every later generation is a revision after this registration.
  const range = { generationMin: image.brokerData.get(id)!.generation, generationMax: image.revision }
  return { directories: outdated, ...range, logs: logs.slice(0, DISPLACED_LOGS_MAX) }
}

/**
 * Returns the awaited logs that a registering broker has again. A log is omitted if another directory has a copy, which
 * may be used instead.
 */
export function returnedLogs(
  image: MetadataImage,
  { id, directories, generations, hasLog }: Pick<RegisterBroker, 'id' | 'directories' | 'generations' | 'hasLog'>,
): Log[] {
  const awaited = awaitedData(image, id)
  if (awaited === undefined || hasLog === undefined) return []
  const isBack = (directory: Uuid): boolean => {
    const generation = generations.get(directory)!
    return (
      awaited.directories.includes(directory) &&
      generation >= awaited.generationMin &&
      generation <= awaited.generationMax
    )
  }
  return awaited.logs.filter(({ topicId, index }) => {
    const holders = directories.filter((one) => hasLog(one, { topicName: image.topicsById.get(topicId)!.name, index }))
    return holders.length > 0 && holders.every(isBack)
  })
}

/**
 * Returns a function that checks whether a partition's only replica is among the awaited logs that its starting broker
 * has again.
 */
export function returnCheck(image: MetadataImage): (brokerId: number, topicId: Uuid, index: number) => boolean {
  const returned = new Set<string>()
  for (const { id, intactLogs } of image.brokers.values()) {
    for (const { topicId, index } of awaitedData(image, id)?.logs ?? [])
      if (intactLogs?.get(topicId)?.has(index) === true) returned.add(`${id} ${topicId} ${index}`)
  }
  return (brokerId, topicId, index) => returned.has(`${brokerId} ${topicId} ${index}`)
}
