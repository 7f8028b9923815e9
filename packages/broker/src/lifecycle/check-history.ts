/**
 * Compares the history in the metadata store with this broker's disks, before the broker reads or writes any other
 * metadata. If the store has gone back in time, this puts the cluster on hold (`cluster/history/README.md`).
 */
import type { StoreNames } from '@ottla/config'
import {
  CLUSTER_KEY,
  containsPosition,
  type History,
  type Hold,
  isAheadOf,
  type MetadataStore,
  newUuid,
  positionOf,
  type Snapshot,
  STORE_RETRY_BACKOFF_MS,
  StoreBroken,
} from '@ottla/metadata'
import { ShiftedStore } from '@ottla/metadata/shifted'
import { placeHold, readHistory } from '../cluster/history/hold.ts'
import { type Copy, copyOf, findCopy, HistoryBroken, MetadataCopy } from '../cluster/history/metadata-copy.ts'
import { nestedPrefixes } from '../cluster/history/recovery.ts'
import { isOfAbandonedHistory, mayHaveDiverged } from '../cluster/history/recovery-plan.ts'
import { type LogDirectory, LogDirectoryError } from '../partition/storage/log-directories.ts'
import { readMetaProperties } from '../partition/storage/meta-properties.ts'
import type { BrokerPorts } from '../start-options.ts'
import { checkOwners, storeName } from './directory-owners.ts'
import type { BrokerLifetime } from './lifetime.ts'
import { findMetadataDirectory } from './metadata-directory.ts'

export interface HistoryCheck {
  /** The store, with the revisions of the current timeline. */
  readonly store: MetadataStore
  /** Null if the store is on the brokers' own disks, or if the cluster is on hold. */
  readonly copy: MetadataCopy | null
  readonly held: Held | null
  /** The metadata that the previous run has stored. Set only together with `copy`. */
  readonly previousMetadata?: Snapshot | undefined
}

export interface Held {
  readonly hold: Hold
  /** The metadata on this broker's disks. */
  readonly own: Copy | null
  /** Null for a new broker that has no id yet. */
  readonly brokerId: number | null
  /** Whether the store has no history at all, which a typo in its URL explains as well as a loss. */
  readonly isStoreEmpty: boolean
}

interface CheckOptions {
  readonly directories: readonly LogDirectory[]
  /** The configured broker id. */
  readonly nodeId: number | null
  readonly external: StoreNames | null
  readonly ports: Pick<BrokerPorts, 'disk' | 'timers' | 'random' | 'logger' | 'openEmbeddedStore'>
  readonly lifetime: Pick<BrokerLifetime, 'parts' | 'restartsAfter'>
}

/** Rejects with LogDirectoryError, DiskError, DocumentError or StoreUnavailable. */
export async function checkHistory(store: MetadataStore, options: CheckOptions): Promise<HistoryCheck> {
  const { directories, external, ports, lifetime } = options
  const paths = directories.map(({ path }) => path)
  const owners = paths.map((path) => readMetaProperties(ports.disk, path).entries.get('cluster.id'))
  const clusterId = owners.find((id) => id !== undefined) ?? ''
  const brokerId = options.nodeId ?? directories.find(({ nodeId }) => nodeId !== null)?.nodeId ?? null
  const found = findCopy(ports.disk, { directories: paths, clusterId })
  if (store.isExternal !== true) {
    if (!containsPosition(await readHistory(store), found && positionOf(found.history)))
      throw belongsToExternalStore(paths[0]!)
    return { store, copy: null, held: null }
  }
  const stored = copyOf(await store.read(CLUSTER_KEY)).clusterId
  const own = found ?? (stored !== clusterId && clusterId !== '' ? await standaloneCopy(paths, options) : null)
  if (own !== found && stored !== '') throw prefixTaken(external, { clusterId, stored })
  // Check the owner first, so that a misconfigured broker neither holds another cluster nor overwrites its own copy.
  if (brokerId !== null && (stored !== '' || own !== null))
    checkOwners(directories, { clusterId: stored || clusterId, nodeId: brokerId, external, disk: ports.disk })
  const history = await holdIfBehind(store, { ...ports, own, brokerId, external })
  const canRestart = (error: unknown) => error instanceof HistoryBroken || error instanceof StoreBroken
  if (history.hold !== null) {
    lifetime.restartsAfter = canRestart
    return { store, copy: null, held: { hold: history.hold, own, brokerId, isStoreEmpty: history.terms.length === 0 } }
  }
  if (own !== null && isOfAbandonedHistory(own.history, history) && mayHaveDiverged(brokerId!, own))
    throw abandoned(paths[0]!)
  store.adopt?.()
  if (external?.unit === 'prefix') logNested(own?.snapshot ?? (await store.read('')), external, ports.logger)
  const copy = lifetime.parts.use(new MetadataCopy({ ...ports, directories: paths, found, history }))
  // Without a position, a restarted broker would accept the restored store.
  lifetime.restartsAfter = (error) => error instanceof HistoryBroken || (copy.hasPosition && canRestart(error))
  const { revisionOffset } = history
  const shifted = revisionOffset === 0 ? store : new ShiftedStore(store, revisionOffset)
  return { store: shifted, copy, held: null, previousMetadata: found?.snapshot }
}

