/**
 * A broker on hold. It opens no log and does not register. It reports its copy of the metadata to the store, and restarts when the hold
 * ends. Meanwhile it authenticates clients against its copy, and tells them that no partition has a leader, so that they keep retrying and
 * operators can see the reason.
 */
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
import type { BrokerStorage } from './open-storage.ts'

const POLL_MS = 250

type HoldOptions = Pick<Assembly, 'ports' | 'lifetime'> & { readonly held: Held }

/** Creates the components of a broker on hold, and starts to report. */
export async function assembleOnHold(
  storage: BrokerStorage,
  { held, ports, lifetime }: HoldOptions,
): Promise<Assembly> {
  ports.logger.error(
    `The cluster is on hold, because ${held.hold.reason}. Brokers serve no records and delete nothing. Start all brokers, and run "ottla cluster recover"`,
    { event: 'cluster.on-hold', ...taskFields('metadata-hold') },
  )
  const parts = await assemble(
    { ...storage, store: lifetime.parts.use(leaderlessStore(held)) },
    { ports, lifetime, schemaIds: undefined, restrict: (served) => servedOnHold(served, held.own !== null) },
  )
  const stop = new AbortController()
  const reporting = report(storage, { held, ports, signal: stop.signal }).catch((error) => {
    if (!stop.signal.aborted)
      lifetime.fail('This broker cannot report its copy of the metadata. Check etcd, and restart the broker', error)
  })
  lifetime.parts.defer(() => {
    stop.abort()
    return reporting
  })
  return parts
}

/** Returns a store with the broker's copy, in which this broker is alive and no partition has a leader. */
function leaderlessStore({ own, brokerId }: Held): MetadataStore {
  const content = memoryContent()
  const snapshot = own?.snapshot ?? { revision: 0, entries: [] }
  const { revision } = snapshot
  const put = (key: string, value: string) => content.entries.set(key, { value, revision, leaseEpoch: null })
  content.revision = revision
  for (const { key, value } of snapshot.entries) put(key, value)
  const { brokers, partitionsDocuments } = imageOf(snapshot)
  const self = brokers.get(brokerId ?? -1)
  if (self !== undefined) put(brokerKey(self.id), encodeBroker({ ...self, fenced: false }))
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
