/**
 * DeleteRecords (21): advances the log start offset of partitions. Once the response is sent, the records below that
 * offset can never be read again, even after a crash or a leader change. Segments that lie entirely below the start
 * offset are removed from disk.
 */

import { deferred } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import { type ErrorName, errorCode, ProtocolError } from '@ottla/protocol'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { isProtected } from '../cluster/controller/deletion-protection.ts'
import type { PartitionListener } from '../partition/leader/partition-requests.ts'
import type { Partition } from '../partition/partition.ts'
import { findPartition } from './partitions/lookup.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

/**
 * How often the low watermark is polled. Polling is needed because waiters are not notified when an out-of-sync replica
 * fails.
 */
const RECHECK_MS = 500

type Parts = Pick<BrokerParts, 'image' | 'partitions' | 'timers'>

export function deleteRecords(parts: Parts): ServedApi<typeof DeleteRecords> {
  const handle: Handler<typeof DeleteRecords> = async (context, { topics, timeoutMs }) => {
    const results = topics.map(async ({ name, partitions }) => ({
      name,
      partitions: await Promise.all(
        partitions.map(async ({ partitionIndex, offset }) => {
          const outcome = await deleteOne(parts, context, { name, partitionIndex, offset, timeoutMs })
          return typeof outcome === 'number'
            ? { partitionIndex, lowWatermark: outcome, errorCode: 0 }
            : { partitionIndex, lowWatermark: -1, errorCode: errorCode(outcome) }
        }),
      ),
    }))
    return { topics: await Promise.all(results) }
  }
  return serve(DeleteRecords, handle, ({ topics }, { code }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, lowWatermark: -1, errorCode: code })),
    })),
  }))
}

/** Returns the lowest log start offset of all replicas that may become leader, or an error if it is unknown. */
async function deleteOne(
  parts: Parts,
  context: RequestContext,
  requested: { name: string; partitionIndex: number; offset: number; timeoutMs: number },
): Promise<number | ErrorName> {
  if (!context.authorize('delete', 'topic', requested.name)) return 'TOPIC_AUTHORIZATION_FAILED'
  const topic = parts.image().topicsByName.get(requested.name)
  if (topic === undefined) return 'UNKNOWN_TOPIC_OR_PARTITION'
  const partition = findPartition(parts.partitions, topic, requested.partitionIndex)
  if (typeof partition === 'string') return partition
  if (topic.internal) return 'INVALID_TOPIC_EXCEPTION'
  if (!partition.isLeader) return 'NOT_LEADER_OR_FOLLOWER'
  if (!partition.rules.deletable || isProtected(topic)) return 'POLICY_VIOLATION'
  try {
    await parts.partitions.deleteRecords(partition, requested.offset)
    const { offset, timeoutMs } = requested
    return await deletedEverywhere(partition, { offset, timeoutMs, timers: parts.timers })
  } catch (error) {
    return protocolErrorOf(error).error
  }
}

interface Deleted extends Pick<Partition, 'isLeader' | 'isOffline' | 'logStartOffset' | 'waiters'> {
  readonly leaderRole: { readonly lowWatermark: number } | null
}

/**
 * Waits until the records are deleted on every live replica, and on every replica in the ISR or ELR, even if its broker
 * is unavailable. Otherwise the records would reappear when that replica becomes leader. Followers report their log
 * start offset with each fetch. Resolves with the low watermark once it has reached the requested offset; −1 requests
 * the current log start offset. The low watermark may stay below the leader's own log start offset, which can be far
 * beyond the requested offset. Rejects with ProtocolError:
 *
 * - REQUEST_TIMED_OUT: the records are deleted on this broker, but may reappear;
 * - NOT_LEADER_OR_FOLLOWER;
 * - KAFKA_STORAGE_ERROR.
 */
export async function deletedEverywhere(
  partition: Deleted,
  options: { offset: number; timeoutMs: number; timers: Timers },
): Promise<number> {
  const { timeoutMs, timers } = options
  const offset = options.offset === -1 ? partition.logStartOffset : options.offset
  const done = deferred<void>()
  const lowWatermark = (): number => partition.leaderRole?.lowWatermark ?? -1
  const check = (): void => {
    if (!partition.isLeader) done.reject(new ProtocolError('NOT_LEADER_OR_FOLLOWER'))
    else if (partition.isOffline) done.reject(new ProtocolError('KAFKA_STORAGE_ERROR'))
    else if (lowWatermark() >= offset) done.resolve()
  }
  // The waiter is woken when a follower reports a new start offset, and when the partition changes.
  const waiter: PartitionListener = { isFollower: true, wake: check }
  partition.waiters.add(waiter)
  const timeout = timers.after(timeoutMs, () => done.reject(new ProtocolError('REQUEST_TIMED_OUT')))
  const checkAgain = (): void => {
    again = timers.after(RECHECK_MS, checkAgain)
    check()
  }
  let again = timers.after(RECHECK_MS, checkAgain)
  try {
    check()
    await done.promise
    return lowWatermark()
  } finally {
    timeout.cancel()
    again.cancel()
    partition.waiters.remove(waiter)
  }
}
