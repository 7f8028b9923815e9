/**
 * A broker on hold. It opens no log and does not register. It reports its copy of the metadata to the store, and
 * restarts when the hold ends. Meanwhile it authenticates clients against its copy, and reports that no partition has a
 * leader, so that they keep retrying and operators can see the reason.
 *
 * The disk may be a clone, and the addresses in its copy then lead to the original cluster. So the image of a broker on
 * hold has no address but those of this process, and no handler can return or contact another.
 */
import { assert } from '@ottla/base'
import { taskFields } from '@ottla/base/logging'
import { pause } from '@ottla/base/time'
import {
  brokerKey,
  encodeBroker,
  encodePartitions,
  imageOf,
  type Lease,
  type MetadataStore,
  NO_LEADER,
  partitionsKey,
  StoreUnavailable,
} from '@ottla/metadata'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { readHistory, writeReport } from '../cluster/history/hold.ts'
import { HistoryBroken } from '../cluster/history/metadata-copy.ts'
import { servedOnHold } from '../handlers/dispatch/served-on-hold.ts'
import { type Assembly, assemble } from './assembly.ts'
import type { Held } from './check-history.ts'
import { externalStoreOf, storeName } from './directory-owners.ts'
import { advertisedListeners } from './join-cluster.ts'
import type { BrokerStorage } from './open-storage.ts'

const POLL_MS = 250

type HoldOptions = Pick<Assembly, 'ports' | 'lifetime'> & { readonly held: Held }

/** Creates the components of a broker on hold, and starts to report. */
export async function assembleOnHold(
  storage: BrokerStorage,
  { held, ports, lifetime }: HoldOptions,
): Promise<Assembly> {
  const store = storeName(externalStoreOf(storage.config))
  const check = held.isStoreEmpty
    ? `for a typo: ${store} has no metadata`
    : `for an outdated URL: the cluster may have moved away from ${store}`
  ports.logger.error(
    `The cluster is on hold, because ${held.hold.reason}. Brokers serve no records and delete nothing. First check metadata.store ${check}. If the URL is right, start all brokers, and run "ottla cluster recover"`,
    { event: 'cluster.on-hold', ...taskFields('metadata-hold') },
  )
  const parts = await assemble(
    { ...storage, store: lifetime.parts.use(leaderlessStore(held)) },
    { ports, lifetime, services: undefined, restrict: (served) => servedOnHold(served, held.own !== null) },
  )
  const stop = new AbortController()
  const reporting = report(storage, { held, ports, signal: stop.signal }).catch((error) => {
    if (!stop.signal.aborted)
      lifetime.fail(
        'This broker cannot report its copy of the metadata. Check the metadata store, and restart the broker',
        error,
      )
  })
  lifetime.parts.defer(() => {
    stop.abort()
    return reporting
  })
  return parts
}

/** Adds the addresses of this process to its image. Called when the listeners are bound, and before they serve. */
export async function advertiseOnHold(parts: Assembly): Promise<void> {
  const { storage, watcher, brokerId, incarnation, config, image } = parts
  const unregistered = { incarnation, epoch: null, directories: [], lostData: false }
  const present = { rack: config().rack, listeners: advertisedListeners(parts), fenced: false }
  // The copied incarnation is kept, because the other brokers on hold verify the console's principals with it.
  const value = encodeBroker({ ...(image().brokers.get(brokerId) ?? unregistered), ...present })
  const puts = [{ key: brokerKey(brokerId), value }]
  const outcome = await storage.store.commit({ ifRevision: [], puts, deletes: [] })
  assert(outcome.type === 'committed', 'The store of a broker on hold is in memory, and has no other writer')
  await watcher.reached(outcome.revision)
  const isAlone = image()
    .brokers.values()
    .every(({ id, listeners }) => id === brokerId || listeners.length === 0)
  assert(isAlone, 'A broker on hold must know no address of another broker')
}

/** Returns a store with the broker's copy, in which no broker has an address and no partition has a leader. */
function leaderlessStore({ own }: Held): MetadataStore {
  const content = memoryContent()
  const snapshot = own?.snapshot ?? { revision: 0, entries: [] }
  const { revision } = snapshot
  const put = (key: string, value: string) => content.entries.set(key, { value, revision, leaseEpoch: null })
  content.revision = revision
  for (const { key, value } of snapshot.entries) put(key, value)
  const { brokers, partitionsDocuments } = imageOf(snapshot)
  for (const broker of brokers.values())
    put(brokerKey(broker.id), encodeBroker({ ...broker, listeners: [], fenced: true }))
  for (const [topicId, documents] of partitionsDocuments) {
    for (const { first, partitions } of documents)
      put(partitionsKey(topicId, first), encodePartitions(partitions.map((one) => ({ ...one, leader: NO_LEADER }))))
  }
  return new MemoryStore({ content })
}

/** Keeps this broker's report in the store. Rejects with HistoryBroken when the hold has ended. */
async function report(
  { store, config }: BrokerStorage,
  { held, ports, signal }: Pick<HoldOptions, 'held' | 'ports'> & { readonly signal: AbortSignal },
): Promise<void> {
  const { hold, own, brokerId } = held
  let lease: Lease | null = null
  let isReported = false
  const round = async (): Promise<void> => {
    if ((await readHistory(store)).hold?.id !== hold.id) throw new HistoryBroken('The hold has ended')
    if (brokerId === null || (isReported && lease!.isLive())) return
    if (lease?.isLive() !== true) lease = await store.lease(config.int('broker.session.timeout.ms'))
    isReported = await writeReport(store, { brokerId, holdId: hold.id, snapshot: own?.snapshot ?? null, lease })
  }
  // The lease ends when the store is disposed.
  while (!signal.aborted) {
    await round().catch((error) => {
      if (!(error instanceof StoreUnavailable)) throw error
    })
    await pause(POLL_MS, { timers: ports.timers, signal })
  }
}
