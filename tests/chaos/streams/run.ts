/**
 * Runs three instances of a stream processing application as processes, under load. The instances are killed, paused,
 * stopped or upgraded to a changed topology, or lose their state directories. The broker is paused, and is also killed
 * if it is an Ottla broker. The committed output must equal the output of a fault-free run.
 *
 *     npm run interop -- streams [--kafka] [--seconds 60] [--seed 1]
 */
import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { Kafka } from '@ottla/client/kafka'
import {
  compareOutput,
  INPUT,
  INPUT_PARTITIONS,
  OUTPUTS,
  Payments,
  readOutput,
} from '@ottla/streams/testing/fault-application.ts'
import { ApacheKafka } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const INSTANCE = fileURLToPath(new URL('./instance.ts', import.meta.url))
const INSTANCE_COUNT = 3
const USER_COUNT = 1_000
const BURST_RECORDS = 50
const BURST_PAUSE_MS = 50
/** The producer awaits each burst, so a busy machine or a paused broker slows it to a tenth. */
const RECORDS_A_SECOND_MIN = 20
const FAULT_PAUSE_MS = 3_000
/** The pause lasts longer than the instances' session timeout. */
const PAUSE_MS = 5_000
const RECOVERY_MS_MAX = 120_000
/** Retention is disabled because output records inherit the input timestamps, which are years old. */
const OUTPUT_CONFIGS = { 'retention.ms': '-1' }
const SETTINGS = {
  'group.min.session.timeout.ms': '3000',
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '2',
  'transaction.abort.timed.out.transaction.cleanup.interval.ms': '1000',
}

const { values: options } = parseArgs({
  options: {
    kafka: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '60' },
    seed: { type: 'string', default: '1' },
  },
})
const durationMs = 1000 * Number(options.seconds)
const random = seededRandom(`faults ${options.seed}`)
const events = new Map<string, number>()
const failures: string[] = []
using directory = new TempDirectory('streams')

function count(event: string): void {
  events.set(event, (events.get(event) ?? 0) + 1)
}

function startOttla(listen: string): Promise<BrokerProcess> {
  const args = Object.entries(SETTINGS).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  return BrokerProcess.start({ dataDir: directory.of('broker'), listen, args })
}

function startInstance(slot: number, version: string): Child {
  const args = [INSTANCE, broker.bootstrap, directory.of(`state-${slot}`), version]
  const child = new Child([process.execPath, ...args], { stderr: 'inherit', onLine: count })
  void child.exited.then(({ exitCode, signal }) => {
    const isPlanned = exitCode === 0 || signal === 'SIGKILL' || signal === 'SIGTERM'
    if (!isPlanned) failures.push(`Instance ${slot} exited with ${exitCode ?? signal}`)
  })
  return child
}

async function pause(send: (signal: NodeJS.Signals) => void): Promise<void> {
  send('SIGSTOP')
  await sleep(PAUSE_MS)
  send('SIGCONT')
}

/**
 * Injects each kind of fault in turn, on a random instance. In the second half, restarted instances have the changed
 * topology.
 */
async function injectFaults(endMs: number): Promise<void> {
  const kinds = ['kill', 'pause', 'lost directory', 'broker pause', 'stop', ...(options.kafka ? [] : ['broker kill'])]
  for (let turn = 0; performance.now() < endMs; turn++) {
    await sleep(FAULT_PAUSE_MS + random.below(1000))
    const [kind, slot] = [kinds[turn % kinds.length]!, random.below(INSTANCE_COUNT)]
    count(`fault: ${kind}`)
    if (kind === 'pause') await pause((signal) => instances[slot]!.signal(signal))
    else if (kind === 'broker pause') await pause((signal) => broker.signal(signal))
    else if (kind === 'broker kill') {
      await broker.kill()
      broker = await startOttla(broker.bootstrap)
    } else {
      await instances[slot]!.stop(kind === 'stop' ? 'SIGTERM' : 'SIGKILL')
      if (kind === 'lost directory') rmSync(directory.of(`state-${slot}`), { recursive: true, force: true })
      instances[slot] = startInstance(slot, endMs - performance.now() < durationMs / 2 ? 'extended' : 'plain')
    }
  }
}

async function check(kafka: Kafka): Promise<void> {
  const [client, producer] = [await kafka.client(), await kafka.producer()]
  const payments = new Payments(seededRandom(`payments ${options.seed}`), USER_COUNT)
  const endMs = performance.now() + durationMs
  const produce = async (): Promise<void> => {
    while (performance.now() < endMs) {
      await producer.sendBatch(
        INPUT,
        Array.from({ length: BURST_RECORDS }, () => payments.next()),
      )
      await sleep(BURST_PAUSE_MS)
    }
  }
  await Promise.all([produce(), injectFaults(endMs)])
  assertAtLeast(RECORDS_A_SECOND_MIN * Number(options.seconds), { 'input records': payments.all.length })
  await producer.sendBatch(INPUT, payments.closing())
  const expected = payments.expected()
  const compare = async () => compareOutput(await readOutput(client), expected)
  const isDecided = async (): Promise<boolean> => failures.length > 0 || (await compare())?.kind !== 'missing'
  await waitUntil('the complete output', isDecided, { timeoutMs: RECOVERY_MS_MAX, intervalMs: 2_000 })
  await Promise.all(instances.map((child) => child.stop()))
  const difference = await compare()
  if (difference !== null) failures.push(difference.text)
  console.log(`${payments.all.length} input records`, Object.fromEntries([...events].sort()))
}

let broker: ApacheKafka | BrokerProcess = options.kafka
  ? await ApacheKafka.start({ directory: directory.path, settings: SETTINGS })
  : await startOttla('127.0.0.1:0')
const instances: Child[] = []
try {
  await using kafka = new Kafka({ brokers: broker.bootstrap })
  const admin = await kafka.admin()
  await admin.createTopics([
    { name: INPUT, partitions: INPUT_PARTITIONS },
    ...OUTPUTS.map((name) => ({ name, partitions: 1, configs: OUTPUT_CONFIGS })),
  ])
  for (let slot = 0; slot < INSTANCE_COUNT; slot++) instances.push(startInstance(slot, 'plain'))
  await check(kafka)
} finally {
  await Promise.all(instances.map((child) => child.kill()))
  await broker.kill()
}
console.log(failures.length === 0 ? 'The committed output equals that of an undisturbed run.' : failures.join('\n'))
process.exitCode = failures.length === 0 ? 0 : 1
