/**
 * Replication benchmarks: the cost of acks=all with three replicas, compared with a single broker. Three brokers are measured
 * as separate processes that share one etcd, and in one process (`--brokers 3 --in-process`). In the Apache Kafka cluster, the first broker
 * is also the controller. All brokers, etcd and the generator run on this machine, so on a small machine the cores and the disk are the
 * bottleneck, not the protocol.
 */

import { openClient } from '@ottla/client'
import { createTopics, deleteTopics } from '@ottla/client/admin'
import { runCommand } from '../child.ts'
import { sampleProcess } from '../process-sample.ts'
import type { Group, Outcome, Row, RowRun, Surroundings } from '../row.ts'
import { SYSTEM_NAMES } from '../systems/all.ts'
import { startOttla } from '../systems/ottla.ts'
import type { Durability, LiveBroker } from '../systems/system-under-test.ts'
import { assignmentsOf, BROKER_IDS, missingEtcd, startThreeBrokers } from '../systems/three-brokers.ts'
import { measureLatency } from './latency-rows.ts'
import { LARGE, type ProduceLoad, partitionsText, produce, type Size, SMALL } from './librdkafka-load.ts'

type Layout = 'one broker' | 'three brokers' | 'three brokers in one process'

/** The cluster layout and topic settings of a benchmark. */
interface Setting {
  readonly layout: Layout
  readonly durability: Durability
  readonly partitions: number
}

interface Cluster {
  /** Address of the first broker, which leads a topic with one partition. */
  readonly bootstrap: string
  /** The process id of the first broker, followed by those of the other brokers if they run in separate processes. */
  readonly pids: readonly number[]
  readonly replicas: readonly number[]
}

/** Runs a workload against a cluster. */
type Act = (run: RowRun, cluster: Cluster) => Promise<Outcome>

const LAYOUTS: readonly Layout[] = ['one broker', 'three brokers', 'three brokers in one process']
const SYNC_MS_MAX = 120_000
const SETTLE_MS = 500
const GIGABYTE = 1e9

export function replicatedGroup(): Group {
  const synced = LAYOUTS.map((layout) => ({ layout, durability: 'synced' as const }))
  const settings = [...synced, { layout: 'three brokers' as const, durability: 'cached' as const }]
  const rows = [SMALL, LARGE].flatMap((size) =>
    [1, 6].flatMap((partitions) => settings.map((setting) => produceRow(size, { ...setting, partitions }))),
  )
  const latencies = synced.map((setting) => latencyRow({ ...setting, partitions: 1 }))
  return { name: 'replicated', hasBroker: false, isByName: true, rows: [...rows, ...latencies] }
}

function produceRow(size: Size, setting: Setting): Row {
  const { layout, partitions } = setting
  const load: ProduceLoad = { size, partitions, acks: 'all' }
  return {
    ...rowOf(setting, (run, cluster) => measureProduce(run, cluster, load)),
    name: `replicated librdkafka produce ${size.name}, acks=all, ${partitionsText(partitions)}, ${layout}`,
    metrics: [{ name: size.figure }, { name: 'first broker CPU s/GB' }, { name: 'other brokers CPU s/GB' }],
    needs: 'librdkafka',
  }
}

function latencyRow(setting: Setting): Row {
  const names = ['p99 ms', 'p50 ms', 'p90 ms', 'p99.9 ms', 'max ms', 'acknowledged p50 ms', 'acknowledged p99 ms']
  return {
    ...rowOf(setting, (run) => measureLatency(run, { acks: -1, spins: false })),
    name: `replicated latency of 1 KB at 1000/s, acks=all, ${setting.layout}`,
    metrics: names.map((name) => ({ name })),
    needs: 'latency',
  }
}