function logNested({ entries }: Snapshot, external: StoreNames, logger: BrokerPorts['logger']): void {
  const [nested] = nestedPrefixes(new Set(entries.map(({ key }) => key)))
  if (nested === undefined) return
  logger.warn(
    `Clusters are nested: ${storeName(external)} contains the prefix "${nested}" of another cluster. This broker copies that cluster's metadata, including its credentials. Check metadata.store on both`,
    { event: 'etcd.prefix-nested' },
  )
}

/** Returns the store's history, which is on hold if it is behind this broker's copy. */
async function holdIfBehind(
  store: MetadataStore,
  {
    own,
    brokerId,
    external,
    random,
    timers,
  }: Pick<Held, 'own' | 'brokerId'> & Pick<CheckOptions, 'external'> & Pick<BrokerPorts, 'random' | 'timers'>,
): Promise<History> {
  for (let attempt = 0; ; attempt++) {
    const history = await readHistory(store)
    if (history.hold !== null || own === null || !isAheadOf(positionOf(own.history), history)) return history
    if (attempt > 0) await timers.sleep(STORE_RETRY_BACKOFF_MS)
    const reason = `the metadata in ${productOf(external)} is ${history.terms.length === 0 ? 'missing or ' : ''}older than the disk of broker ${brokerId}`
    await placeHold(store, { history, id: newUuid(random), reason })
  }
}

/** Returns the metadata of a broker that has so far been standalone, or null. */
async function standaloneCopy(paths: readonly string[], { ports, external }: CheckOptions): Promise<Copy | null> {
  const directory = await findMetadataDirectory(paths, ports)
  await using embedded = await ports.openEmbeddedStore(directory)
  const copy = embedded === null ? null : copyOf(await embedded.read(''))
  if (copy === null || copy.clusterId === '') return null
  if (positionOf(copy.history) !== null) return copy
  throw new LogDirectoryError(
    `Cannot move the metadata in "${directory}" to ${productOf(external)}: an earlier release has stored it. Start the broker once without metadata.store first`,
  )
}

function productOf(external: StoreNames | null): string {
  return external?.product ?? 'the store'
}

function prefixTaken(
  external: StoreNames | null,
  { clusterId, stored }: { readonly clusterId: string; readonly stored: string },
): LogDirectoryError {
  const unit = external?.unit ?? 'prefix'
  return new LogDirectoryError(
    `Cannot move this standalone broker's cluster ${clusterId} to ${productOf(external)}: ${storeName(external)} already has cluster ${stored}. ` +
      `A new broker creates a cluster if it starts on an empty ${unit} before this broker. Set metadata.store to an unused ${unit}, ` +
      `start this broker first, and run "ottla cluster recover". Then start the new brokers with that ${unit} and empty data directories`,
  )
}

function belongsToExternalStore(directory: string): LogDirectoryError {
  return new LogDirectoryError(
    `Cannot use the data directory "${directory}" without etcd or PostgreSQL: its cluster keeps its metadata in one of them. Set metadata.store`,
  )
}

function abandoned(directory: string): LogDirectoryError {
  return new LogDirectoryError(
    `Cannot use the data directory "${directory}": its records belong to a history that "ottla cluster recover" has given up. Move the directory aside, and start this broker with an empty one`,
  )
}
