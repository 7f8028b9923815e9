/** Opens metadata stores on real etcd servers for these tests. */
import assert from 'node:assert/strict'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { nodeBackgroundThreads } from '@ottla/base/threads'
import { systemClock, systemTimers } from '@ottla/base/time'
import type { ChangeSet, MetadataStore } from '@ottla/metadata'
import { type EtcdStore, type EtcdStoreOptions, openEtcdStore } from '@ottla/metadata/etcd'
import { type ChannelOptions, EtcdChannel } from '@ottla/metadata/testing/internals.ts'

export type StoreOptions = Partial<EtcdStoreOptions> & Pick<EtcdStoreOptions, 'addresses'>

export function storeOptions(options: StoreOptions): EtcdStoreOptions {
  return {
    tls: null,
    account: null,
    prefix: '/test',
    compacts: false,
    logger: new MemoryLogger(),
    clock: systemClock,
    timers: systemTimers,
    backgroundThreads: nodeBackgroundThreads,
    ...options,
  }
}

export function openStore(options: StoreOptions): Promise<EtcdStore> {
  return openEtcdStore(storeOptions(options))
}

/** Opens a connection to etcd that no store uses. */
export function openChannel(
  addresses: readonly string[],
  account: ChannelOptions['account'] = null,
): Promise<EtcdChannel> {
  return EtcdChannel.open({ addresses, tls: null, account, clock: systemClock, timers: systemTimers })
}

export const put = (key: string, value: string): ChangeSet => ({ ifRevision: [], puts: [{ key, value }], deletes: [] })

export async function committed(store: MetadataStore, key: string, value: string): Promise<number> {
  const outcome = await store.commit(put(key, value))
  assert.equal(outcome.type, 'committed')
  return outcome.type === 'committed' ? outcome.revision : 0
}

/**
 * Retries until a commit is known to have succeeded. While the store is unavailable, this may take several attempts.
 */
export async function committedInTheEnd(store: MetadataStore, key: string, value: string): Promise<void> {
  for (;;) if ((await store.commit(put(key, value))).type === 'committed') return
}

/** Collects the values that a watch returns for one key, until the expected final value arrives. */
export async function valuesUntil(store: MetadataStore, after: number, last: string): Promise<(string | null)[]> {
  const values: (string | null)[] = []
  for await (const event of store.watch(after, { signal: new AbortController().signal })) {
    assert.equal(event.type, 'revision')
    if (event.type === 'revision') values.push(...event.changes.map(({ value }) => value))
    if (values.at(-1) === last) break
  }
  return values
}
