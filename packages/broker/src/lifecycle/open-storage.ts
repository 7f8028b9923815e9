/**
 * Opens and locks the broker's log directories, and opens the metadata store, as the first step of startup. This also
 * determines the broker id if it is not configured.
 */

import type { Random } from '@ottla/base'
import { DiskError, SyncQueue } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { BrokerConfig, LoadedConfig } from '@ottla/config'
import {
  brokerKey,
  encodeBroker,
  imageOf,
  type MetadataImage,
  type MetadataStore,
  newUuid,
  StoreUnavailable,
} from '@ottla/metadata'
import { copyPathsIn } from '../cluster/history/copy-paths.ts'
import { LogDirectory } from '../partition/storage/log-directories.ts'
import type { BrokerPorts } from '../start-options.ts'
import type { HistoryCheck } from './check-history.ts'
import { checkBeforeNewStore, externalStoreOf } from './directory-owners.ts'
import type { BrokerLifetime } from './lifetime.ts'
import { findMetadataDirectory } from './metadata-directory.ts'

/**
 * The maximum number of attempts to claim a broker id. An attempt fails if a concurrently starting broker claims the
 * same id first.
 */
const CLAIMS_MAX = 100

export interface BrokerStorage extends HistoryCheck {
  readonly directories: readonly LogDirectory[]
  readonly syncs: SyncQueue
  /** Whether this is the cluster's only broker: its metadata store is then in `metadataDirectory`. */
  readonly isAlone: boolean
  readonly metadataDirectory: LogDirectory
  /** The static settings, including the broker id. */
  readonly config: BrokerConfig
  /** This stack is disposed after the logs are closed, and before the metadata store is closed. */
  readonly afterLogs: AsyncDisposableStack
}

interface OpenOptions {
  readonly ports: BrokerPorts
  readonly lifetime: BrokerLifetime
  /** See `StartOptions.newNodeIds`. */
  readonly newNodeIds?: readonly number[] | undefined
  /** Whether the broker has already run in this process. */
  readonly isRestart?: boolean
}

export async function openStorage(
  { config }: LoadedConfig,
  { ports, lifetime, newNodeIds = [], isRestart = false }: OpenOptions,
): Promise<BrokerStorage> {
  const { disk, random } = ports
  const external = externalStoreOf(config)
  if (external === null) checkBeforeNewStore(config.logDirs, disk)
  const syncs = new SyncQueue(disk, { directories: config.logDirs, clock: ports.clock })
  const directories = config.logDirs.map((path) => lifetime.parts.use(LogDirectory.open(disk, path, { random, syncs })))
  const paths = directories.map(({ path }) => path)
  const storePath = external === null ? await findMetadataDirectory(paths, ports) : paths[0]!
  const opened = await lifetime.open(
    ports.openStore(storePath, config, { purpose: isRestart ? 'restart' : 'start', logger: ports.logger }),
  )
  if (newNodeIds.length > 0) {
    const { checkNewNodeIds } = await import('./new-node-ids.ts')
    await lifetime.step(checkNewNodeIds(newNodeIds, { store: opened, config }))
  }
  const isAlone = !opened.isShared
  let checked: HistoryCheck = { store: opened, copy: null, held: null }
  if (opened.isExternal === true || config.logDirs.flatMap(copyPathsIn).some((path) => disk.exists(path))) {
    const { checkHistory } = await import('./check-history.ts')
    const nodeId = config.isNodeIdGiven ? config.nodeId : null
    checked = await lifetime.step(checkHistory(opened, { directories, nodeId, external, ports, lifetime }))
  }
  const { store, held } = checked
  let nodeId = held?.brokerId ?? null
  if (held === null && !config.isNodeIdGiven)
    nodeId = await lifetime.step(nodeIdOf(directories, { store, isAlone, random }))
  const afterLogs = lifetime.parts.use(new AsyncDisposableStack())
  return {
    directories,
    syncs,
    ...checked,
    isAlone,
    metadataDirectory: directories[paths.indexOf(storePath)]!,
    config: nodeId === null ? config : config.withNodeId(nodeId),
    afterLogs,
  }
}

/** Returns the broker id, or null if the broker is standalone and the configured id applies. */
async function nodeIdOf(
  directories: readonly LogDirectory[],
  { store, isAlone, random }: Pick<BrokerStorage, 'store' | 'isAlone'> & Pick<BrokerPorts, 'random'>,
): Promise<number | null> {
  const written = directories.find(({ nodeId }) => nodeId !== null)?.nodeId ?? null
  return written === null && !isAlone ? await claimNodeId({ store, random }) : written
}

/** Writes the clean shutdown markers. Every log must have been closed cleanly. */
export function endUse(directories: readonly LogDirectory[], brokerEpoch: number, logger: Logger): void {
  try {
    for (const directory of directories) directory.endUse(brokerEpoch)
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    // The shutdown does not fail, because the only consequence is that the next startup has to recover the logs.
    logger.warn('Cannot write the clean shutdown marker. The next startup will take longer, but no data is lost', {
      event: 'log-directory.shutdown-marker-failed',
      error,
    })
  }
}

/**
 * Assigns an id to a new broker without `node.id`. The broker gets the next id that no current or former broker has
 * used. It claims the id with a fenced registration that has no listeners, so two brokers that start concurrently never
 * get the same id.
 *
 * The broker writes its id to its log directories once it is registered. If it crashes before that, it claims another
 * id at its next startup, and its first registration remains until UnregisterBroker removes it.
 *
 * Rejects with StoreUnavailable.
 */
export async function claimNodeId({ store, random }: { store: MetadataStore; random: Random }): Promise<number> {
  const incarnation = newUuid(random)
  const claim = { incarnation, rack: null, listeners: [], fenced: true, epoch: null, directories: [], lostData: false }
  for (let round = 0; round < CLAIMS_MAX; round++) {
    const image = imageOf(await store.read(''))
    const ours = [...image.brokers.values()].find((broker) => broker.incarnation === incarnation)
    // An earlier attempt whose outcome was unknown has succeeded, so use its id.
    if (ours !== undefined) return ours.id
    const id = nextNodeId(image)
    const key = brokerKey(id)
    const puts = [{ key, value: encodeBroker(claim) }]
    const outcome = await store.commit({ ifRevision: [{ key, revision: 0 }], puts, deletes: [] })
    if (outcome.type === 'committed') return id
  }
  throw new StoreUnavailable('Cannot allocate a broker id: too many conflicts with concurrent allocations. Set node.id')
}

/** Returns an id that is at least 1, and higher than the id of every registered broker and every replica. */
export function nextNodeId(image: MetadataImage): number {
  let highest = 0
  for (const id of image.brokers.keys()) highest = Math.max(highest, id)
  for (const { partitions } of image.topicsById.values()) {
    for (const { replicas } of partitions) highest = Math.max(highest, ...replicas)
  }
  return highest + 1
}
