/**
 * What a broker opens before anything else: its log directories, which it locks, and the metadata store. Both tell the id of the
 * broker if the settings do not.
 */
import { DiskError } from '@ottla/base/disk/disk.ts'
import { SyncQueue } from '@ottla/base/disk/sync-queue.ts'
import type { Logger } from '@ottla/base/logging/logger.ts'
import type { BrokerConfig, LoadedConfig } from '../config.ts'
import { claimNodeId } from '../metadata/membership/node-ids.ts'
import type { MetadataStore } from '../metadata/store/metadata-store.ts'
import { LogDirectory } from '../partition/storage/log-directories.ts'
import type { BrokerPorts } from '../start-options.ts'
import type { BrokerLifetime } from './lifetime.ts'

export interface BrokerStorage {
  readonly directories: readonly LogDirectory[]
  readonly syncs: SyncQueue
  readonly store: MetadataStore
  /** Whether this is the cluster's only broker: its metadata store is then in the first log directory. */
  readonly isAlone: boolean
  /** The settings, without the dynamic ones, and with the id of the broker. */
  readonly config: BrokerConfig
  /** Disposed after the logs are closed and before the store. */
  readonly afterLogs: AsyncDisposableStack
}

export async function openStorage(
  { config }: LoadedConfig,
  { ports, life }: { readonly ports: BrokerPorts; readonly life: BrokerLifetime },
): Promise<BrokerStorage> {
  const { disk, random } = ports
  const syncs = new SyncQueue(disk, { directories: config.logDirs })
  const directories = config.logDirs.map((path) => life.parts.use(LogDirectory.open(disk, path, { random, syncs })))
  const store = life.parts.use(await ports.openStore(directories[0]!.path, config))
  const isAlone = !store.isShared
  const nodeId = config.isNodeIdGiven ? null : await nodeIdOf(directories, { store, isAlone, random })
  const afterLogs = life.parts.use(new AsyncDisposableStack())
  return {
    directories,
    syncs,
    store,
    isAlone,
    config: nodeId === null ? config : config.withNodeId(nodeId),
    afterLogs,
  }
}

/** Null: the settings have the id of a broker that is alone. */
async function nodeIdOf(
  directories: readonly LogDirectory[],
  { store, isAlone, random }: Pick<BrokerStorage, 'store' | 'isAlone'> & Pick<BrokerPorts, 'random'>,
): Promise<number | null> {
  const written = directories.find(({ nodeId }) => nodeId !== null)?.nodeId ?? null
  return written === null && !isAlone ? await claimNodeId({ store, random }) : written
}

/** Writes the marks of an orderly stop. Every log has to be closed whole. */
export function endUse(directories: readonly LogDirectory[], brokerEpoch: number, logger: Logger): void {
  try {
    for (const directory of directories) directory.endUse(brokerEpoch)
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    // The only cost is that the next start recovers the logs. So the stop does not fail.
    logger.warn('Cannot write that the broker was stopped cleanly: the next start takes longer, and nothing is lost', {
      error,
    })
  }
}
