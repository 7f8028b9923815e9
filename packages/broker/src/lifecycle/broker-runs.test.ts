/** Tests a broker whose external store or other dependencies go missing after it has served. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  CLUSTER_KEY,
  encodeCluster,
  encodeSession,
  type MetadataStore,
  StoreBroken,
  StoreRolledBack,
  StoreUnavailable,
} from '@ottla/metadata'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { Broker } from '../broker.ts'
import { loadedApis } from '../testing/loaded-apis.ts'

type Open = () => Promise<MetadataStore>

async function start(open: Open | null = null, http?: { host: string; port: number }) {
  await loadedApis()
  const [time, logger, store] = [new FakeTime(), new MemoryLogger(), new MemoryStore()]
  const network = new MemoryNetwork({ timers: time }).join('localhost')
  const state = { open, purposes: [] as unknown[], adoptions: 0, broken: deferred<never>(), hasFailed: false }
  const view = (): MetadataStore => {
    const own = new StoreView(store)
    const broken = deferred<never>()
    const watch = own.watch.bind(own)
    state.broken = broken
    return Object.assign(own, {
      isExternal: true,
      adopt: () => void state.adoptions++,
      async *watch(...args: Parameters<typeof watch>) {
        const events = watch(...args)[Symbol.asyncIterator]()
        for (;;) {
          const next = await Promise.race([events.next(), broken.promise])
          if (next.done === true) return
          yield next.value
        }
      },
    })
  }
  const broker = await time.until(
    Broker.start({
      storage: 'memory',
      ...(http && { http }),
      settings: { listeners: 'PLAINTEXT://localhost:9092', 'metadata.store': 'etcd://etcd/ottla', 'node.id': '1' },
      ports: {
        clock: time,
        timers: time,
        random: seededRandom(1),
        disk: new MemoryDisk(),
        logger,
        network,
        openStore: async (_directory, _config, run) => {
          state.purposes.push(run?.purpose)
          return (await state.open?.()) ?? view()
        },
      },
    }),
  )
  broker.failed.catch(() => {
    state.hasFailed = true
  })
  const logged = (event: string) =>
    logger.lines.filter(({ fields }) => fields['event'] === event).map(({ fields }) => fields['reason'])
  const serves = async (): Promise<boolean> => {
    const sessions = await store.read('alive/')
    return sessions.entries.length === 1 && !state.hasFailed
  }
  const { httpPort } = broker
  return { time, store, state, logged, serves, httpPort, [Symbol.asyncDispose]: () => time.until(broker.close()) }
}

const rejecting = (error: Error) => () => Promise.reject(error)
const external = (store: MemoryStore) => async () => Object.assign(new StoreView(store), { isExternal: true })

async function otherCluster(): Promise<Open> {
  const store = new MemoryStore()
  await store.commit({ ifRevision: [], puts: [{ key: CLUSTER_KEY, value: encodeCluster('other') }], deletes: [] })
  return external(store)
}

for (const [name, fault, reason] of [
  ['an unavailable store', async () => rejecting(new StoreUnavailable('refused')), /refused/],
  ['a dropped schema or a rejected password', async () => rejecting(new StoreBroken('no schema')), /no schema/],
  ['a missing password file', async () => async () => void new MemoryDisk().readFile('/password') as never, /password/],
  ['a name that leads to another cluster', otherCluster, /belongs to cluster/],
] as const) {
  test(`a broker that has served waits out ${name}, logs it once, and resumes`, async () => {
    await using broker = await start()
    const { time, state, logged, serves } = broker
    await time.run(1_000)
    state.open = await fault()
    state.broken.reject(new StoreRolledBack('lost'))
    await time.run(30_000)
    assert.deepEqual([state.hasFailed, await serves(), state.adoptions], [false, false, 1])
    assert.equal(logged('broker.restart-failed').length, 1)
    assert.match(`${logged('broker.restart-failed')}`, reason)
    assert.ok(state.purposes.length <= 33, 'it backs off')
    state.open = null
    await time.run(5_000)
    assert.deepEqual([await serves(), state.adoptions], [true, 2])
    assert.deepEqual([...new Set(state.purposes)], ['start', 'restart'])
  })
}

test('a store that breaks under a running broker is opened again', async () => {
  await using broker = await start()
  await broker.time.run(1_000)
  broker.state.broken.reject(new StoreBroken('unusable'))
  await broker.time.run(5_000)
  assert.deepEqual([await broker.serves(), broker.logged('broker.restarting')], [true, ['unusable']])
})

test('a restart outlasts a session of the previous run that expires late', async () => {
  await using broker = await start()
  const { time, store, state } = broker
  await time.run(1_000)
  const session = { key: 'alive/1', value: encodeSession({ incarnation: 'previous', stopping: false }) }
  state.open = async () => {
    state.open = null
    await store.commit({ ifRevision: [], puts: [session], deletes: [] })
    return await external(store)()
  }
  state.broken.reject(new StoreRolledBack('lost'))
  await time.run(30_000)
  assert.match(`${broker.logged('broker.restart-failed')}`, /another process is using this id/)
  await store.commit({ ifRevision: [], puts: [], deletes: [session.key] })
  await time.run(5_000)
  assert.equal(await broker.serves(), true)
})

test('a broker on hold does not adopt the store, and resumes when its own store is back', async () => {
  await using broker = await start()
  const { time, state } = broker
  const adopt = () => assert.fail('A store that lacks the history must fence nothing')
  const empty = Object.assign(new StoreView(new MemoryStore()), { isExternal: true, adopt })
  await time.run(1_000)
  state.open = async () => empty
  state.broken.reject(new StoreRolledBack('lost'))
  await time.run(5_000)
  assert.equal(broker.logged('cluster.on-hold').length, 1)
  state.open = null
  empty.read = rejecting(new StoreRolledBack('moved'))
  await time.run(5_000)
  assert.equal(await broker.serves(), true)
})

test('a first start fails for a missing dependency, and a restart fails for a bug', async () => {
  await assert.rejects(start(rejecting(new StoreBroken('no schema'))), /no schema/)
  await using broker = await start()
  await broker.time.run(1_000)
  broker.state.open = rejecting(new TypeError('a bug'))
  broker.state.broken.reject(new StoreRolledBack('lost'))
  await broker.time.run(5_000)
  assert.equal(broker.state.hasFailed, true)
})

test('a restart that waits passes the liveness probe, and frees the port for the next run and at a stop', async () => {
  const broker = await start(null, { host: '127.0.0.1', port: 0 })
  const { time, state } = broker
  const bodyOf = (path: string) =>
    fetch(`http://127.0.0.1:${broker.httpPort}${path}`).then(
      (response) => response.text(),
      () => '',
    )
  const answers = async (ready: RegExp): Promise<void> => {
    while (!ready.test(await bodyOf('/ready'))) await time.run(100)
    assert.equal(await bodyOf('/live'), 'live\n')
  }
  const lose = async (): Promise<void> => {
    state.open = rejecting(new StoreBroken('no schema'))
    state.broken.reject(new StoreRolledBack('lost'))
    await answers(/cannot restart yet/)
  }
  await lose()
  state.open = null
  await answers(/^ready/)
  await lose()
  await broker[Symbol.asyncDispose]()
  assert.equal(await bodyOf('/live'), '')
})
