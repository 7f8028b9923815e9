/**
 * Checks that the log directories and the metadata store belong to one cluster. A mismatch usually means that a setting
 * is wrong and the data is intact, so each message names that setting.
 */
import { resolve } from 'node:path'
import { type Disk, DiskError } from '@ottla/base/disk'
import { type BrokerConfig, parseMetadataStore, type StoreNames, storeNamesOf } from '@ottla/config'
import { STORE_FILE_NAME } from '@ottla/metadata/thread'
import { type LogDirectory, LogDirectoryError } from '../partition/storage/log-directories.ts'
import { readMetaProperties } from '../partition/storage/meta-properties.ts'

export interface Owner {
  /** The cluster in the metadata store. Empty if there is none yet. */
  readonly clusterId: string
  readonly nodeId: number
  /** Null if the metadata is on the disks of the brokers. */
  readonly external: StoreNames | null
  readonly disk: Disk
}

/** Thrown if the metadata store has another cluster than the log directories, or none. */
export class OtherClusterError extends LogDirectoryError {}

export function externalStoreOf(config: BrokerConfig): StoreNames | null {
  const location = parseMetadataStore(config.text('metadata.store')!)
  return location.type === 'embedded' ? null : storeNamesOf(location)
}

/** Names the store in a message. The URL is omitted, because it may contain a password. */
export function storeName(external: StoreNames | null): string {
  return external?.place ?? 'the metadata store'
}

/** Throws LogDirectoryError or DiskError. */
export function checkOwners(directories: readonly LogDirectory[], owner: Owner): void {
  const used = directories.flatMap(({ path }) => {
    const clusterId = readMetaProperties(owner.disk, path).entries.get('cluster.id')
    return clusterId === undefined ? [] : [{ path: resolve(path), clusterId }]
  })
  const [first] = used
  const other = used.find(({ clusterId }) => clusterId !== first!.clusterId)
  if (other !== undefined)
    throw new LogDirectoryError(
      `Cannot use the data directories together: "${first!.path}" belongs to cluster ${first!.clusterId}, and "${other.path}" belongs to cluster ${other.clusterId}. Remove the wrong one from log.dirs`,
    )
  if (first !== undefined && first.clusterId !== owner.clusterId) {
    checkNotOfKafka(owner.disk, first.path)
    throw new OtherClusterError(
      `Cannot use the data directory "${first.path}": it belongs to cluster ${first.clusterId}, but ${mismatchOf(owner)}`,
    )
  }
  for (const directory of directories) directory.checkOwner(owner)
}

/**
 * Rejects a directory of Apache Kafka before a lock or a new embedded store is created in it. If a store exists,
 * `checkOwners` decides. Throws LogDirectoryError.
 */
export function checkBeforeNewStore(paths: readonly string[], disk: Disk): void {
  try {
    if (paths.some((path) => disk.exists(`${path}/${STORE_FILE_NAME}`))) return
    for (const path of paths) checkNotOfKafka(disk, path)
  } catch (error) {
    // Opening the directory reports this error, with advice.
    if (!(error instanceof DiskError)) throw error
  }
}

function checkNotOfKafka(disk: Disk, path: string): void {
  if (readMetaProperties(disk, path).isOfKafka)
    throw new LogDirectoryError(
      `Cannot use the data directory "${resolve(path)}": Apache Kafka has formatted it. Ottla needs no kafka-storage.sh, so start it on an empty directory. To keep Kafka's records, see docs/operate/migration.md`,
    )
}

function mismatchOf({ clusterId, external }: Owner): string {
  const store = storeName(external)
  if (clusterId !== '')
    return `${store} has cluster ${clusterId}. Check metadata.store for a typo. If there is none, see "Two cluster ids" in docs/operate/etcd.md`
  if (external !== null)
    return `${store} has no cluster. Check metadata.store for a typo. If ${external.product} has lost its data, restore its newest snapshot`
  return `no directory in log.dirs has that cluster's ${STORE_FILE_NAME}. Mount and list the directory that has it, or set metadata.store if the cluster uses etcd or PostgreSQL`
}
