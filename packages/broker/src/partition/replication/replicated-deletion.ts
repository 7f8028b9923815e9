/**
 * DeleteRecords waits until the records are deleted on every live replica, and on every in-sync or eligible leader replica, even
 * if its broker is away. Otherwise they would be back when that replica leads. Followers report their log start with each fetch.
 */
import { deferred } from '@ottla/base/deferred.ts'
import type { Timers } from '@ottla/base/time/timers.ts'
import { ProtocolError } from '@ottla/protocol/errors.ts'
import type { PartitionListener } from '../leader/partition-requests.ts'
import type { Partition } from '../partition.ts'

/** The partition does not change when a replica dies that is not in sync, so the state is checked again after this time. */
const CHECK_AGAIN_MS = 500

type Deleted = Pick<Partition, 'isLeader' | 'isOffline' | 'logStartOffset' | 'lowWatermark' | 'waiters'>

/**
 * Resolves with the low watermark once it has reached the requested offset. −1 requests the current log start. The low
 * watermark may stay below the leader's own log start, which can be far beyond the requested offset. Rejects with
 * ProtocolError:
 *
 * - REQUEST_TIMED_OUT: the records are deleted on this broker, but may come back;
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
  const check = (): void => {
    if (!partition.isLeader) done.reject(new ProtocolError('NOT_LEADER_OR_FOLLOWER'))
    else if (partition.isOffline) done.reject(new ProtocolError('KAFKA_STORAGE_ERROR'))
    else if (partition.lowWatermark >= offset) done.resolve()
  }
  // Called when a follower reports a new offset, and when the partition changes.
  const waiter: PartitionListener = { isFollower: true, wake: check }
  partition.waiters.add(waiter)
  const late = timers.after(timeoutMs, () => done.reject(new ProtocolError('REQUEST_TIMED_OUT')))
  const checkAgain = (): void => {
    again = timers.after(CHECK_AGAIN_MS, checkAgain)
    check()
  }
  let again = timers.after(CHECK_AGAIN_MS, checkAgain)
  try {
    check()
    await done.promise
    return partition.lowWatermark
  } finally {
    late.cancel()
    again.cancel()
    partition.waiters.remove(waiter)
  }
}