function rowOf(setting: Setting, act: Act): Omit<Row, 'name' | 'metrics'> {
  const { layout, durability } = setting
  return {
    durability,
    // Kafka runs only with three brokers here, because other benchmarks already compare single brokers.
    systems: layout === 'three brokers' ? ['ottla', 'earlier', 'kafka'] : ['ottla', 'earlier'],
    quick: true,
    obstacle: (surroundings: Surroundings) => (layout === 'three brokers' ? missingEtcd(surroundings) : null),
    run: async (run: RowRun): Promise<Outcome> => {
      await using stack = new AsyncDisposableStack()
      const cluster = await start(layout, run, stack)
      await warmUp(run, (topic) =>
        onTopic(topic, { run: { ...run, quick: true, isWarmUp: true }, cluster, setting, act }),
      )
      return await onTopic(run.topic, { run, cluster, setting, act })
    },
  }
}

/** Starts the cluster. Its data is removed when the brokers stop. */
async function start(layout: Layout, run: RowRun, stack: AsyncDisposableStack): Promise<Cluster> {
  const version = run.system.name
  const startOptions = { ...run.ports, version, watchesLoop: false, dataDirectory: `${run.directory}/${run.topic}` }
  if (layout === 'three brokers')
    return clusterOf((await startThreeBrokers(run, { stack, tls: null })).map(({ broker }) => broker))
  if (layout === 'one broker') return clusterOf([stack.use(await startOttla(startOptions))])
  const { pid, bootstrap } = stack.use(
    await startOttla({ ...startOptions, brokers: BROKER_IDS.length, inProcess: true }),
  )
  return { bootstrap: bootstrap.split(',')[0]!, pids: [pid], replicas: BROKER_IDS }
}

function clusterOf(brokers: readonly LiveBroker[]): Cluster {
  return {
    bootstrap: brokers[0]!.bootstrap,
    pids: brokers.map(({ pid }) => pid),
    replicas: BROKER_IDS.slice(0, brokers.length),
  }
}

/** Runs short versions of the workload until the brokers are warmed up. */
async function warmUp({ topic, quick, system, ports }: RowRun, load: (topic: string) => Promise<unknown>) {
  const seconds = SYSTEM_NAMES[system.name].warmUpSeconds[quick ? 'quick' : 'full']
  const endMs = ports.clock.monotonicMs() + seconds * 1000
  for (let i = 0; ports.clock.monotonicMs() < endMs; i++) await load(`${topic}-warm-${i}`)
}

async function onTopic(
  topic: string,
  { run, cluster, setting, act }: { run: RowRun; cluster: Cluster; setting: Setting; act: Act },
): Promise<Outcome> {
  const { bootstrap, replicas } = cluster
  const assignments = assignmentsOf(replicas, setting.partitions)
  const configs = {
    // Delete files immediately, so that the kernel does not write back their dirty pages during the next workload.
    'file.delete.delay.ms': '0',
    // Require all replicas, so that a slow follower cannot drop out of the ISR and be excluded from the measurement.
    'min.insync.replicas': `${replicas.length}`,
    ...SYSTEM_NAMES[run.system.name].topicConfigs[setting.durability],
  }
  await using client = await openClient({ bootstrap })
  const [created] = await createTopics(client, [{ name: topic, assignments, configs }])
  if (created?.error != null) throw created.error
  await runCommand('sync', [], { timeoutMs: SYNC_MS_MAX })
  await run.ports.timers.sleep(SETTLE_MS)
  const outcome = await act({ ...run, topic, bootstrap }, cluster)
  const [deleted] = await deleteTopics(client, [topic])
  if (deleted?.error != null) throw deleted.error
  return outcome
}

async function measureProduce(run: RowRun, { pids }: Cluster, load: ProduceLoad): Promise<Outcome> {
  const read = (): number[] => pids.map((pid) => sampleProcess(run.ports.disk, pid)?.cpuSeconds ?? Number.NaN)
  const before = read()
  const outcome = await produce(run, load)
  const gigabytes = outcome.bytes / GIGABYTE
  const [first, ...others] = read().map((seconds, i) => (seconds - before[i]!) / gigabytes)
  const cpu = {
    'first broker CPU s/GB': first!,
    'other brokers CPU s/GB': others.reduce((sum, one) => sum + one, 0),
  }
  return { ...outcome, metrics: { ...outcome.metrics, ...cpu } }
}
