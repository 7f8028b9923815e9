/**
 * A mistyped or unmounted log directory looks like a first start, and so does a new broker with a mistyped
 * `metadata.store`. Only a file outside the log directories can show the difference: `cluster.id.file` has the cluster
 * id and a line feed. It is written at the first start, before the broker serves, and never changed.
 */
import { resolve } from 'node:path'
import { type BlockingDisk, DiskError } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { StoreNames } from '@ottla/config'
import { LogDirectoryError } from '../partition/storage/log-directories.ts'
import { storeName } from './directory-owners.ts'

export interface FoundCluster {
  /** Empty if there is no cluster yet. */
  readonly clusterId: string
  readonly directories: readonly { readonly path: string }[]
  /** Null if the metadata is on the disks of the brokers. */
  readonly external: StoreNames | null
  readonly disk: BlockingDisk
}

/** Called before the broker registers, which would create a cluster. Throws LogDirectoryError or DiskError. */
export function checkClusterIdFile(path: string, found: FoundCluster): void {
  const { disk, clusterId } = found
  if (!disk.exists(path)) return
  const expected = disk.readFile(path).toString().trim()
  if (expected === clusterId && expected !== '') return
  const actual = clusterId === '' ? 'no cluster' : `cluster ${clusterId}`
  throw new LogDirectoryError(
    `Cannot start: this broker belongs to cluster ${expected}, but there is ${actual} in ${placeOf(found)}. ${checkOf(found)}. ` +
      `Only if the broker is meant to leave its cluster, delete "${resolve(path)}" (cluster.id.file)`,
  )
}

/** Throws DiskError. */
export function writeClusterIdFile(path: string, found: FoundCluster): void {
  const { disk, clusterId } = found
  if (disk.exists(path)) return
  try {
    disk.replaceFile(path, Buffer.from(`${clusterId}\n`))
  } catch (error) {
    // The brokers of one machine may share the file, and write it at the same time.
    if (!(error instanceof DiskError) || !disk.exists(path)) throw error
  }
}

export function logNewCluster(found: FoundCluster, logger: Logger): void {
  logger.warn(
    `Created a new, empty cluster in ${placeOf(found)}. If you expected existing topics, stop the broker before clients write to it. ${checkOf(found)}`,
    { event: 'cluster.created', clusterId: found.clusterId },
  )
}

function placeOf({ directories, external }: FoundCluster): string {
  return external === null ? directories.map(({ path }) => `"${resolve(path)}"`).join(', ') : storeName(external)
}

function checkOf({ external }: FoundCluster): string {
  return external === null
    ? 'Check that the disk is mounted, and check log.dirs, --data and metadata.store'
    : 'Check metadata.store for a typo'
}
