/**
 * Manual test of the balancer: under load with acks=all, three brokers grow to six, one fails permanently, and two are
 * drained. Prints how long each step takes, the bytes that were copied beside the least possible, and the producer's
 * latency. Fails if a send fails or a record is missing.
 *
 * npm run interop -- balancer [--megabytes 120]
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { describeBalancer, keyOf, planBalance, readCluster } from '@ottla/balance'
import { systemClock, systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { SpreadLoad } from './spread-load.ts'

const { values } = parseArgs({ options: { megabytes: { type: 'string', default: '120' } } })
const PARTITIONS = 24
const MEGABYTE = 1_000_000
const FILL_RECORD_BYTES = 100_000
const STEP_MS_MAX = 180_000
const POLL_MS = 500
const { signal } = new AbortController()

process.setMaxListeners(0)
const settings = ['balancer.enable=true', 'balancer.broker.failure.ms=10000', 'min.insync.replicas=2']
await using cluster = await BrokerCluster.start({ brokers: 3, settings })
await using client = await openClient({ bootstrap: cluster.bootstrap })
const assignments = Array.from({ length: PARTITIONS }, (_, i) => [0, 1, 2].map((step) => ((i + step) % 3) + 1))
await createTopics(
  client,
  ['filled', 'live'].map((name) => ({ name, assignments })),
)
await using producer = new Producer(client, { acks: 'all' })
const filling = assignments.map((_, partition) => ({ partition, value: Buffer.alloc(FILL_RECORD_BYTES) }))
for (let bytes = 0; bytes < Number(values.megabytes) * MEGABYTE; bytes += PARTITIONS * FILL_RECORD_BYTES)
  await producer.sendBatch('filled', filling)
await using load = new SpreadLoad(client, { topic: 'live', partitions: PARTITIONS, recordBytes: 200, pauseMs: 500 })

/** Waits until these brokers hold all replicas, and each has its share of the bytes. */
async function step(name: string, brokers: readonly number[], act: () => Promise<unknown>): Promise<void> {
  const { state: before } = await readCluster(client, { signal })
  const held = planBalance(before).before
  const share = held.reduce((sum, { bytes }) => sum + bytes, 0) / brokers.length
  const bytesOf = (id: number): number => held.find(({ broker }) => broker === id)?.bytes ?? 0
  const leastBytes = brokers.reduce((sum, id) => sum + Math.max(0, share - bytesOf(id)), 0)
  const replicas = new Map(before.partitions.map((one) => [keyOf(one), one.replicas]))
  const startMs = systemClock.monotonicMs()
  const sends = load.latenciesMs.length
  const acting = act()
  acting.catch(() => {})
  let copiedBytes = 0
  for (let isEven = false; !isEven; await systemTimers.sleep(POLL_MS)) {
    const snapshot = await readCluster(client, { signal }).catch(() => null)
    const status = await describeBalancer(client).catch(() => null)
    assert.ok(systemClock.monotonicMs() - startMs < STEP_MS_MAX, `${name}: ${status?.message}`)
    if (snapshot === null) continue
    for (const one of snapshot.state.partitions) {
      copiedBytes += one.bytes * one.replicas.filter((id) => !replicas.get(keyOf(one))!.includes(id)).length
      replicas.set(keyOf(one), one.replicas)
    }
    const loads = planBalance(snapshot.state).before.filter((one) => one.replicas > 0)
    const hasShares = loads.every(({ bytes }) => Math.abs(bytes - share) < 0.1 * share)
    isEven = hasShares && snapshot.running.length === 0 && `${loads.map(({ broker }) => broker)}` === `${brokers}`
  }
  await acting
  await load.more(1)
  const latencies = load.latenciesMs.slice(sends).sort((a, b) => a - b)
  const p99 = latencies[Math.floor(0.99 * latencies.length)] ?? 0
  const seconds = (systemClock.monotonicMs() - startMs) / 1000
  const megabytes = [copiedBytes, leastBytes].map((bytes) => Math.round(bytes / MEGABYTE))
  process.stdout.write(
    `${name}: ${seconds.toFixed(0)} s, ${megabytes[0]} MB copied (at least ${megabytes[1]}), p99 ${p99.toFixed(0)} ms\n`,
  )
}

await step('three brokers', [1, 2, 3], () => systemTimers.sleep(10_000))
await step('growth to six', [1, 2, 3, 4, 5, 6], () => Promise.all([4, 5, 6].map((id) => cluster.add(id))))
const lost = (await cluster.image()).controllerId!
const left = cluster.ids.filter((id) => id !== lost).toSorted()
await step('loss of the controller', left, () => cluster.broker(lost).kill())
const drain = ['cluster', 'drain', ...left.slice(3).map(String), '--execute', '--throttle', '50MiB']
const { bootstrap } = cluster.broker(left[0]!)
const draining = () => succeed(OTTLA, [...drain, '--bootstrap', bootstrap], { timeoutMs: STEP_MS_MAX })
await step('drain of two', left.slice(0, 3), draining)
await load.stop()
assert.deepEqual(load.read, load.acknowledged)
process.stdout.write(`${load.acknowledged.flat().length} records acknowledged and read in order, no error\n`)
