import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryStore } from '@ottla/metadata/memory'
import { FakeChildren, READY } from '../testing/fake-children.ts'
import { Supervisor } from './supervisor.ts'

async function startTwo(disk = new MemoryDisk(), settings = {}) {
  const [time, children, stopping] = [new FakeTime(), new FakeChildren(), new AbortController()]
  const starting = Supervisor.start({
    brokers: 2,
    dataDirectory: '/data',
    settings,
    log: { level: 'info', format: 'json' },
    serviceNames: [],
    children,
    stopping: stopping.signal,
    ports: { disk, clock: time, timers: time, logger: new MemoryLogger(), openStore: async () => new MemoryStore() },
  })
  starting.catch(() => {})
  await time.settle()
  return { time, children, stopping, starting }
}

test('does not restart brokers that received the same shutdown signal as the supervisor', async () => {
  const { time, children, stopping, starting } = await startTwo()
  for (const child of children.all) child.emit({ type: 'ready', ready: READY })
  const cluster = await starting
  stopping.abort()
  for (const child of children.all) child.ends('exit code 0')
  await time.run(60_000)
  assert.equal(children.all.length, 2)
  await cluster[Symbol.asyncDispose]()
})

test('the supervisor exits when no broker can be restarted, but keeps running while any broker is serving', async () => {
  const { time, children, starting } = await startTwo()
  for (const child of children.all) child.emit({ type: 'ready', ready: READY })
  const cluster = await starting
  let isFailed = false
  cluster.failed.catch(() => {
    isFailed = true
  })
  const endFrom = async (first: number) => {
    for (let i = first; i < first + 6; i++) {
      children.all[i]!.ends('exit code 1')
      await time.run(10_000)
    }
  }
  // The second broker's process exits on every restart.
  await endFrom(1)
  assert.equal(isFailed, false)
  children.all[0]!.ends('exit code 1')
  await time.run(10_000)
  assert.equal(isFailed, false, 'the broker may still restart')
  await endFrom(7)
  assert.equal(isFailed, true)
  const disposed = cluster[Symbol.asyncDispose]()
  for (const child of children.all) child.ends('exit code 0')
  await disposed
})

test('sums the traffic of all brokers for the console, excluding an unresponsive broker', async () => {
  const { time, children, stopping, starting } = await startTwo()
  for (const child of children.all) child.emit({ type: 'ready', ready: READY })
  const cluster = await starting
  const [first, second] = children.all
  const counted = cluster.traffic()
  first!.emit({ type: 'traffic', traffic: { brokers: 1, inBytes: 1, outBytes: 20 } })
  second!.emit({ type: 'traffic', traffic: { brokers: 1, inBytes: 3, outBytes: 40 } })
  assert.deepEqual(await counted, { brokers: 2, inBytes: 4, outBytes: 60 })
  second!.emit({ type: 'count-all' })
  first!.emit({ type: 'traffic', traffic: { brokers: 1, inBytes: 5, outBytes: 6 } })
  await time.run(1_000)
  assert.deepEqual(second!.received.at(-1), {
    type: 'all-traffic',
    traffic: { brokers: 1, inBytes: 5, outBytes: 6 },
  })
  stopping.abort()
  for (const child of children.all) child.ends('exit code 0')
  await cluster[Symbol.asyncDispose]()
})

test('a shutdown during startup rejects with the abort reason instead of a broker error', async () => {
  const { time, children, stopping, starting } = await startTwo()
  children.all[0]!.emit({ type: 'ready', ready: READY })
  await time.settle()
  stopping.abort()
  await time.settle()
  assert.deepEqual(
    children.all.map(({ received }) => received.at(-1)!.type),
    ['stop', 'stop'],
  )
  for (const child of children.all) child.ends('SIGINT')
  await assert.rejects(starting, (error) => error === stopping.signal.reason)
})

test('starts brokers concurrently, but waits for the first broker when formatting a new cluster', async () => {
  const started = async (disk: MemoryDisk) => {
    const { children, stopping, starting } = await startTwo(disk)
    const counted = children.all.filter(({ received }) => received[0]?.type === 'start').length
    stopping.abort()
    for (const child of children.all) child.ends('exit code 0')
    await assert.rejects(starting)
    return counted
  }
  const disk = new MemoryDisk()
  assert.equal(await started(disk), 1)
  disk.makeDirectory('/data/broker-1')
  disk.replaceFile('/data/broker-1/meta.properties', Buffer.from('node.id=1'))
  assert.equal(await started(disk), 2)
})

