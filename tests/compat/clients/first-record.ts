/**
 * Measures the time from starting a broker until a Python test has consumed its first record in a group, for
 * `ottla start --memory` and for Apache Kafka. Kafka's time includes formatting its directory, and the test creates its
 * topic. Kafka gets the settings and JVM options that make a test fast. Build the package first.
 */
import { ApacheKafka, KAFKA_VERSION, TOOL_JVM } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { BUILT_OTTLA, PYTHON, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const ROUNDS = 3

const TEST = `
import sys, time
from confluent_kafka import Consumer, Producer
servers = {"bootstrap.servers": sys.argv[1]}
if sys.argv[2] == "create":
    from confluent_kafka.admin import AdminClient, NewTopic
    admin = AdminClient(servers)
    admin.create_topics([NewTopic("orders", 3, 1)])["orders"].result()
producer = Producer(servers)
producer.produce("orders", b"two books")
producer.flush()
consumer = Consumer({**servers, "group.id": "billing", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders"])
assert consumer.poll(60).value() == b"two books"
print(time.time() * 1000)
consumer.close()
`

async function timesOf(startMs: number, bootstrap: string, topic: 'create' | 'exists') {
  const readyMs = Date.now() - startMs
  const { output } = await succeed(PYTHON, ['-c', TEST, bootstrap, topic])
  return `ready after ${readyMs} ms, first record after ${Math.round(Number(output) - startMs)} ms`
}

async function ottla(): Promise<string> {
  const startMs = Date.now()
  const options = ['--memory', '--topic', 'orders:3', '--listen', '127.0.0.1:0']
  await using broker = BrokerProcess.of([process.execPath, BUILT_OTTLA, 'start', ...options])
  await broker.ready()
  return await timesOf(startMs, broker.bootstrap, 'exists')
}

async function kafka(): Promise<string> {
  using directory = new TempDirectory('first-record')
  const startMs = Date.now()
  const settings = { 'group.initial.rebalance.delay.ms': '0', 'offsets.topic.num.partitions': '3' }
  await using broker = await ApacheKafka.start({ directory: directory.path, settings, jvm: [...TOOL_JVM, '-Xmx512M'] })
  return await timesOf(startMs, `${broker.host}:${broker.port}`, 'create')
}

for (let round = 1; round <= ROUNDS; round++) {
  console.log(`Ottla: ${await ottla()}`)
  console.log(`Apache Kafka ${KAFKA_VERSION}: ${await kafka()}`)
}
