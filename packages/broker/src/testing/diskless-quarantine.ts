/** For tests: ends the quarantine of diskless objects, because simulating three days of a running broker would take too long. */
import type { ObjectStore } from '@ottla/base/objects'
import { DeletedObjects } from '@ottla/storage/diskless'
import { QUARANTINE_MS } from '../partition/diskless/object-sweep.ts'

/** Rewrites all ledgers as if their quarantines had lasted for the full period. */
export async function passQuarantine(store: ObjectStore): Promise<void> {
  for (const { key } of await store.list('diskless-deleted/')) {
    const [, clusterId, name] = key.split('/')
    const ledgers = new DeletedObjects({ store, clusterId: () => clusterId! })
    await ledgers.update(Number.parseInt(name!, 10), ({ deleted, quarantined }) => ({
      deleted,
      quarantined: new Map([...quarantined].map(([id, one]) => [id, { ...one, elapsedSeconds: QUARANTINE_MS / 1000 }])),
    }))
  }
}
