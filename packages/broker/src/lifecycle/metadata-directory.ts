/**
 * Finds the log directory with the metadata store of a standalone broker, so that the order of `log.dirs` does not
 * matter.
 */
import { CLUSTER_KEY, decodeCluster } from '@ottla/metadata'
import { STORE_FILE_NAME } from '@ottla/metadata/thread'
import { LogDirectoryError } from '../partition/storage/log-directories.ts'
import type { BrokerPorts } from '../start-options.ts'

/** Returns the first path if no directory has a store yet. Rejects with LogDirectoryError, DiskError or StoreBroken. */
export async function findMetadataDirectory(
  paths: readonly string[],
  ports: Pick<BrokerPorts, 'disk' | 'openEmbeddedStore'>,
): Promise<string> {
  const candidates = paths.filter((path) => ports.disk.exists(`${path}/${STORE_FILE_NAME}`))
  if (candidates.length < 2) return candidates[0] ?? paths[0]!
  // A start that failed because the store's directory was missing has left a store without a cluster.
  const used: { path: string; clusterId: string; revision: number }[] = []
  for (const path of candidates) {
    await using store = (await ports.openEmbeddedStore(path))!
    const { revision, entries } = await store.read(CLUSTER_KEY)
    const cluster = entries.find(({ key }) => key === CLUSTER_KEY)
    if (cluster !== undefined) used.push({ path, clusterId: decodeCluster(cluster.value), revision })
  }
  const [first] = used
  if (first === undefined) return candidates[0]!
  const newer = used.find(({ clusterId, revision }) => clusterId === first.clusterId && revision > first.revision)
  if (newer === undefined) return first.path
  throw new LogDirectoryError(
    `Cannot choose between two copies of ${STORE_FILE_NAME} in log.dirs: the one in "${newer.path}" has more changes than the one in "${first.path}". ` +
      `Move the files ${STORE_FILE_NAME}* of the outdated copy out of its directory`,
  )
}
