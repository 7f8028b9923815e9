/**
 * Checks that the log directories and the metadata store belong to one cluster. A mismatch usually means that a setting is wrong and the
 * data is intact, so each message names that setting.
 */
import { resolve } from 'node:path'
import type { Disk } from '@ottla/base/disk'
import { type BrokerConfig, parseMetadataStore } from '@ottla/config'
import { STORE_FILE_NAME } from '@ottla/metadata/thread'
import { type LogDirectory, LogDirectoryError } from '../partition/storage/log-directories.ts'
import { readMetaProperties } from '../partition/storage/meta-properties.ts'

export interface Owner {
  /** The cluster in the metadata store. Empty if there is none yet. */
  readonly clusterId: string
  readonly nodeId: number
  /** Null if the metadata is not in etcd. */
  readonly etcdPrefix: string | null
  readonly disk: Disk
}

export function etcdPrefixOf(config: BrokerConfig): string | null {
  const location = parseMetadataStore(config.text('metadata.store')!)
  return location.type === 'etcd' ? location.prefix : null
}

/** Names the store in a message. The URL is omitted, because it may contain a password. */
export function storeName(etcdPrefix: string | null): string {
  return etcdPrefix === null ? 'the metadata store' : `the etcd prefix "${etcdPrefix}"`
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
  if (first !== undefined && first.clusterId !== owner.clusterId)
    throw new LogDirectoryError(
      `Cannot use the data directory "${first.path}": it belongs to cluster ${first.clusterId}, but ${mismatchOf(owner)}`,
    )
  for (const directory of directories) directory.checkOwner(owner)
}

function mismatchOf({ clusterId, etcdPrefix }: Owner): string {
  const store = storeName(etcdPrefix)
  if (clusterId !== '')
    return `${store} has cluster ${clusterId}. Check metadata.store for a typo. If there is none, see "Two cluster ids" in docs/operate/etcd.md`
  if (etcdPrefix !== null)
    return `${store} has no cluster. Check metadata.store for a typo. If etcd has lost its data, restore its newest snapshot`
  return `no directory in log.dirs has that cluster's ${STORE_FILE_NAME}. Mount and list the directory that has it, or set metadata.store if the cluster uses etcd`
}
