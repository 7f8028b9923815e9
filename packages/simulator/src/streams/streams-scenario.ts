/**
 * The `streams` scenario: an `ottla/streams` application whose instances are killed, paused, stopped or upgraded, or
 * lose their state directories, in a cluster with faults. Its committed output must equal the output of a fault-free
 * run, and queries must return its state.
 */
import type { Client } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import {
  compareOutput,
  INPUT,
  INPUT_PARTITIONS,
  OUTPUTS,
  type Output,
  Payments,
  readOutput,
} from '@ottla/streams/testing/fault-application.ts'
import { SimulatedCluster } from '../cluster.ts'
import { clusterFaults } from '../faults/cluster-faults.ts'
import { FaultSchedule } from '../faults/fault-schedule.ts'
import { paceOf } from '../pace.ts'
import type { Scenario } from '../search/scenario.ts'
import type { Trial } from '../search/trial.ts'
import { InstanceFleet, SESSION_TIMEOUT_MS, type Started } from './instance-fleet.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'transaction.abort.timed.out.transaction.cleanup.interval.ms': '1000',
  'group.initial.rebalance.delay.ms': '100',
  'group.min.session.timeout.ms': String(SESSION_TIMEOUT_MS),
  'broker.session.timeout.ms': '3000',
  'replica.lag.time.max.ms': '4000',
  'log.cleaner.backoff.ms': '500',
  'log.initial.task.delay.ms': '1000',
}
const BURST_RECORDS_MAX = 10
const BURST_PAUSE_MS_MAX = 500
/** After the faults, the output must be complete within this time. */
const RECOVERY_MS_MAX = 90_000
const CHECK_INTERVAL_MS = 1_000

export const STREAMS_SCENARIO: Scenario = {
  name: 'streams',
  summary: 'stream processing: instances that are killed, paused, rolled out and lose their state',
  faultsMs: 7_000,
  expected: [
    ...['instance kill', 'instance pause', 'instance stop', 'instance lost-directory'],
    ...['streams rolled-back', 'streams restored', 'streams waiting'],
  ],
  knownFaults: [],
  run,
}

async function run(trial: Trial): Promise<string[]> {
  const { seed } = trial
  const brokers = trial.pick('three-brokers', [1, 1, 3])
  const settings = { ...SETTINGS, 'min.insync.replicas': String(Math.min(2, brokers)) }
  const cluster = await SimulatedCluster.start({ seed, trial, brokers, settings, pace: paceOf(seed, null) })
  const { time } = cluster
  const client = await cluster.client({ isSteady: true })
  const topics = [INPUT, ...OUTPUTS].map((name) => {
    return { name, partitions: name === INPUT ? INPUT_PARTITIONS : 1, replicationFactor: brokers }
  })
  await time.until(createTopics(client, topics))
  const payments = new Payments(trial.random('payments'), trial.pick('many-users', [5, 40]))
  const producing = produce(client, { trial, payments })
  const fleet = new InstanceFleet(cluster, trial)
  const schedule = trial.has('cluster-faults') ? new FaultSchedule({ cluster, trial, faults: clusterFaults }) : null
  await time.run(trial.faultsMs)
  schedule?.heal()
  const [instances] = await time.until(Promise.all([fleet.quiesce(), producing]))
  const expected = payments.expected()
  const anomaly = await time.until(awaitOutput(client, { expected, fleet }))
  if (anomaly !== null) return [anomaly]
  const wrongState = await time.until(checkQueries(instances, expected))
  for (const { stop } of instances) stop.abort()
  await time.until(Promise.all(instances.map(({ ended }) => ended)))
  // Verify that no instance has written additional output.
  const difference = compareOutput(await time.until(readOutput(client)), expected)
  await time.until(client[Symbol.asyncDispose]())
  await cluster[Symbol.asyncDispose]()
  return [...fleet.anomalies, ...wrongState, ...(difference === null ? [] : [`wrong output: ${difference.text}`])]
}

/** Produces the input. The producer retries until after all faults have ended, so the input is known exactly. */
async function produce(client: Client, { trial, payments }: { trial: Trial; payments: Payments }): Promise<void> {
  const { timers, clock } = client.ports
  const random = trial.random('bursts')
  await using producer = new Producer(client, { deliveryTimeoutMs: RECOVERY_MS_MAX, topicTimeoutMs: RECOVERY_MS_MAX })
  for (const endMs = clock.monotonicMs() + trial.faultsMs; clock.monotonicMs() < endMs;) {
    const length = 1 + random.below(BURST_RECORDS_MAX)
    await producer.sendBatch(
      INPUT,
      Array.from({ length }, () => payments.next()),
    )
    await timers.sleep(random.below(BURST_PAUSE_MS_MAX))
  }
  await producer.sendBatch(INPUT, payments.closing())
}

async function awaitOutput(client: Client, { expected, fleet }: { expected: Output; fleet: InstanceFleet }) {
  const { timers, clock } = client.ports
  for (const endMs = clock.monotonicMs() + RECOVERY_MS_MAX; ;) {
    await timers.sleep(CHECK_INTERVAL_MS)
    if (fleet.anomalies.length > 0) return fleet.anomalies[0]!
    // Ignore read errors, because the brokers may still be recovering.
    const difference = compareOutput(await readOutput(client).catch(() => new Map()), expected)
    if (difference === null) return null
    if (difference.kind === 'wrong') return `wrong output: ${difference.text}`
    if (clock.monotonicMs() > endMs) return `missing output: ${difference.text}`
  }
}

/** Queries a few keys through one instance, regardless of which instances host their partitions. */
async function checkQueries(instances: readonly Started[], expected: Output): Promise<string[]> {
  const instance = instances.find(({ running }) => running !== null)
  if (instance === undefined) return []
  const anomalies: string[] = []
  for (const user of ['user-0', 'user-1', 'user-2']) {
    const [count, due] = [
      await instance.running!.query(instance.counts).get(user),
      expected.get(`counts ${user}`)?.length ?? null,
    ]
    if (count !== due) anomalies.push(`wrong state: a query returns the count ${count} for ${user}, not ${due}`)
  }
  return anomalies
}