test('with --brokers and an external store, a new broker starts only when the first has checked its id', async () => {
  const disk = new MemoryDisk()
  const checked = async (ids: object = { 'node.id': '5' }) => {
    const { children, stopping, starting } = await startTwo(disk, { 'metadata.store': 'etcd://e:2379/o', ...ids })
    const started = children.all.map(({ received: [first] }) => first?.type === 'start' && first.options.newNodeIds)
    stopping.abort()
    for (const child of children.all) child.ends('exit code 0')
    await assert.rejects(starting)
    return started
  }
  const format = (id: number) => {
    disk.makeDirectory(`/data/broker-${id}`)
    disk.replaceFile(`/data/broker-${id}/meta.properties`, Buffer.from('version=1'))
  }
  assert.deepEqual(await checked(), [[5, 6], false])
  assert.deepEqual(await checked({}), [[], false])
  format(1)
  assert.deepEqual(await checked(), [[6], false])
  format(2)
  assert.deepEqual(await checked(), [[], []])
})

test('during a hold, new brokers start without a ready first broker, so that they can report, and check their own ids', async () => {
  const settings = { 'metadata.store': 'etcd://e:2379/o', 'node.id': '5' }
  const { time, children, stopping, starting } = await startTwo(new MemoryDisk(), settings)
  children.all[0]!.emit({ type: 'on-hold' })
  await time.settle()
  const started = children.all.map(({ received: [first] }) => first?.type === 'start' && first.options.newNodeIds)
  assert.deepEqual(started, [[5, 6], [6]])
  stopping.abort()
  for (const child of children.all) child.ends('exit code 0')
  await assert.rejects(starting)
})

/** Starts a host with the brokers 1, 1001 and 2001. The second is retiring, and the third is new. */
async function startHost() {
  const [time, children, stopping] = [new FakeTime(), new FakeChildren(), new AbortController()]
  const ofHost = [1, 1001, 2001].map((id) => ({ id, options: {}, isNew: id === 2001, isRetiring: id === 1001 }))
  const starting = Supervisor.start({
    brokers: 3,
    ofHost,
    log: { level: 'info', format: 'json' },
    serviceNames: [],
    children,
    stopping: stopping.signal,
    ports: { disk: new MemoryDisk(), clock: time, timers: time, logger: new MemoryLogger() },
  })
  await time.settle()
  const before = children.all.map(({ received }) => [...received])
  for (const child of children.all) child.emit({ type: 'ready', ready: READY })
  const host = await starting
  return {
    time,
    children,
    before,
    /** The answer for the host, if only these brokers respond. */
    async probe(...responding: number[]): Promise<string> {
      const [first] = children.all
      first!.received.length = 0
      first!.emit({ type: 'host-page-wanted', path: '/ready' })
      for (const index of responding)
        children.all[index]!.emit({ type: 'page', part: { path: '/ready', text: 'ready\n', status: 200 } })
      await time.run(5_000)
      const parts = first!.received.flatMap((message) => (message.type === 'host-page' ? [message.part] : []))
      return `${parts.at(-1)!.status} ${parts.map(({ text }) => text).join('')}`
    },
    async [Symbol.asyncDispose]() {
      const disposed = host[Symbol.asyncDispose]()
      for (const child of children.all) child.ends('exit code 0')
      await disposed
    },
  }
}

test('a new broker of a host starts only when the first broker has checked its id', async () => {
  await using host = await startHost()
  const started = host.before.map(([first]) => first?.type === 'start' && (first.options.newNodeIds ?? []))
  assert.deepEqual(started, [[2001], [], false])
  assert.equal(host.children.all[2]!.received[0]!.type, 'start')
})

test('a host is not ready while a broker hangs, and is ready without a broker that has retired', async () => {
  await using host = await startHost()
  assert.equal(await host.probe(0, 1, 2), '200 ready\n')
  assert.equal(await host.probe(0, 2), '503 broker 1001: not responding\n')
  host.children.all[1]!.emit({ type: 'retired' })
  host.children.all[1]!.ends('exit code 0')
  await host.time.run(60_000)
  assert.equal(await host.probe(0, 2), '200 ready\n')
  assert.equal(host.children.all.length, 3)
})

test('keeps the dynamic listener settings of the first broker for the console', async () => {
  const { children, stopping, starting } = await startTwo()
  for (const child of children.all) child.emit({ type: 'ready', ready: READY })
  const cluster = await starting
  const name = 'listener.name.ssl.ssl.keystore.location'
  for (const [i, child] of children.all.entries())
    child.emit({ type: 'listener-settings', settings: [[name, `/${i}`]] })
  assert.deepEqual([...cluster.listenerSettings()], [[name, '/0']])
  stopping.abort()
  for (const child of children.all) child.ends('exit code 0')
  await cluster[Symbol.asyncDispose]()
})
