/**
 * Measures how long librdkafka and kafkajs wait for an unresponsive Apache Kafka leader, for comparison with run.ts:
 * `npm run measure -- hosts-kafka`. Runs three local brokers. The first is also the controller; the second is the
 * leader, and is paused for longer than the client timeouts. Needs Java and, the first time, Maven.
 */
import { systemClock, systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { KafkaCluster } from '../../support/kafka-cluster.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { STEADY_KINDS, SteadyClient } from './steady-client.ts'
import { longestGapMs } from './tally.ts'

/** The pause lasts longer than librdkafka's `socket.timeout.ms`. */
const PAUSE_MS = 75_000
const RESUME_MS_MAX = 120_000
const FLOWING_MS = 1_000
const LEADER = 2

await using stack = new AsyncDisposableStack()
const settings = () => ({ 'offsets.topic.replication.factor': '3' })
const cluster = stack.use(await KafkaCluster.start({ brokers: 3, settings }))
const { bootstrap } = cluster
const client = stack.use(await openClient({ bootstrap }))
const clients: SteadyClient[] = []
for (const kind of STEADY_KINDS) {
  const topic = `of-${kind.name}`
  const [made] = await createTopics(client, [{ name: topic, assignments: [[LEADER, 3, 1]] }])
  if (made!.error !== null) throw made!.error
  clients.push(stack.use(new SteadyClient(kind, { bootstrap, topic, partitions: 1 })))
}
await flowing()
const fromMs = systemClock.wallMs()
cluster.broker(LEADER).signal('SIGSTOP')
await systemTimers.sleep(PAUSE_MS)
cluster.broker(LEADER).signal('SIGCONT')
await flowing()
const untilMs = systemClock.wallMs()
for (const { kind, acked } of clients) {
  const times = acked.map(({ atMs }) => atMs)
  process.stdout.write(`${kind.name}: ${longestGapMs(times, { fromMs, untilMs })} ms without an acknowledgement\n`)
}

async function flowing(): Promise<void> {
  const isFlowing = ({ acked }: SteadyClient) => (acked.at(-1)?.atMs ?? 0) > systemClock.wallMs() - FLOWING_MS
  await waitUntil(
    'acknowledgements to every client',
    async () => (clients.every(isFlowing) ? { found: true } : { missing: 'some' }),
    { timeoutMs: RESUME_MS_MAX },
  )
}
