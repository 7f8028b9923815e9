/** The kinds of faults that any cluster can have, whatever its loads are. */
import { ClientFaults } from './client-faults.ts'
import { DiskFaults } from './disk-faults.ts'
import type { Fault, FaultHost } from './fault.ts'
import { FileFaults } from './file-faults.ts'
import { JointFaults } from './joint-faults.ts'
import { NetworkFaults } from './network-faults.ts'
import { ObjectFaults } from './object-faults.ts'
import { OldDataFaults } from './old-data-faults.ts'
import { Outages } from './outages.ts'
import { ProcessFaults } from './process-faults.ts'
import { StoreFaults } from './store-faults.ts'

/** What the loads of a run tolerate. All default to false. */
export interface Tolerance {
  /** Whether one broker at a time may lose data: every topic has `min.insync.replicas` of 2 or more, and none has `write.caching`. */
  readonly losesDisks?: boolean
  /** Whether a workload fills disks and measures retention (`workloads/expiring-records.ts`). Then no fault fills disks or moves clocks. */
  readonly hasExpiringRecords?: boolean
  /** Whether topics have their records in the object store. */
  readonly usesObjects?: boolean
}

export function clusterFaults(host: FaultHost, tolerance: Tolerance = {}): readonly Fault[] {
  const { losesDisks = false, hasExpiringRecords = false, usesObjects = false } = tolerance
  const processes = new ProcessFaults(host, { losesDisks })
  const objects = usesObjects ? new ObjectFaults(host).all : []
  if (host.cluster.ids.length === 1) return [...new Outages(host, processes).all, ...objects]
  const stores = new StoreFaults(host)
  const groups = [
    ...[processes, stores, new ClientFaults(host), new NetworkFaults(host), new DiskFaults(host)],
    new FileFaults(host, { processes, losesDisks }),
    new JointFaults(host, { processes, stores }),
    ...(losesDisks ? [new OldDataFaults(host, processes)] : []),
  ]
  const excluded = hasExpiringRecords ? ['full-disk', 'broker-clock', 'unreadable-log-file'] : []
  return [...groups.flatMap(({ all }) => all), ...objects].filter(([name]) => !excluded.includes(name))
}
