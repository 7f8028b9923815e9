/**
 * Reads the cluster state that a plan needs: the brokers, the replicas with their sizes, and the ongoing reassignments.
 */

import type { Client } from '@ottla/client'
import {
  describeCluster,
  describeLogDirs,
  type LogDirectory,
  listBrokers,
  listPartitionReassignments,
  listTopics,
  type RunningReassignment,
} from '@ottla/client/admin'
import { brokerHosts } from '@ottla/insight/cluster'
import { type BalancedBroker, type BalancedPartition, type ClusterState, isRunning, keyOf } from './cluster-state.ts'

export interface Snapshot {
  readonly state: ClusterState
  readonly running: readonly RunningReassignment[]
  readonly directories: readonly LogDirectory[]
  /** The number of partitions on the disks that `state` lacks, because the caller may not describe their topics. */
  readonly hidden?: number
}

/** `timeoutMs` limits the wait for each broker's sizes. */
export async function readCluster(
  client: Client,
  { signal, timeoutMs }: { readonly signal: AbortSignal; readonly timeoutMs?: number },
): Promise<Snapshot> {
  const bounded = { signal, ...(timeoutMs !== undefined && { timeoutMs }) }
  const { state, running } = await readAssignments(client, { signal })
  const nodeIds = state.brokers.map(({ id }) => id)
  const directories = await describeLogDirs(client, { ...bounded, nodeIds }).catch((error: Error) => error)
  if (directories instanceof Error) {
    const present = await presentBrokers(client, { signal })
    if (nodeIds.every((id) => present.has(id))) throw directories
    // A broker failed during the requests and has since been removed from the metadata, so read the state again.
    return await readCluster(client, bounded)
  }
  const bytes = sizesOf(directories)
  const failed = directories.filter(({ error }) => error !== null)
  const inFailed = Map.groupBy(
    failed.flatMap(({ nodeId, replicas }) =>
      replicas.filter((one) => !one.isFuture).map((one) => ({ ...one, nodeId })),
    ),
    keyOf,
  )
  const partitions = state.partitions.map((one) => {
    const sized = { ...one, bytes: bytes.get(keyOf(one)) ?? 0 }
    // The log of an idle partition stays online and in the ISR, because nothing is written to it.
    const unnoticed = inFailed.get(keyOf(one))?.map(({ nodeId }) => nodeId)
    if (unnoticed === undefined) return sized
    const withUnnoticed = (ids: readonly number[] = []): number[] => [...new Set([...ids, ...unnoticed])]
    return { ...sized, lagging: withUnnoticed(one.lagging), offline: withUnnoticed(one.offline) }
  })
  const rooms = freeBytesByBroker(directories)
  const hasSeveralHosts = new Set(state.hosts?.values()).size > 1
  const brokers = state.brokers.map((broker): BalancedBroker => {
    const freeBytes = rooms.get(broker.id)
    if (freeBytes === undefined) return broker
    const own = directories.filter(({ nodeId }) => nodeId === broker.id)
    const sized = { ...broker, freeBytes, ...replicaLimitOf(own, RESERVE_SHARE) }
    if (freeBytes === NO_CAPACITY || !hasSeveralHosts) return sized
    // The brokers of a host are taken to share their disks if these have the same sizes.
    return { ...sized, disk: `${broker.host} ${own.map(({ totalBytes }) => totalBytes)}` }
  })
  const hidden = new Set(bytes.keys()).difference(new Set(partitions.map(keyOf))).size
  return { state: { ...state, brokers, partitions }, running, directories, hidden }
}

/** Reads where the replicas are and which are in sync, without their sizes and the free space. */
export async function readAssignments(
  client: Client,
  { signal }: { readonly signal: AbortSignal },
): Promise<Pick<Snapshot, 'state' | 'running'>> {
  // Refresh the metadata first, because the client needs the address of a broker that has just joined.
  await client.metadata.refresh({ signal })
  const registered = await listBrokers(client, signal)
  const topics = await listTopics(client, { signal })
  const running = await listPartitionReassignments(client, { signal })
  const hosts = await brokerHosts(client, registered)
  const racks = new Map(registered.map(({ nodeId, rack }) => [nodeId, rack]))
  const brokers = registered
    .filter(({ isFenced }) => isFenced !== true)
    .map(({ nodeId: id, rack }) => ({ id, rack, host: hosts.get(id)! }))
  const moving = new Map(running.map((row) => [keyOf(row), row]))
  const partitions = topics.flatMap(({ name: topic, isInternal, partitions: rows }) =>
    rows.map(({ partition, replicas, leader, isr, offlineReplicas }): BalancedPartition => {
      const move = moving.get(keyOf({ topic, partition }))
      const offline = offlineReplicas.filter((id) => isRunning({ brokers }, id))
      return {
        topic,
        partition,
        replicas: move?.replicas.filter((id) => !move.removing.includes(id)) ?? replicas,
        leader,
        bytes: 0,
        isMoving: move !== undefined,
        lagging: (move?.replicas ?? replicas).filter((id) => !isr.includes(id) || offline.includes(id)),
        ...(offline.length > 0 && { offline }),
        ...(isInternal && { inSync: isr }),
      }
    }),
  )
  return { state: { brokers, hosts, racks, partitions }, running }
}

