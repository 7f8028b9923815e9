/** Creates a topic, changes a setting, and prints the state of the cluster. */
import { Kafka } from 'ottla'

const kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
const admin = await kafka.admin()

await admin.createTopics([{ name: 'events', partitions: 3, configs: { 'retention.ms': '1000' } }])

const resource = { type: 'topic', name: 'events' } as const
const changes = [{ name: 'retention.ms', operation: 'set', value: '2000' }] as const
await admin.incrementalAlterConfigs([{ resource, changes }])
const [settings] = await admin.describeConfigs([resource], { names: ['retention.ms'] })
console.log('retention.ms', settings?.entries[0]?.value)

for (const { name, partitions } of await admin.listTopics()) console.log(name, partitions.length)
for (const { groupId, state } of await admin.listGroups()) {
  const lags = (await admin.listGroupOffsets(groupId)).map(({ lag }) => lag)
  console.log(
    groupId,
    state,
    'lag',
    lags.reduce((sum, lag) => sum + lag, 0),
  )
}
await kafka.close()
