/** Tests topic creation in a three-machine cluster by clients and commands that specify no replication factor. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { type ConfigResource, describeConfigs, describeTopics } from '@ottla/client/admin'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { needs } from '../../support/debian.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { succeed } from '../../support/processes.ts'

const { skip } = await needs('kcat')
const stack = new AsyncDisposableStack()
after(() => stack.disposeAsync())
const store = stack.use(new MemoryStore())
const brokers: Broker[] = []
for (const id of [1, 2, 3]) {
  const ports = { openStore: async () => new StoreView(store), bootId: () => `machine ${id}` }
  // Each machine has its own IP address.
  const options = { host: `127.0.0.${id}`, port: 0, settings: { 'node.id': `${id}` } }
  brokers.push(stack.use(await Broker.start({ storage: 'memory', ...options, ports })))
}
const bootstrap = brokers.map((broker) => broker.bootstrap).join()
const client = stack.use(await openClient({ bootstrap }))
const ottla = ottlaAt(bootstrap)

async function replicasOf(name: string): Promise<number[]> {
  const [topic] = await describeTopics(client, [name])
  assert.equal(topic!.error, null)
  return topic!.partitions.map(({ replicas }) => replicas.length)
}

async function settingOf(resource: ConfigResource, name: string) {
  const [description] = await describeConfigs(client, [resource], { names: [name] })
  const { value, source } = description!.entries[0]!
  return [value, source]
}

test('a topic that is auto-created by a producer has three replicas', skip ? { skip } : {}, async () => {
  await succeed('kcat', ['-b', bootstrap, '-P', '-t', 'written'], { input: 'hello\n' })
  assert.deepEqual(await replicasOf('written'), [3])
  assert.deepEqual(await settingOf({ type: 'topic', name: 'written' }, 'min.insync.replicas'), ['2', 'default'])
})

test('the brokers report the default replication factor', async () => {
  assert.deepEqual(await settingOf({ type: 'broker', name: '2' }, 'default.replication.factor'), ['3', 'default'])
  assert.equal(await ottla(['topic', 'create', 'a']), 'Created topic a with 1 partition, replication factor 3\n')
})

test('warns about a single-replica topic on a multi-machine cluster, and suggests the command to add replicas', async () => {
  const printed = await ottla(['topic', 'create', 'single', '-p', '2', '-r', '1'])
  const [created, warning, advice] = printed.split('\n')
  assert.equal(created, 'Created topic single with 2 partitions, replication factor 1')
  assert.equal(warning, 'Topic single has replication factor 1: if a broker fails, its partitions are unavailable.')
  const [, command] = /^To add replicas: ottla (.*)$/.exec(advice!)!
  assert.match(await ottla(command!.split(' ')), /2 reassignments have started/)
  await ottla([...command!.split(' '), '--throttle', '50MB'])
  assert.deepEqual(await replicasOf('single'), [3, 3])
  assert.match(await ottla(['topic', 'alter', 'single', '-r', '2']), /Nothing was changed: add --execute/)
  assert.match(await ottla(['topic', 'alter', 'single', '-r', '4'], { code: 1 }), /only 3 brokers/)
  assert.match(await ottla(['topic', 'alter', 'single', '-r', '2', '-s', 'a=b'], { code: 2 }), /Specify either/)
  assert.match(await ottla(['topic', 'alter', 'single', '-s', 'a=b', '--execute'], { code: 2 }), /need --replication/)
  assert.match(await ottla(['topic', 'alter', 'none', '-r', '2'], { code: 4 }), /"none"/)
})

test(
  'an auto-created topic stays readable and writable when its leader’s machine is lost',
  skip ? { skip } : {},
  async () => {
    const [topic] = await describeTopics(client, ['written'])
    const { leader } = topic!.partitions[0]!
    await brokers[leader - 1]![Symbol.asyncDispose]()
    const others = brokers.filter((_, i) => i !== leader - 1).map((broker) => broker.bootstrap)
    await succeed('kcat', ['-b', others.join(), '-P', '-t', 'written'], { input: 'again\n' })
    const read = await succeed('kcat', ['-b', others.join(), '-C', '-t', 'written', '-e', '-q'])
    assert.equal(`${read.output}`, 'hello\nagain\n')
  },
)
