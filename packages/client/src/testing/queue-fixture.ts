/** Runs the processes of an application with job queues against one broker, in simulated time. */
import { seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import { BrokerFixture } from '@ottla/broker/testing/broker-fixture.ts'
import { ClientEvents } from '../client-events.ts'
import { AssignedConsumer } from '../consumer/assigned-consumer.ts'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'
import { Kafka, type KafkaOptions } from '../kafka.ts'

/** The wall-clock time at which a scenario begins: 2027-01-15T08:00:00Z. */
export const START_MS = 1_800_000_000_000

const SETTINGS = {
  'advertised.listeners': 'PLAINTEXT://broker:9092',
  'transaction.state.log.num.partitions': '1',
  'offsets.topic.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
}
const SCENARIO_MS_MAX = 3_600_000

export interface Application {
  readonly time: FakeTime
  /** The hosts are `broker`, and `process-0`, `process-1` and so on, in the order of `open`. */
  readonly network: BrokerFixture['network']
  /** The messages of the events `queue-failed` and `job-dead`. */
  readonly failures: string[]
  /** Starts a process. */
  open(options?: Partial<KafkaOptions>): Kafka
  /** Stops the broker for this long, as SIGSTOP does. Resolves when it continues. */
  stallBroker(forMs: number): Promise<void>
  /** Returns the committed records of a topic's first partition. */
  records(topic: string): Promise<ConsumerRecord[]>
}

export async function runApplication<Result>(scenario: (application: Application) => Promise<Result>): Promise<Result> {
  const time = new FakeTime({ wallMs: START_MS, isAlone: true })
  const network = new MemoryNetwork({ timers: time })
  const process = new StallingProcess(time, network.join('broker'))
  await using broker = await BrokerFixture.start({ settings: SETTINGS, time, network, process })
  const stallBroker = async (forMs: number): Promise<void> => {
    network.cut('broker')
    process.stall(forMs)
    await process.sleep(0)
    network.heal('broker')
  }
  const [failures, opened] = [[] as string[], [] as Kafka[]]
  const open = (options: Partial<KafkaOptions> = {}): Kafka => {
    const network = broker.network.join(`process-${opened.length}`)
    const kafka = new Kafka({
      brokers: 'broker:9092',
      ports: { network, clock: time, timers: time, random: seededRandom(opened.length + 1) },
      onEvent: (event) => {
        if (event.type === 'queue-failed' || event.type === 'job-dead') failures.push(event.message)
        // Tests see the warnings as an application without a listener does.
        if (event.type === 'warning') new ClientEvents('', undefined).warn(event.code, event.text)
      },
      ...options,
    })
    opened.push(kafka)
    return kafka
  }
  const records = async (topic: string): Promise<ConsumerRecord[]> => {
    await time.sleep(100)
    await using kafka = open()
    const assignments = [{ topic, partition: 0, from: 'beginning', until: 'end' } as const]
    await using reader = await AssignedConsumer.open(await kafka.client(), { assignments, isolation: 'read_committed' })
    return await Array.fromAsync(reader.records())
  }
  const run = scenario({ time, network, failures, open, stallBroker, records }).finally(() =>
    Promise.all(opened.map((one) => one.close())),
  )
  return await time.until(run, { withinMs: SCENARIO_MS_MAX })
}
