/**
 * Runs `ottla cluster balance --continuous` against three brokers of Apache Kafka. The third starts empty,
 * and the first leads all busy partitions. Fails unless replicas and busy leaders become even, and the throttle is
 * removed.
 *
 * npm run interop -- balancer-kafka
 */
import { findThrottle, readCluster } from '@ottla/balance'
import { systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../../support/broker-process.ts'
import { KafkaCluster } from '../../support/kafka-cluster.ts'
import { OTTLA } from '../../support/processes.ts'

const PARTITIONS = 18
/** Broker 1 leads these. */
const BUSY = [0, 2, 4]
const ROUND_MS = 250
const ROUNDS_MAX = 600
const { signal } = new AbortController()

await using stack = new AsyncDisposableStack()
const { bootstrap } = stack.use(await KafkaCluster.start({ brokers: 3 }))
const client = stack.use(await openClient({ bootstrap }))
const assignments = Array.from({ length: PARTITIONS }, (_, i) => (i % 2 === 0 ? [1, 2] : [2, 1]))
await createTopics(client, [{ name: 'orders', assignments }])
const producer = stack.use(new Producer(client, { acks: 'all' }))
const send = (partitions: readonly number[], bytes: number) =>
  producer.sendBatch(
    'orders',
    partitions.map((partition) => ({ partition, value: Buffer.alloc(bytes) })),
  )
for (let i = 0; i < 20; i++) await send([...assignments.keys()], 500_000)

const command = stack.use(
  BrokerProcess.of([OTTLA, 'cluster', 'balance', '--continuous', '--execute', '--bootstrap', bootstrap]),
)
for (let round = 1; ; round++) {
  await Promise.all([send(BUSY, 25_000), systemTimers.sleep(ROUND_MS)])
  if (round % 20 !== 0) continue
  const { state, running } = await readCluster(client, { signal })
  const counts = [1, 2, 3].map((id) => state.partitions.filter(({ replicas }) => replicas.includes(id)).length)
  const leaders = BUSY.map((index) => state.partitions.find(({ partition }) => partition === index)!.leader)
  const { bytesPerSecond } = await findThrottle(client, { topics: async () => ['orders'], brokers: [1, 2, 3] })
  process.stdout.write(`replicas ${counts}, leaders of the busy partitions ${leaders}, throttle ${bytesPerSecond}\n`)
  const isEven = counts.every((count) => Math.abs(count - 12) <= 1) && new Set(leaders).size === BUSY.length
  if (isEven && running.length === 0 && bytesPerSecond === null) break
  if (round >= ROUNDS_MAX) throw new Error(`The brokers are not even:\n${command.output}`)
}
process.stdout.write(command.output)
