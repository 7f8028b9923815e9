import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { loadConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { type Cluster, clusterImage } from '../../testing/plan-image.ts'
import { PeerWatch } from './peer-watch.ts'

const { config } = loadConfig({ overrides: {} })

/** Broker 2 watches the brokers 1 and 3, and has a doubt about broker 1, which is the controller. */
async function watching(cut: readonly number[], fields: Partial<MetadataImage> = {}) {
  const time = new FakeTime({ isAlone: true })
  const hosts = new MemoryNetwork({ timers: time })
  for (const id of [1, 2, 3]) await FakeBroker.start(hosts.join(`host-${id}`), 9092)
  for (const id of cut) hosts.cut('host-2', `host-${id}`)
  const state = { image: { ...clusterImage([]), controllerId: 1, ...fields } }
  const own = hosts.join('host-2')
  const probes: string[] = []
  const watch = new PeerWatch({
    brokerId: 2,
    image: () => state.image,
    config: () => config,
    clock: time,
    timers: time,
    network: {
      connect: (options) => {
        probes.push(`${options.host} at ${time.monotonicMs()}`)
        return own.connect(options)
      },
      listen: () => assert.fail(),
    },
  })
  watch.doubt(1)
  const after = async (ms: number): Promise<number[]> => {
    await time.run(ms)
    return watch.unreachable
  }
  return { time, hosts, state, watch, probes, after }
}

test('a broker is unreachable after a session timeout without a response, until it responds', async () => {
  const { time, hosts, watch, after } = await watching([1])
  assert.deepEqual(await after(5_000), [])
  watch.doubt(1)
  assert.deepEqual([await after(3_999), await after(1), await after(60_000)], [[], [1], [1]])
  hosts.heal('host-2', 'host-1')
  assert.deepEqual([await after(1), await after(1_000), hosts.openEnds, time.pendingTimers], [[], [], 0, 0])
})

test('one probe ends the doubt about a healthy broker, and a prompt response needs none', async () => {
  const { watch, probes, after } = await watching([])
  await after(30_000)
  watch.doubt(3)
  watch.responded(3)
  assert.deepEqual([await after(30_000), probes], [[], ['host-1 at 1000']])
})

test('a link that is slow, or works for a moment in each session timeout, is not cut', async () => {
  const { hosts, watch, after } = await watching([])
  hosts.slow('host-2', 'host-1', 3_500)
  hosts.slow('host-1', 'host-2', 3_500)
  for (let second = 0; second < 60; second++) {
    if (second >= 30 && second % 8 === 0) hosts.heal('host-2', 'host-1')
    await after(1)
    if (second >= 32) hosts.cut('host-2', 'host-1')
    watch.doubt(1)
    assert.deepEqual(await after(999), [])
  }
})

test('a link is not cut while its established connections work, although no new one can be opened', async () => {
  const { watch, after } = await watching([1])
  for (let round = 0; round < 5; round++) {
    assert.deepEqual(await after(8_000), [])
    watch.responded(1)
    watch.doubt(1)
  }
})

test('a broker that reaches no other reports them all at once, although it had a doubt about one', async () => {
  const { after, probes } = await watching([1, 3])
  assert.deepEqual([await after(8_999), await after(1)], [[], [1, 3]])
  assert.deepEqual(probes.slice(0, 4), ['host-1 at 1000', 'host-1 at 2000', 'host-1 at 3000', 'host-3 at 3000'])
})

test('a new doubt is not reported at once with an old one', async () => {
  const { hosts, watch, after } = await watching([3])
  watch.doubt(3)
  assert.deepEqual(await after(20_000), [3])
  hosts.cut('host-2', 'host-1')
  watch.doubt(1)
  assert.deepEqual([await after(5_999), await after(1)], [[3], [1, 3]])
})

const restarted = new Map([[1, { incarnation: 'next', stopping: false, revision: 30 }]])

for (const [what, cluster, fields] of [
  ['has lost its session', { sessions: [2, 3] }],
  ['stops', { stopping: [1] }],
  ['has restarted', {}, { sessions: restarted }],
] as [string, Cluster, Partial<MetadataImage>?][]) {
  test(`a broker that ${what} is no longer unreachable`, async () => {
    const { time, state, after } = await watching([1])
    assert.deepEqual(await after(9_000), [1])
    state.image = { ...clusterImage([], cluster), ...fields }
    assert.deepEqual([await after(1_000), time.pendingTimers], [[], 0])
  })
}

test('a controller without a usable listener is unreachable', async () => {
  const { after } = await watching([], { controllerListener: 'NEW' })
  assert.deepEqual(await after(9_000), [1])
})

test('a shutdown aborts the probes, and no doubt begins after it', async () => {
  const { time, watch, after } = await watching([1])
  await after(3_500)
  await time.until(watch[Symbol.asyncDispose](), { withinMs: 1 })
  watch.doubt(3)
  assert.equal(time.pendingTimers, 0)
})
