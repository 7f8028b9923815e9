/**
 * Tries the balancer on 7 large partitions and 120 that are nearly empty. Under load with acks=all, three
 * brokers grow to four, and then to six while the controller is killed. The balancer must then stay idle. Finally, one
 * broker fails permanently, and two are drained. Prints how long each step takes, the bytes that were copied beside the
 * least possible, and the producer's latency. Fails if the brokers end uneven, a send fails, or a record is missing or
 * duplicated.
 *
 * npm run interop -- balancer [--megabytes 120] [--idle-minutes 10]
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import {
  type BrokerLoad,
  type ClusterState,
  describeBalancer,
  keyOf,
  planBalance,
  readAssignments,
  readCluster,
} from '@ottla/balance'
import { systemClock, systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics, incrementalAlterConfigs, listPartitionReassignments } from '@ottla/client/admin'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { ON_EMPTY_DISK } from '../../support/empty-disk.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { SpreadLoad } from './spread-load.ts'

const { values } = parseArgs({
  options: { megabytes: { type: 'string', default: '120' }, 'idle-minutes': { type: 'string', default: '10' } },
})
const PARTITIONS = { large: 7, small: 120 }
const MEGABYTE = 1_000_000
const FILL_RECORD_BYTES = 100_000
const STEP_MS_MAX = 600_000
const POLL_MS = 2_000
const { signal } = new AbortController()

process.setMaxListeners(0)
const settings = ['balancer.enable=true', 'min.insync.replicas=2']
await using cluster = await BrokerCluster.start({ brokers: 3, settings, wrapper: () => ON_EMPTY_DISK })
await using client = await openClient({ bootstrap: cluster.bootstrap })
await createTopics(
  client,
  Object.entries(PARTITIONS).map(([name, length]) => ({
    name,
    assignments: Array.from({ length }, (_, i) => [0, 1, 2].map((step) => ((i + step) % 3) + 1)),
  })),
)
await using small = new SpreadLoad(client, {
  topic: 'small',
  partitions: PARTITIONS.small,
  recordBytes: 20,
  pauseMs: 20_000,
})
const recordsPerPartition = Math.ceil((Number(values.megabytes) * MEGABYTE) / PARTITIONS.large / FILL_RECORD_BYTES)
await using large = new SpreadLoad(client, {
  topic: 'large',
  partitions: PARTITIONS.large,
  recordBytes: 1000,
  pauseMs: 500,
  first: { records: recordsPerPartition, recordBytes: FILL_RECORD_BYTES },
})
await waitUntil('the large partitions to fill', async () =>
  large.acknowledged.every(({ length }) => length >= recordsPerPartition),
)

/** Returns null while the cluster cannot be read. */
async function observe() {
  const snapshot = await readCluster(client, { signal }).catch(() => null)
  const status = await describeBalancer(client).catch(() => null)
  if (snapshot === null || status === null) return null
  return { ...snapshot, status, loads: planBalance(snapshot.state).before.filter(({ replicas }) => replicas > 0) }
}

/** Counts must be within a fifth of the mean. Bytes can be no more even than whole large partitions allow. */
function isEven({ state, loads }: NonNullable<Awaited<ReturnType<typeof observe>>>): boolean {
  const hasEven = (measure: 'replicas' | 'leaders'): boolean => {
    const mean = loads.reduce((sum, one) => sum + one[measure], 0) / loads.length
    return loads.every((one) => Math.abs(one[measure] - mean) <= mean / 5)
  }
  const held = loads.map(
    ({ broker }) =>
      state.partitions.filter(({ topic, replicas }) => topic === 'large' && replicas.includes(broker)).length,
  )
  return hasEven('replicas') && hasEven('leaders') && Math.max(...held) - Math.min(...held) <= 1
}

function loadsText(loads: readonly BrokerLoad[]): string {
  const megabytes = loads.map(({ bytes }) => Math.round(bytes / MEGABYTE))
  return `replicas ${loads.map(({ replicas }) => replicas)}, leaders ${loads.map(({ leaders }) => leaders)}, MB ${megabytes}`
}

