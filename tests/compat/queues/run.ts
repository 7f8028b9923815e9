/**
 * Compares job queues: share groups on Ottla and on Apache Kafka, and RabbitMQ's classic and quorum queues.
 *
 *   npm run measure -- queues-compare [--jobs 200000] [--bytes 1000] [--workers 1,10,100] [NAME …]
 *
 * A new queue is created for each worker count. All jobs are added, and then processed. Each worker takes one job at a
 * time, and acknowledges it without doing any work. The workers and the producer share one Node process. A run fails if
 * a job runs twice or not at all.
 */
import { parseArgs } from 'node:util'
import { deferred, seededRandom } from '@ottla/base'
import { ApacheKafka } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { QueueServer } from './job-queue.ts'
import { kafkaQueue } from './kafka-queue.ts'
import { startRabbitMq } from './rabbitmq.ts'

type Start = (directory: string) => Promise<QueueServer>

const SERVERS: Readonly<Record<string, Start>> = {
  ottla: async (dataDir) => served(await BrokerProcess.start({ dataDir })),
  'ottla, write.caching': async (dataDir) =>
    served(await BrokerProcess.start({ dataDir, args: ['--set', 'log.write.caching=true'] })),
  kafka: async (directory) => served(await ApacheKafka.start({ directory })),
  'rabbitmq classic': (directory) => startRabbitMq(directory, 'classic'),
  'rabbitmq quorum': (directory) => startRabbitMq(directory, 'quorum'),
}

function served(broker: ApacheKafka | BrokerProcess): QueueServer {
  return {
    pid: broker.pid,
    queue: (name) => kafkaQueue(broker.bootstrap, name),
    [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose](),
  }
}

interface Load {
  readonly jobs: number
  readonly job: Buffer
}

async function measure(server: QueueServer, { jobs, job }: Load, workers: number): Promise<string> {
  await using queue = await server.queue(`jobs-${workers}`)
  const addedMs = await timed(() => queue.add(jobs, job))
  const done = deferred<void>()
  let count = 0
  let firstMs = 0
  await queue.work(workers, () => {
    if (count === 0) firstMs = performance.now()
    if (++count === jobs) done.resolve()
  })
  await done.promise
  const workedMs = performance.now() - firstMs
  if (count !== jobs) throw new Error(`${count} jobs were done instead of ${jobs}`)
  return `${rate(jobs, addedMs)} added, ${rate(jobs, workedMs)} done`
}

async function timed(act: () => Promise<void>): Promise<number> {
  const beganMs = performance.now()
  await act()
  return performance.now() - beganMs
}

const rate = (count: number, ms: number): string => `${(count / ms).toFixed(1)} K/s`

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    jobs: { type: 'string', default: '200000' },
    bytes: { type: 'string', default: '1000' },
    workers: { type: 'string', default: '1,10,100' },
  },
})
const load = { jobs: Number(values.jobs), job: Buffer.from(seededRandom('job').bytes(Number(values.bytes))) }
for (const [name, start] of Object.entries(SERVERS)) {
  if (positionals.length > 0 && !positionals.some((part) => name.includes(part))) continue
  using directory = new TempDirectory('queues')
  await using server = await start(directory.path)
  for (const workers of values.workers.split(',')) {
    console.log(`${name}, ${workers} workers: ${await measure(server, load, Number(workers))}`)
  }
}
process.exit(0)
