/** The metrics of tiered storage, by topic. The help has Kafka's names, of kafka.server:type=BrokerTopicMetrics. */

import { counter, gauge, type Sample } from '@ottla/base/metrics'
import type { Partition } from '../partition/partition.ts'
import type { RemoteFigures } from '../partition/remote/remote-records.ts'
import type { ObjectRemoteStorage } from '../partition/remote-storage.ts'

type Figure = keyof RemoteFigures

type SharedObjects = ObjectRemoteStorage['sharedObjects']

/** Empty on a broker without an object store. */
export function leaseMetrics(storage: Pick<ObjectRemoteStorage, 'holdsLease'> | null): string {
  if (storage === null) return ''
  return gauge('ottla_remote_lease_held', 'Whether this broker may upload and delete', storage.holdsLease ? 1 : 0)
}

/** Empty on a broker without an object store. */
export function disklessMetrics(objects: SharedObjects | null): string {
  if (objects === null) return ''
  const { quarantinedObjects, quarantinedBytes, blockingPartitions } = objects.sweep
  return [
    writerMetrics(objects.writer),
    gauge('ottla_diskless_quarantined_objects', 'Objects of other processes that await deletion', quarantinedObjects),
    gauge('ottla_diskless_quarantined_bytes', 'The size of the quarantined objects', quarantinedBytes),
    gauge(
      'ottla_diskless_sweep_blocking_partitions',
      'Partitions whose overdue merge blocks the deletion of shared objects',
      blockingPartitions,
    ),
  ].join('')
}

/** Empty on a broker without diskless partitions. */
function writerMetrics(writer: SharedObjects['writer']): string {
  if (writer === null) return ''
  const { traffic, heldBytes } = writer
  return [
    counter('ottla_diskless_objects_total', 'Objects with records of diskless topics', [
      [{ outcome: 'stored' }, traffic.objects.value],
      [{ outcome: 'failed' }, traffic.failedObjects.value],
    ]),
    counter('ottla_diskless_bytes_total', 'Stored records of diskless topics', traffic.bytes.value),
    gauge('ottla_diskless_waiting_bytes', 'Records that wait for the object store', heldBytes),
  ].join('')
}

/** Empty on a broker without tiered topics. */
export function remoteMetrics(partitions: Iterable<Partition>): string {
  const topics = new Map<string, RemoteFigures[]>()
  for (const { topicName, remote } of partitions) {
    if (remote === null) continue
    const figures = topics.get(topicName) ?? []
    topics.set(topicName, figures)
    figures.push(remote.figures)
  }
  if (topics.size === 0) return ''
  const sums = (figure: Figure, labels: { readonly [name: string]: string } = {}): Sample[] =>
    Array.from(topics, ([topic, all]) => [{ topic, ...labels }, all.reduce((sum, one) => sum + one[figure], 0)])
  return [
    counter('ottla_remote_bytes_total', 'RemoteCopyBytesPerSec and RemoteFetchBytesPerSec', [
      ...sums('copiedBytes', { operation: 'copy' }),
      ...sums('fetchedBytes', { operation: 'fetch' }),
    ]),
    counter('ottla_remote_requests_total', 'RemoteCopy-, RemoteFetch- and RemoteDeleteRequestsPerSec', [
      ...sums('copies', { operation: 'copy' }),
      ...sums('fetches', { operation: 'fetch' }),
      ...sums('deletions', { operation: 'delete' }),
    ]),
    counter('ottla_remote_errors_total', 'RemoteCopy-, RemoteFetch- and RemoteDeleteErrorsPerSec', [
      ...sums('failedCopies', { operation: 'copy' }),
      ...sums('failedFetches', { operation: 'fetch' }),
      ...sums('failedDeletions', { operation: 'delete' }),
    ]),
    gauge('ottla_remote_log_bytes', 'RemoteLogSizeBytes: in the object store, of led partitions', sums('bytes')),
    gauge('ottla_remote_log_segments', 'RemoteLogMetadataCount', sums('segments')),
    gauge('ottla_remote_copy_lag_bytes', 'RemoteCopyLagBytes: closed, and not copied yet', sums('waitingBytes')),
    gauge('ottla_remote_copy_lag_segments', 'RemoteCopyLagSegments', sums('waitingSegments')),
    gauge(
      'ottla_remote_full_partitions',
      'Led partitions whose copies wait for room in the object store',
      sums('waitingForRoom'),
    ),
    gauge('ottla_remote_quarantined_objects', 'Objects that no manifest lists', sums('quarantinedObjects')),
    gauge('ottla_remote_quarantined_bytes', 'The size of these objects', sums('quarantinedBytes')),
    gauge('ottla_remote_missing_offsets', 'Offsets that neither tier has, of led partitions', sums('missingOffsets')),
  ].join('')
}
