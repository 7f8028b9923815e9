/**
 * Compares `kafka.queue` with BullMQ, one server at a time. It measures the rate at which 1 and 10 workers drain a
 * backlog, and the latency from `add` to the handler. Handlers do nothing, or sleep for `--handler-ms` in the backlog
 * measurement. All clients run in this process, each with its own connections.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { deferred } from '@ottla/base'
import { TempDirectory } from '../../support/temp-directory.ts'
import { BULLMQ_VERSION, startBullMq } from './bullmq.ts'
import { type JobClient, type JobServer, startOttla } from './job-clients.ts'

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '4' },
    jobs: { type: 'string', default: '200000' },
    'handler-ms': { type: 'string', default: '0' },
    concurrency: { type: 'string', default: '1,50' },
  },
})
/** Each step ends after this time, or when all jobs have been processed. */
const STEP_MS = Number(values.seconds) * 1000
const JOBS_MAX = Number(values.jobs)
const HANDLER_MS = Number(values['handler-ms'])
const CONCURRENCIES = values.concurrency.split(',').map(Number)
assert.ok(
  STEP_MS > 0 && JOBS_MAX > 0 && CONCURRENCIES.every((count) => count >= 1),
  'The options must be positive numbers',
)

const WORKER_COUNTS = [1, 10]
const ADDED_AT_ONCE = 1000
const TEXT = 'x'.repeat(100)
const LATENCY_PAUSE_MS = 5
const LATENCY_WARM_UP_COUNT = 20

const SERVERS: Readonly<Record<string, (directory: string) => Promise<JobServer>>> = {
  'Ottla (fsync)': startOttla,
  [`BullMQ ${BULLMQ_VERSION}, appendfsync always`]: (directory) => startBullMq(directory, { synced: true }),
  [`BullMQ ${BULLMQ_VERSION}, Redis default (no fsync)`]: (directory) => startBullMq(directory, { synced: false }),
}

async function fill(client: JobClient): Promise<{ count: number; perSecond: number }> {
  // The first job creates the queue.
  await client.add({ id: 0, text: TEXT })
  const startMs = performance.now()
  let count = 1
  while (count < JOBS_MAX && performance.now() - startMs < STEP_MS) {
    await client.addAll(Array.from({ length: ADDED_AT_ONCE }, () => ({ id: count++, text: TEXT })))
  }
  return { count, perSecond: (count * 1000) / (performance.now() - startMs) }
}

/** Measures from the first handler call to the last, which includes the time until the other workers have joined. */
async function throughput(server: JobServer, { workers, concurrency }: { workers: number; concurrency: number }) {
  const name = `rate-${workers}-${concurrency}`
  const adding = server.connect(name)
  const added = await fill(adding)
  await adding.close()
  const [seen, ended] = [new Set<number>(), deferred<number>()]
  let startMs = 0
  const handler = ({ id }: { id: number }): Promise<void> | undefined => {
    assert.ok(!seen.has(id), `Job ${id} has run twice`)
    seen.add(id)
    startMs ||= performance.now()
    const elapsedMs = performance.now() - startMs
    if (seen.size === added.count || elapsedMs >= STEP_MS) ended.resolve((seen.size * 1000) / elapsedMs)
    return HANDLER_MS > 0 ? sleep(HANDLER_MS) : undefined
  }
  const clients = Array.from({ length: workers }, () => server.connect(name))
  for (const client of clients) client.work(handler, { concurrency })
  const worked = await ended.promise
  await Promise.all(clients.map((client) => client.close()))
  return { added: added.perSecond, worked }
}

/** Sends one job at a time to an idle worker. Returns the sorted latencies in ms. */
async function latencies(server: JobServer): Promise<number[]> {
  const [adding, working] = [server.connect('latency'), server.connect('latency')]
  let handled = deferred<number>()
  working.work(() => handled.resolve(performance.now()), { concurrency: 1 })
  const once = async (): Promise<number> => {
    await sleep(LATENCY_PAUSE_MS)
    handled = deferred()
    const startMs = performance.now()
    const [endMs] = await Promise.all([handled.promise, adding.add({ id: 0, text: TEXT })])
    return endMs - startMs
  }
  for (let i = 0; i < LATENCY_WARM_UP_COUNT; i++) await once()
  const all: number[] = []
  for (const endMs = performance.now() + STEP_MS; performance.now() < endMs;) all.push(await once())
  await Promise.all([adding.close(), working.close()])
  return all.sort((a, b) => a - b)
}

const loads = CONCURRENCIES.flatMap((concurrency) => WORKER_COUNTS.map((workers) => ({ workers, concurrency })))
const printRow = (cells: readonly string[]): void => console.log(`| ${cells.join(' | ')} |`)
const titles = loads.map(({ workers, concurrency }) => `jobs/s, workers ${workers}, concurrency ${concurrency}`)
const columns = ['queue', 'adds/s', ...titles, 'add to handler, p50 ms', 'p99 ms']
printRow(columns)
printRow(columns.map(() => '---'))
for (const [name, start] of Object.entries(SERVERS)) {
  using directory = new TempDirectory('beside-bullmq')
  await using server = await start(directory.path)
  const rates = []
  for (const load of loads) rates.push(await throughput(server, load))
  const sorted = await latencies(server)
  const perSecond = [Math.max(...rates.map(({ added }) => added)), ...rates.map(({ worked }) => worked)]
  const percentiles = [0.5, 0.99].map((share) => sorted[Math.floor(sorted.length * share)]!.toFixed(2))
  printRow([name, ...perSecond.map((rate) => Math.round(rate).toLocaleString('en')), ...percentiles])
}
