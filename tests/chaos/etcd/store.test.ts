/** Runs the metadata store contract tests against a real etcd. */
import { after, before, test } from 'node:test'
import { systemTimers } from '@ottla/base/time'
import type { Lease, MetadataStore } from '@ottla/metadata'
import type { EtcdStore } from '@ottla/metadata/etcd'
import { COMPACT, type EtcdChannel, LEASE_REVOKE, RANGE } from '@ottla/metadata/testing/internals.ts'
import { type StoreFixture, storeContract } from '@ottla/metadata/testing/store-contract.ts'
import { needs } from '../../support/debian.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { openChannel, openStore } from '../../support/etcd-store.ts'
import { HANG_MS, waitUntil } from '../../support/wait-until.ts'
import { TcpProxy } from './tcp-proxy.ts'

const TIMEOUT = { timeoutMs: HANG_MS }

/** Metadata stores that share one etcd. Each has its own key prefix and connection. */
class StoresOfOneEtcd implements StoreFixture, AsyncDisposable {
  readonly #etcd: EtcdMember
  readonly #channel: EtcdChannel
  readonly #opened = new Map<MetadataStore, { prefix: string; proxy: TcpProxy }>()
  readonly #crashed: EtcdStore[] = []
  readonly #losing: Promise<void>[] = []

  private constructor(etcd: EtcdMember, channel: EtcdChannel) {
    this.#etcd = etcd
    this.#channel = channel
  }

  static async start(): Promise<StoresOfOneEtcd> {
    const etcd = await EtcdMember.start()
    return new StoresOfOneEtcd(etcd, await openChannel([etcd.address]))
  }

  async open({ historyRevisionsMax }: { historyRevisionsMax?: number } = {}): Promise<MetadataStore> {
    // All prefixes share etcd's revision, so the expiry of an earlier test's lease would count as a commit of this one.
    for (const { prefix } of this.#opened.values()) await this.#untilNoLeases(prefix)
    const store = await this.#openAt(`/contract-${this.#opened.size}`)
    return historyRevisionsMax === undefined ? store : this.#forgetful(store, historyRevisionsMax)
  }

  async reopenAfterCrash(store: MetadataStore): Promise<MetadataStore> {
    const { prefix, proxy } = this.#opened.get(store)!
    proxy.disconnect()
    this.#crashed.push(store as EtcdStore)
    const reopened = await this.#openAt(prefix)
    await this.#untilNoLeases(prefix)
    return reopened
  }

  async loseNextResponse(store: MetadataStore): Promise<void> {
    const { proxy } = this.#opened.get(store)!
    const before = await this.#revisionNow()
    proxy.mute()
    this.#losing.push(this.#loseOnce(proxy, before))
  }

  async endLease(store: MetadataStore, lease: Lease): Promise<void> {
    const entry = (await store.read('~leases/')).entries.find(({ revision }) => revision === lease.epoch)
    await this.#channel.call(LEASE_REVOKE, { id: BigInt(`0x${entry!.key.split('/')[1]}`) }, TIMEOUT)
  }

  settle(): Promise<void> {
    return systemTimers.sleep(20)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#losing)
    this.#channel[Symbol.dispose]()
    await this.#etcd[Symbol.asyncDispose]()
    for (const store of this.#crashed) await store[Symbol.asyncDispose]()
    for (const { proxy } of this.#opened.values()) await proxy[Symbol.asyncDispose]()
  }

  async #openAt(prefix: string): Promise<EtcdStore> {
    const proxy = await TcpProxy.to(this.#etcd.port)
    const store = await openStore({ addresses: [proxy.address], prefix, compacts: true })
    this.#opened.set(store, { prefix, proxy })
    return store
  }

  async #untilNoLeases(prefix: string): Promise<void> {
    const range = { key: `${prefix}/~leases/`, rangeEnd: Buffer.from(`${prefix}/~leases0`) }
    await waitUntil('the leases of dead clients to expire', async () => {
      const { kvs } = await this.#channel.call(RANGE, range, TIMEOUT)
      return kvs.length === 0 ? { found: kvs } : { missing: `${kvs.length} are there` }
    })
  }

  /** Drops the connection after etcd has committed and before its response arrives. */
  async #loseOnce(proxy: TcpProxy, before: number): Promise<void> {
    await waitUntil('the commit to be applied', async () => {
      const now = await this.#revisionNow()
      return now > before ? { found: now } : { missing: `etcd is at ${now}` }
    })
    proxy.disconnect()
    proxy.heal()
  }

  async #revisionNow(): Promise<number> {
    const { header } = await this.#channel.call(RANGE, { key: 'any', countOnly: true }, TIMEOUT)
    return header!.revision
  }

  /** Wraps the store so that it compacts its history, as the embedded stores do. */
  #forgetful(store: EtcdStore, historyRevisionsMax: number): MetadataStore {
    return {
      isShared: true,
      read: (prefix) => store.read(prefix),
      watch: (at, options) => store.watch(at, options),
      lease: (ttlMs) => store.lease(ttlMs),
      compact: (before) => store.compact(before),
      [Symbol.asyncDispose]: () => store[Symbol.asyncDispose](),
      commit: async (request) => {
        const outcome = await store.commit(request)
        const revision = outcome.type === 'committed' ? outcome.revision - historyRevisionsMax : 0
        if (revision > 0) await this.#channel.call(COMPACT, { revision }, TIMEOUT).catch(() => {})
        return outcome
      },
    }
  }
}

const { skip } = await needs('etcd-server')
if (skip !== undefined) test('the etcd store', { skip }, () => {})
else runContract()

function runContract(): void {
  let stores: StoresOfOneEtcd
  before(async () => {
    stores = await StoresOfOneEtcd.start()
  })
  after(() => stores[Symbol.asyncDispose]())
  storeContract('the etcd store', {
    open: (options) => stores.open(options),
    reopenAfterCrash: (store) => stores.reopenAfterCrash(store),
    loseNextResponse: (store) => stores.loseNextResponse(store),
    endLease: (store, lease) => stores.endLease(store, lease),
    leaseTtlMs: 12_000,
    settle: () => stores.settle(),
  })
}