/** Waits until these brokers hold all replicas and are even, and the balancer is idle. */
async function step(name: string, brokers: readonly number[], act: () => Promise<unknown>): Promise<void> {
  const { state: before } = await readCluster(client, { signal })
  const held = planBalance(before).before
  const share = held.reduce((sum, { bytes }) => sum + bytes, 0) / brokers.length
  const bytesOf = (id: number): number => held.find(({ broker }) => broker === id)?.bytes ?? 0
  const leastBytes = brokers.reduce((sum, id) => sum + Math.max(0, share - bytesOf(id)), 0)
  const replicas = new Map(before.partitions.map((one) => [keyOf(one), one.replicas]))
  const startMs = systemClock.monotonicMs()
  const sends = large.latenciesMs.length
  const acting = act()
  acting.catch(() => {})
  let copiedBytes = 0
  let last = ''
  for (let isDone = false; !isDone; await systemTimers.sleep(POLL_MS)) {
    assert.ok(systemClock.monotonicMs() - startMs < STEP_MS_MAX, `${name}: ${last}`)
    const now = await observe()
    if (now === null) continue
    for (const one of now.state.partitions) {
      copiedBytes += one.bytes * one.replicas.filter((id) => !replicas.get(keyOf(one))!.includes(id)).length
      replicas.set(keyOf(one), one.replicas)
    }
    last = `${loadsText(now.loads)}. ${now.status.message}`
    const isIdle = now.running.length === 0 && now.status.state === 'idle' && !/next plan/.test(now.status.message)
    isDone = isIdle && `${now.loads.map(({ broker }) => broker)}` === `${brokers}` && isEven(now)
  }
  await acting
  await Promise.all([large.more(1), small.more(1)])
  const latencies = large.latenciesMs.slice(sends).sort((a, b) => a - b)
  const p99 = latencies[Math.floor(0.99 * latencies.length)] ?? 0
  const seconds = (systemClock.monotonicMs() - startMs) / 1000
  const megabytes = [copiedBytes, leastBytes].map((bytes) => Math.round(bytes / MEGABYTE))
  process.stdout.write(
    `${name}: ${seconds.toFixed(0)} s, ${megabytes[0]} MB copied (at least ${megabytes[1]}), p99 ${p99.toFixed(0)} ms\n  ${last}\n`,
  )
}

async function growAndKillController(): Promise<void> {
  await Promise.all([5, 6].map((id) => cluster.add(id)))
  const controller = await cluster.controllerId()
  while ((await listPartitionReassignments(client).catch(() => [])).length === 0) await systemTimers.sleep(100)
  await cluster.broker(controller).kill()
  process.stdout.write(`killed the controller, broker ${controller}, during the moves\n`)
  await cluster.relaunch(controller).ready()
}

/** A busy machine may miss an observation, but any move would also show in the next one. */
async function stayIdle(minutes: number): Promise<void> {
  const assignmentOf = ({ partitions }: ClusterState) => partitions.map(({ replicas }) => replicas)
  const first = assignmentOf((await readAssignments(client, { signal })).state)
  const sends = large.latenciesMs.length
  const endMs = systemClock.monotonicMs() + minutes * 60_000
  for (let isDone = false; !isDone; await systemTimers.sleep(5 * POLL_MS)) {
    assert.ok(systemClock.monotonicMs() < endMs + STEP_MS_MAX, 'The balancer is not idle')
    const now = await observe()
    if (now === null) continue
    assert.deepEqual(assignmentOf(now.state), first, 'The balancer has moved a replica in an even cluster')
    isDone = now.status.state === 'idle' && systemClock.monotonicMs() >= endMs
  }
  assert.ok(large.latenciesMs.length > sends, 'The load has stopped')
  process.stdout.write(`idle for ${minutes} minutes, with ${large.latenciesMs.length - sends} sends\n`)
}

/** Waits until the records that are acknowledged by now have been read, and checks that each was read once. */
async function checkRecords(): Promise<void> {
  for (const { acknowledged, read } of [large, small]) {
    const expected = structuredClone(acknowledged)
    await waitUntil('the consumer', async () => expected.every(({ length }, at) => read[at]!.length >= length))
    assert.deepEqual(
      read.map((values, at) => values.slice(0, expected[at]!.length)),
      expected,
    )
    process.stdout.write(`${expected.flat().length} records so far were read once, in order\n`)
  }
}

await step('growth to four', [1, 2, 3, 4], () => cluster.add(4))
await step('growth to six', [1, 2, 3, 4, 5, 6], growAndKillController)
await checkRecords()
await stayIdle(Number(values['idle-minutes']))
const changes = [{ name: 'balancer.broker.failure.ms', operation: 'set', value: '10000' }] as const
await incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: '' }, changes }])
const lost = await cluster.controllerId()
const left = cluster.ids.filter((id) => id !== lost).toSorted()
await step('loss of the controller', left, () => cluster.broker(lost).kill())
const drain = ['cluster', 'drain', ...left.slice(3).map(String), '--execute', '--throttle', '50MiB']
const { bootstrap } = cluster.broker(left[0]!)
const draining = () => succeed(OTTLA, [...drain, '--bootstrap', bootstrap], { timeoutMs: STEP_MS_MAX })
await step('drain of two', left.slice(0, 3), draining)
for (const load of [large, small]) {
  await load.stop()
  assert.deepEqual(load.read, load.acknowledged)
  process.stdout.write(`${load.acknowledged.flat().length} records acknowledged and read once, in order\n`)
}
