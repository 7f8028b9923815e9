/** Tools for topics and their partitions. */
import { type Action, actionsOf, lacks, wording } from '../action.ts'
import type { Side } from '../side.ts'

const topics = actionsOf('kafka-topics')
const offsets = actionsOf('kafka-get-offsets')
const GUEST = { as: 'guest' }
/**
 * Kafka's tool prints the directories in the order of their hash codes, and the brokers place new replicas differently.
 */
function replicasIn(output: string): string {
  const { brokers } = JSON.parse(/^\{.*/m.exec(output)![0]) as {
    brokers: { broker: number; logDirs: { logDir: string; error: unknown; partitions: object[] }[] }[]
  }
  return brokers
    .flatMap(({ broker, logDirs }) =>
      logDirs.flatMap(({ partitions, ...directory }) =>
        [directory, ...partitions].map((one) => `${broker} ${JSON.stringify(one)}`),
      ),
    )
    .join('\n')
}

const timed = (side: Side) => side.topic('timed', { replicas: '1:2:3,2:3:1', values: ['a', 'b', 'c'], epochMs: 0 })

export const TOPIC_ACTIONS: readonly Action[] = [
  topics(
    '`--create`',
    async (side) => {
      const create = 'kafka-topics --create --topic'
      const configs = '--config retention.ms=1000000 --config cleanup.policy=compact'
      await side.run(`${create} orders --replica-assignment 1:2:3,2:3:1,3:1:2 ${configs}`, /Created topic orders/)
      await side.run(`${create} placed --partitions 2 --replication-factor 2`, /Created topic placed/)
      await side.run(`${create} orders --if-not-exists`, /^$/)
      await side.fail(`${create} orders`, /already exists/)
      await side.fail(`${create} wide --replication-factor 4`, /replication factor/i)
      await side.fail(`${create} wrong --config retention.ms=soon`, /Invalid value soon/)
      await side.fail(`${create} bad/name`, /bad\/name/)
      await side.fail(`${create} denied`, /uthoriz/, GUEST)
    },
    wording(/(?<=topic command : ).*(replication factor|bad\/name).*/),
  ),
  topics('`--list`', async (side) => {
    await side.until('kafka-topics --list --exclude-internal', /^orders\nplaced$/m)
    await side.run('kafka-topics --list', /^\s*$/, GUEST)
  }),
  topics('`--describe`', async (side) => {
    const output = await side.until('kafka-topics --describe --topic orders', /Partition: 2 Leader: 3 Replicas: 3,1,2/)
    await side.run(`kafka-topics --describe --topic-id=${/TopicId: (\S+)/.exec(output)![1]}`, /PartitionCount: 3/)
    await side.run('kafka-topics --describe --topic orders --partition-size-limit-per-response 1', /Partition: 2/)
    await side.run('kafka-topics --describe --topic orders --topics-with-overrides', /retention\.ms=1000000/)
    await side.fail('kafka-topics --describe --topic absent', /does not exist/)
  }),
  topics('`--alter`', async (side) => {
    const alter = 'kafka-topics --alter --topic orders --partitions'
    await side.run(`${alter} 4 --replica-assignment 1:2:3,2:3:1,3:1:2,1:3:2`)
    await side.until('kafka-topics --describe --topic orders', /Partition: 3 Leader: 1 Replicas: 1,3,2/)
    await side.fail(`${alter} 2`, /would not be an increase/)
  }),
  topics('`--delete`', async (side) => {
    await side.run('kafka-topics --delete --topic placed')
    await side.until('kafka-topics --list --exclude-internal', lacks(/placed/))
    await side.run('kafka-topics --delete --topic absent --if-exists')
    await side.fail('kafka-topics --delete --topic absent', /does not exist/)
  }),
  offsets('`--time`, with each kind of timestamp', async (side) => {
    await side.once(timed)
    const expected = { latest: 3, earliest: 0, 'max-timestamp': 2, 'earliest-local': 0, 1500: 1 }
    for (const [time, offset] of Object.entries(expected))
      await side.run(`kafka-get-offsets --topic timed --time ${time}`, new RegExp(`^timed:1:${offset}$`, 'm'))
    for (const time of ['latest-tiered', 'earliest-pending-upload', '9000'])
      await side.run(`kafka-get-offsets --topic timed --time ${time}`, /^$/)
  }),
  offsets('`--topic-partitions`, `--partitions`', async (side) => {
    await side.once(timed)
    await side.run('kafka-get-offsets --topic-partitions timed:0', /^timed:0:3\n$/)
    await side.run('kafka-get-offsets --topic timed --partitions 1', /^timed:1:3\n$/)
    await side.fail('kafka-get-offsets --topic timed', /Could not match any topic-partitions/, GUEST)
  }),
  actionsOf('kafka-delete-records')('`--offset-json-file`', async (side) => {
    await side.topic('trimmed', { replicas: '1:2:3,2:3:1', values: ['a', 'b', 'c'] })
    const deleting = (...offsets: number[]): string => {
      const partitions = offsets.map((offset, partition) => ({ topic: 'trimmed', partition, offset }))
      return `kafka-delete-records --offset-json-file ${side.file('delete.json', { version: 1, partitions })}`
    }
    await side.run(deleting(2, -1), /trimmed-1 low_watermark: 3/)
    await side.run('kafka-get-offsets --topic trimmed --time earliest', /trimmed:0:2\ntrimmed:1:3/)
    await side.run(deleting(9), /OffsetOutOfRangeException/)
    await side.run(deleting(3), /TopicAuthorizationException/, GUEST)
  }),
  actionsOf('kafka-log-dirs')('`--describe`', async (side) => {
    await side.once(timed)
    const describe = 'kafka-log-dirs --describe --topic-list timed'
    await side.run(describe, /"partition":"timed-1","size":[1-9]/, { view: replicasIn })
    await side.run(`${describe} --broker-list 2`, lacks(/"broker":1/), { view: replicasIn })
    await side.fail(describe, /ClusterAuthorizationException/, GUEST)
  }),
]
