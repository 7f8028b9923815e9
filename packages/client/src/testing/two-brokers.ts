/** A cluster with two of everything, in fake time, for the cases of operations that change it. */
import type { TestContext } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Broker } from '@ottla/broker'
import { loadedApis } from '@ottla/broker/testing/loaded-apis.ts'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import type { Acl } from '@ottla/protocol'
import { createAcls, listAcls } from '../admin/acls.ts'
import { alterGroupOffsets, groupPositions } from '../admin/group-offsets.ts'
import { createTopics, deleteTopics, listTopics } from '../admin/topics.ts'
import { listUserCredentials } from '../admin/users.ts'
import { openClient } from '../client.ts'
import { GroupConsumer } from '../consumer/group-consumer.ts'
import { listOffsets } from '../offsets.ts'
import { Producer } from '../producer/producer.ts'
import { Intercepts } from './intercepts.ts'

export const FIRST = 'own:9092'
export const SECOND = 'other:9092'
/** Everything is allowed until a resource has an ACL. */
export const OPEN_AUTHORIZER = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
}
const SETTINGS = {
  ...OPEN_AUTHORIZER,
  'log.retention.ms': '-1',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
}
const SCENARIO_MS_MAX = 600_000

export type TwoBrokers = Awaited<ReturnType<typeof start>>

/** Returns the body of a test. Time advances by itself while the scenario waits. */
export function onTwoBrokers(
  scenario: (cluster: TwoBrokers) => Promise<void>,
  settings: Readonly<Record<string, string>> = {},
): (t: TestContext) => Promise<void> {
  return async (t) => {
    await loadedApis()
    const time = new FakeTime({ isAlone: true })
    const run = async (): Promise<void> => {
      await using stack = new AsyncDisposableStack()
      await scenario(await start(t, { time, stack, more: settings }))
    }
    await time.until(run(), { withinMs: SCENARIO_MS_MAX })
  }
}

/** Parses an ACL such as `ann allow read topic a`. Without a name, the resource is the cluster. */
export function aclOf(text: string): Acl {
  const [user, permission, operation, resourceType, resourceName = 'kafka-cluster'] = text.split(' ')
  const principal = `User:${user}`
  return { principal, host: '*', permission, operation, resourceType, resourceName, patternType: 'literal' } as Acl
}

export function aclText({ principal, permission, operation, resourceType, resourceName }: Acl): string {
  return `${principal.replace('User:', '')} ${permission} ${operation} ${resourceType} ${resourceName}`
}

/** Parses offsets such as `a0=1 b1=2`. */
export function offsetsOf(text: string): { topic: string; partition: number; offset: number }[] {
  return text.split(' ').map((one) => ({ topic: one[0]!, partition: Number(one[1]), offset: Number(one.slice(3)) }))
}

/** Returns Kafka's name of an error, or else its message. */
export function reasonOf(error: (Error & { readonly error?: string }) | null): string {
  return error === null ? 'done' : (error.error ?? error.message)
}

async function start(
  t: TestContext,
  { time, stack, more }: { time: FakeTime; stack: AsyncDisposableStack; more: object },
) {
  const store = new MemoryStore()
  const network = new MemoryNetwork({ timers: time })
  const portsOn = (host: string, seed: number) => {
    return { clock: time, timers: time, random: seededRandom(seed), network: network.join(host) }
  }
  const startBroker = async (host: string, id: number) => {
    const ports = { ...portsOn(host, id), logger: new MemoryLogger(), openStore: async () => new StoreView(store) }
    const settings = { ...SETTINGS, ...more, 'node.id': `${id}` }
    return stack.use(await Broker.start({ storage: 'memory', host, port: 9092, settings, ports }))
  }
  await startBroker('own', 1)
  const second = await startBroker('other', 2)
  const client = stack.use(await openClient({ bootstrap: FIRST, ports: portsOn('client', 3) }))
  const faults = stack.adopt(new Intercepts(t), (one) => one.clear())
  const append = async (topic: string, timesMs: readonly number[]): Promise<void> => {
    await using producer = new Producer(client)
    const records = [0, 1].flatMap((partition) =>
      timesMs.map((timestampMs) => ({ partition, value: 'x', timestampMs })),
    )
    await producer.sendBatch(topic, records)
  }
  const fill = async (...names: string[]): Promise<void> => {
    await createTopics(
      client,
      names.map((name) => ({ name, assignments: [[1], [2]] })),
    )
    for (const name of names) await append(name, [1_000, 2_000, 3_000, 4_000])
  }
  return {
    time,
    network,
    client,
    faults,
    /** Appends records with these timestamps to both partitions. */
    append,
    /** Creates topics with one partition on each broker. Each partition has four records, of the seconds 1 to 4. */
    fill,
    async recreate(name: string): Promise<void> {
      await deleteTopics(client, [name])
      await client.metadata.refresh()
      await fill(name)
    },
    async stopSecond(): Promise<void> {
      await second[Symbol.asyncDispose]()
      await client.metadata.refresh()
    },
    /** Denies everyone one operation, such as `delete topic a`. */
    deny: (what: string) => createAcls(client, [`* deny ${what}`, what.replace(/\w+/, '* allow all')].map(aclOf)),
    commit: (group: string, offsets: string) => alterGroupOffsets(client, group, { offsets: offsetsOf(offsets) }),
    async join(group: string, topic: string): Promise<GroupConsumer> {
      const member = stack.use(await GroupConsumer.join(client, { group, topics: [topic], autoCommit: false }))
      await member.ready()
      return member
    },
    async starts(topic: string, partitions = [0, 1]): Promise<string> {
      const queries = partitions.map((partition) => ({ topic, partition, at: 'beginning' as const }))
      return (await listOffsets(client, queries)).map(({ offset }) => offset).join(' ')
    },
    async committed(group: string): Promise<string> {
      const rows = await groupPositions(client, group, {})
      return sorted(rows.map(({ topic, partition, offset }) => `${topic}${partition}=${offset}`))
    },
    topics: async () =>
      sorted((await listTopics(client)).flatMap(({ name, isInternal }) => (isInternal ? [] : [name]))),
    /** Such as `ann:256 ann:512`. */
    users: async () =>
      sorted((await listUserCredentials(client)).map((one) => `${one.user}:${one.mechanism.slice(-3)}`)),
    /** Omits those of `deny`. */
    acls: async () =>
      (await listAcls(client))
        .map(aclText)
        .filter((text) => !text.startsWith('*'))
        .sort(),
  }
}

function sorted(words: readonly string[]): string {
  return words.toSorted().join(' ')
}
