/**
 * Benchmarks that show how throughput scales with cores: one broker, and one broker per core (`--brokers auto`). Each broker's generator
 * sends prebuilt requests, so that it uses little of the shared CPU. Each topic is led by one broker.
 */
import { availableParallelism } from 'node:os'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { sampleProcess } from '../process-sample.ts'
import type { Group, Outcome, Row, RowRun } from '../row.ts'
import { SYSTEM_NAMES } from '../systems/all.ts'
import { startOttla } from '../systems/ottla.ts'
import { produceAtFullSpeed, RAW_VALUE_BYTES, type RawLoad } from './raw-load.ts'

/** The number of connections per broker. */
const CONNECTIONS = 8
/** The number of requests in flight. Deep pipelining batches the responses, so the load generator makes few system calls. */
const DEPTH = 50
const WARM_UP = { warmUp: 0, run: 4 }
const SECONDS = { full: { warmUp: 0.5, run: 4 }, quick: { warmUp: 0.5, run: 2 } }
const MILLION = 1e6

export function coresGroup(): Group {
  const layouts = [1, availableParallelism()]
  const rows = [1, 100].flatMap((recordCount) => layouts.map((brokers) => coresRow(recordCount, brokers)))
  return { name: 'cores', hasBroker: false, isByName: true, rows }
}

function coresRow(recordCount: number, brokers: number): Row {
  const records = recordCount === 1 ? '1 record' : `${recordCount} records`
  const load = { acks: 1 as const, recordCount, connections: CONNECTIONS, partitions: CONNECTIONS, depth: DEPTH }
  return {
    name: `cores: raw produce of ${records} of ${RAW_VALUE_BYTES} B, acks=1, ${brokers === 1 ? '1 broker' : `${brokers} brokers`}`,
    durability: 'cached',
    systems: ['ottla'],
    metrics: [{ name: 'requests/s' }, { name: 'brokers CPU s/M' }],
    needs: 'raw-produce',
    quick: true,
    run: async (run) => await measure(run, load, brokers),
  }
}

async function measure(run: RowRun, load: RawLoad & { readonly depth: number }, brokers: number): Promise<Outcome> {
  const startOptions = { ...run.ports, watchesLoop: false, dataDirectory: `${run.directory}/${run.topic}` }
  await using cluster = await startOttla({ ...startOptions, brokers })
  const parts = await Promise.all(cluster.bootstrap.split(',').map((bootstrap, i) => partOf(run, bootstrap, i + 1)))
  const produce = (seconds: typeof WARM_UP) => Promise.all(parts.map((part) => produceAtFullSpeed(part, load, seconds)))
  const cpuSeconds = () =>
    cluster.brokerPids.reduce((sum, pid) => sum + (sampleProcess(run.ports.disk, pid)?.cpuSeconds ?? Number.NaN), 0)
  await produce(WARM_UP)
  const before = cpuSeconds()
  const outcomes = await produce(run.quick ? SECONDS.quick : SECONDS.full)
  const used = cpuSeconds() - before
  const sum = (of: (outcome: Outcome) => number) => outcomes.reduce((all, one) => all + of(one), 0)
  const messages = sum((outcome) => outcome.messages)
  return {
    metrics: {
      'requests/s': sum(({ metrics }) => metrics['requests/s']!),
      'brokers CPU s/M': (used / messages) * MILLION,
    },
    messages,
    bytes: sum((outcome) => outcome.bytes),
    loadCpuPerMillion: sum(({ loadCpuPerMillion }) => loadCpuPerMillion!) / outcomes.length,
  }
}

/** Returns the run context for one broker, with a topic whose partitions that broker leads. */
async function partOf(run: RowRun, bootstrap: string, brokerId: number): Promise<RowRun> {
  const topic = `${run.topic}-${brokerId}`
  await using client = await openClient({ bootstrap })
  const assignments = Array.from({ length: CONNECTIONS }, () => [brokerId])
  const configs = SYSTEM_NAMES.ottla.topicConfigs.cached
  const [created] = await createTopics(client, [{ name: topic, assignments, configs }])
  if (created?.error != null) throw created.error
  return { ...run, bootstrap, topic }
}