/** Whether the broker is registered, or has replicas. */
export function hasBroker({ brokers, hosts, partitions }: ClusterState, id: number): boolean {
  const isRegistered = hosts?.has(id) ?? isRunning({ brokers }, id)
  return isRegistered || partitions.some(({ replicas }) => replicas.includes(id))
}

/** The fraction of each disk that is reserved for records that arrive while replicas are copied. */
export const RESERVE_SHARE = 0.1

/**
 * The capacity of a broker whose log directories are all cordoned. It is negative so that even empty replicas do not
 * fit.
 */
export const NO_CAPACITY = -1

/**
 * Returns how many bytes may be copied to each broker that reports its free disk space. A broker places the same number
 * of replicas in each log directory that is not cordoned, so the fullest directory determines the limit. A broker whose
 * directories have all failed has no room.
 */
export function freeBytesByBroker(directories: readonly LogDirectory[]): Map<number, number> {
  const free = new Map<number, number>()
  for (const [nodeId, all] of Map.groupBy(directories, ({ nodeId }) => nodeId)) {
    const rooms = roomsOf(all, RESERVE_SHARE)
    if (rooms.length > 0) free.set(nodeId, Math.min(...rooms) * rooms.length)
    else if (all.some(isSized)) free.set(nodeId, NO_CAPACITY)
    else if (all.every(({ error }) => error !== null)) free.set(nodeId, 0)
  }
  return free
}

/** Takes the directories of one broker. It chooses one of them for a replica, so the replica must fit into each. */
export function replicaLimitOf(
  directories: readonly LogDirectory[],
  reserveShare: number,
): Pick<BalancedBroker, 'replicaBytesMax'> {
  const rooms = roomsOf(directories, reserveShare)
  return rooms.length > 1 ? { replicaBytesMax: Math.min(...rooms) } : {}
}

/** Returns the space above the reserve in each directory that accepts replicas. */
function roomsOf(directories: readonly LogDirectory[], reserveShare: number): number[] {
  return directories
    .filter((one) => isSized(one) && !one.isCordoned)
    .map(({ usableBytes, totalBytes }) => Math.max(0, usableBytes - totalBytes * reserveShare))
}

function isSized({ error, usableBytes, totalBytes }: LogDirectory): boolean {
  return error === null && usableBytes >= 0 && totalBytes >= 0
}

/** The ids of the running brokers that accept no replicas. */
export function cordonedBrokers({ brokers }: ClusterState): number[] {
  return brokers.filter(({ freeBytes }) => freeBytes === NO_CAPACITY).map(({ id }) => id)
}

/** The ids of the running brokers. */
export async function presentBrokers(
  client: Client,
  options: { readonly signal?: AbortSignal } = {},
): Promise<Set<number>> {
  const { brokers } = await describeCluster(client, options)
  return new Set(brokers.map(({ nodeId }) => nodeId))
}

/** Returns the size of each replica on the broker, by the key of its partition. */
export function sizesOn(directories: readonly LogDirectory[], id: number): Map<string, number> {
  return sizesOf(directories.filter(({ nodeId }) => nodeId === id))
}

/** Returns the size of the largest replica of each partition, because the other replicas may still be catching up. */
function sizesOf(directories: readonly LogDirectory[]): Map<string, number> {
  const bytes = new Map<string, number>()
  for (const replica of directories.flatMap(({ replicas }) => replicas)) {
    const key = keyOf(replica)
    if (!replica.isFuture) bytes.set(key, Math.max(bytes.get(key) ?? 0, replica.sizeBytes))
  }
  return bytes
}
