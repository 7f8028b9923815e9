import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import type { MetadataImage, PartitionImage } from '@ottla/metadata'
import { type Cluster, clusterImage, livenessPlan, partitionIn, TOPIC_ID, written } from '../../testing/plan-image.ts'
import {
  brokersOnStoppingHosts,
  domainCount,
  hostOfBroker,
  independentCount,
  partitionsSharingHost,
} from './broker-hosts.ts'

/** Returns a cluster with one broker for each letter, on the host of that name. The ids are 1, 2 and so on. */
function onHosts(hosts: string, partitions: Partial<PartitionImage>[] = [], cluster: Cluster = {}): MetadataImage {
  return clusterImage(partitions, { brokers: Array.from(hosts, (_, i) => i + 1), hosts, ...cluster })
}

function reconciled(image: MetadataImage): PartitionImage {
  const { config } = loadConfig({ overrides: {} })
  return partitionIn(written(image, livenessPlan(image, { config, isGraceOver: true, seenSessions: new Map() })))
}

test('the host of a broker is that of the listener on which the brokers reach the controller', () => {
  const listener = (name: string, host: string) => ({ name, host, port: 1, securityProtocol: 'PLAINTEXT' }) as const
  const registrations = { 1: { listeners: [listener('OUT', 'lb'), listener('IN', 'A.')] }, 2: { listeners: [] } }
  const image = onHosts('ab', [], { registrations })
  const hosts = [1, 2, 3].map((id) => hostOfBroker({ ...image, controllerListener: 'IN' }, id))
  assert.deepEqual(hosts, ['a', undefined, undefined])
  assert.equal(hostOfBroker(image, 1), 'lb')
})

test('failure domains are hosts, unless there is only one', () => {
  assert.deepEqual(
    ['abc', 'aabb', 'aaa'].map((hosts) => domainCount(onHosts(hosts))),
    [3, 2, 3],
  )
  assert.equal(domainCount(onHosts('aab'), [1, 2]), 1)
  const withoutAddress = { registrations: { 3: { listeners: [] }, 4: { listeners: [] } } }
  assert.equal(domainCount(onHosts('aabb', [], withoutAddress)), 4)
  assert.equal(domainCount(onHosts('abcc', [], withoutAddress)), 4)
})

test('a name that spans racks is no failure domain', () => {
  const count = (racks: string) =>
    domainCount(
      onHosts('aabb', [], { registrations: Object.fromEntries(Array.from(racks, (rack, i) => [i + 1, { rack }])) }),
    )
  assert.deepEqual(['xxyy', 'xyxx', 'xyxy'].map(count), [2, 3, 4])
})

test('the brokers of one brokers.per.host count once, even while they are down', () => {
  assert.equal(independentCount(onHosts('aabbb', [], { brokers: [1, 1001, 2, 1002, 3], fenced: [2, 1002] })), 3)
  assert.equal(independentCount(onHosts('abc', [], { brokers: [1, 1001, 2001] })), 3)
})

test('a stopping broker hands its partitions to another host, before the other brokers of its host have announced their shutdown', () => {
  const image = onHosts('aab', [{}], { stopping: [1] })
  assert.deepEqual([...brokersOnStoppingHosts(image)], [1, 2])
  assert.equal(reconciled(image).leader, 3)
  assert.equal(reconciled(onHosts('aaa', [{}], { stopping: [1] })).leader, 2)
})

const TWO_EACH = [1, 1001, 2, 1002, 3, 1003]

// biome-ignore format: a table
const INTERNAL: [rule: string, hosts: string, brokers: number[], fenced: number[], replicas: number[]][] = [
  ['gains a replica on each of three hosts', 'aabbcc', TWO_EACH, [], [1, 2, 3]],
  ['gains no second replica on a host', 'aabb', TWO_EACH.slice(0, 4), [], [1, 2]],
  ['waits for a host that is down', 'aabbcc', TWO_EACH, [3, 1003], [1, 2]],
  ['waits for the other hosts of a new cluster', 'aaa', [1, 1001, 2001], [], [1]],
  ['gains replicas on the only host, if its brokers were set up separately', 'aaaa', [1, 2, 3, 4], [], [1, 2, 3]],
  ['spreads over three hosts with such brokers', 'aabbcc', [1, 2, 3, 4, 5, 6], [], [1, 3, 5]],
  ['gains three replicas on two hosts with such brokers', 'aab', [1, 2, 3], [], [1, 3, 2]],
  ['counts similar ids on different hosts', 'abc', [1, 1001, 2001], [], [1, 1001, 2001]],
]

for (const [rule, hosts, brokers, fenced, replicas] of INTERNAL) {
  test(`an internal topic ${rule}`, () => {
    const image = onHosts(hosts, [{ replicas: [1], isr: [1] }], { brokers, fenced })
    const topic = { ...image.topicsById.get(TOPIC_ID)!, name: '__consumer_offsets' }
    const internal = { ...image, topicsById: new Map([[TOPIC_ID, topic]]) }
    assert.deepEqual(reconciled(internal).replicas, replicas)
  })
}

// biome-ignore format: a table
const SHARING: [rule: string, hosts: string, partition: Partial<PartitionImage>, count: number][] = [
  ['two replicas on a host are counted', 'aab', {}, 1],
  ['only the leader counts them', 'aab', { leader: 3 }, 0],
  ['replicas on different hosts are not counted', 'abcc', {}, 0],
  ['a move within a host is not counted', 'aab', { addingReplicas: [2], removingReplicas: [1] }, 0],
  ['nothing is counted if the cluster is on one host', 'aaa', {}, 0],
]

for (const [rule, hosts, partition, count] of SHARING) {
  test(rule, () => assert.equal(partitionsSharingHost(onHosts(hosts, [partition]), 1), count))
}
