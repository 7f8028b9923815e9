/**
 * Tests Apache Kafka's share consumers against a broker process: the Java client, whose consumers accept, reject and
 * release records, and the console tool. Needs `java`, and Apache Kafka's jars, which tools/run.ts fetches.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { systemClock } from '@ottla/base/time'
import { DELIVER_AT_HEADER } from '@ottla/broker/testing/internals.ts'
import { errorName } from '@ottla/protocol'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { kafkaJars, kafkaObstacle } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { succeed } from '../../support/processes.ts'
import { batchOf, connect, createTopic, produce } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const MEMBERS = new URL('../../support/clients/ShareMembers.java', import.meta.url).pathname
const RECORDS = 600
const CONSUMERS = 3
const DELIVERIES_MAX = 5
const [GROUP_RESOURCE, SET] = [32, 0]

const obstacle = kafkaObstacle()

/** The delay exceeds the startup time of a Java program. One record in `DELAYED_ONE_IN` is delayed. */
const DELAY_MS = 4_000
const DELAYED_ONE_IN = 20

function delayed(value: number, dueMs: number): Buffer {
  const builder = new BatchBuilder()
  const headers = [{ key: DELIVER_AT_HEADER, value: String(dueMs) }]
  builder.append({ timestampMs: systemClock.wallMs(), key: null, value: String(value), headers })
  return Buffer.from(builder.build())
}

/** The expected outcomes of a record: see `typeOf` in ShareMembers.java. */
function expectedOf(value: number): string[] {
  if (value % 50 === 1) return Array.from({ length: DELIVERIES_MAX }, () => 'release')
  if (value % 10 === 0) return ['reject']
  return value % 7 === 0 ? ['release', 'accept'] : ['accept']
}

describe('share groups with Apache Kafka clients', obstacle === null ? {} : { skip: obstacle }, () => {
  test('each available record is accepted, rejected or archived exactly once, and a later consumer receives the remaining records', async () => {
    using directory = new TempDirectory('share-groups')
    await using broker = await BrokerProcess.start({ dataDir: directory.path })
    const connection = await connect(broker)
    await createTopic(connection, { name: 'jobs', partitions: 3 })
    const configs = [
      { name: 'share.auto.offset.reset', value: 'earliest', configOperation: SET },
      { name: 'share.delivery.count.limit', value: `${DELIVERIES_MAX}`, configOperation: SET },
    ]
    const resources = [{ resourceType: GROUP_RESOURCE, resourceName: 'workers', configs }]
    const altered = await connection.request(IncrementalAlterConfigs, { resources, validateOnly: false })
    assert.equal(errorName(altered.responses[0]!.errorCode), 'NONE')
    const dueMs = systemClock.wallMs() + DELAY_MS
    const isDelayed = (value: number): boolean => value % DELAYED_ONE_IN === 0
    for (let value = 0; value < RECORDS; value++) {
      const batch = isDelayed(value) ? delayed(value, dueMs) : batchOf([String(value)])
      await produce(connection, { topic: 'jobs', partition: value % 3 }, batch)
    }
    const classPath = ['-Xmx256M', '-cp', `${await kafkaJars()}/*`]
    const group = [broker.bootstrap, 'workers', 'jobs']
    const javaArgs = [...classPath, MEMBERS, ...group, String(CONSUMERS), String(RECORDS)]
    const { output } = await succeed('java', javaArgs)
    const rows = String(output)
      .trim()
      .split('\n')
      .map((line) => line.split(' ') as [string, string, string, string, string])
    const byValue = Map.groupBy(rows, ([, value]) => Number(value))
    for (let value = 0; value < RECORDS; value++) {
      const deliveries = (byValue.get(value) ?? []).toSorted((a, b) => Number(a[2]) - Number(b[2]))
      assert.deepEqual(
        deliveries.map(([, , , type]) => type),
        expectedOf(value),
        `record ${value}`,
      )
      assert.deepEqual(
        deliveries.map(([, , count]) => Number(count)),
        deliveries.map((_, i) => i + 1),
        `record ${value}`,
      )
    }
    const early = rows.filter(([, value, , , atMs]) => isDelayed(Number(value)) && Number(atMs) < dueMs)
    assert.deepEqual(early, [], 'No record is delivered before it is due')
    assert.equal(new Set(rows.map(([member]) => member)).size, CONSUMERS, 'Every consumer has processed records')
    await produce(connection, { topic: 'jobs' }, batchOf(['the next']))
    const tool = 'org.apache.kafka.tools.consumer.ConsoleShareConsumer'
    const toolArgs = [
      '--bootstrap-server',
      broker.bootstrap,
      '--topic',
      'jobs',
      '--group',
      'workers',
      '--max-messages',
      '1',
    ]
    const shown = await succeed('java', [...classPath, tool, ...toolArgs])
    assert.match(String(shown.output), /^the next$/m)
  })
})
