import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeOfflineReplicas, offlineReplicasKey, type PartitionImage } from '@ottla/metadata'
import { type Cluster, clusterImage, TOPIC_ID, written } from '../../testing/plan-image.ts'
import { Demotions } from './demotions.ts'

interface Case extends Cluster {
  /** In the order in which they became slow. */
  readonly slow?: readonly number[]
  readonly damaged?: readonly number[]
  readonly failing?: readonly number[]
  readonly offline?: readonly number[]
  readonly partition?: Partial<PartitionImage>
  readonly minimum?: number
}

const racks = (names: string) => Object.fromEntries(Array.from(names, (rack, at) => [at + 1, { rack }]))
const FOUR = { replicas: [1, 2, 3, 4], isr: [1, 2, 3, 4] }

const CASES: [what: string, given: Case, ofBrokerOne: 'stays' | 'follows' | 'leaves'][] = [
  ['slow beside two healthy ones', { slow: [1] }, 'leaves'],
  ['healthy beside a slow one', { slow: [2] }, 'stays'],
  ['slow and needed for the minimum', { slow: [1], minimum: 3 }, 'stays'],
  ['slow and one of two', { slow: [1], minimum: 1, partition: { isr: [1, 2] } }, 'stays'],
  ['slow beside one that is stopping', { slow: [1], stopping: [2] }, 'stays'],
  ['slow beside one without a session', { slow: [1], sessions: [1, 2] }, 'stays'],
  ['slow beside a full one', { slow: [1], cannotWrite: [2] }, 'stays'],
  ['slow beside a failing one', { slow: [1], failing: [2] }, 'stays'],
  ['slow beside another slow one', { slow: [1, 2] }, 'stays'],
  ['slow before another host', { slow: [1, 4] }, 'leaves'],
  ['slow after another host', { slow: [4, 1] }, 'stays'],
  ['slow after a broker of its own host', { slow: [4, 1], hosts: 'abca' }, 'leaves'],
  ['slow beside two of one host', { slow: [1], hosts: 'abbc' }, 'stays'],
  ['slow beside two of another rack', { slow: [1], registrations: racks('abb') }, 'stays'],
  ['slow beside two racks', { slow: [1], registrations: racks('abc') }, 'leaves'],
  ['slow in the only rack', { slow: [1], registrations: racks('aaa') }, 'leaves'],
  ['slow and a target of a move', { slow: [1], partition: { ...FOUR, removingReplicas: [4] } }, 'stays'],
  ['slow and being moved away', { slow: [1], partition: { ...FOUR, removingReplicas: [1] } }, 'leaves'],
  ['slow according to an earlier process', { slow: [1], registrations: { 1: { epoch: 99 } } }, 'stays'],
  ['damaged beside healthy ones', { damaged: [1] }, 'follows'],
  ['damaged like all others', { damaged: [1, 2, 3] }, 'stays'],
  ['failing beside a slow one', { failing: [1], slow: [2], minimum: 1, partition: { isr: [1, 2] } }, 'leaves'],
  ['failing and needed for the minimum', { failing: [1], minimum: 3 }, 'follows'],
  ['failing beside a failing and a healthy one', { failing: [1, 2] }, 'leaves'],
  ['failing beside no readable one', { failing: [1, 2], offline: [3] }, 'stays'],
]

for (const [
  what,
  { slow = [], damaged = [], failing = [], offline = [], partition = {}, minimum = 2, ...cluster },
  expected,
] of CASES) {
  test(`a replica that is ${what} ${expected}`, () => {
    const listed = new Map([[TOPIC_ID, new Set([0])]])
    const puts = [...slow, ...damaged, ...failing, ...offline].map((id) => {
      const value = encodeOfflineReplicas({
        epoch: 10 + id,
        replicas: offline.includes(id) ? listed : new Map(),
        ...(damaged.includes(id) && { damaged: listed }),
        ...(failing.includes(id) && { failing: listed }),
        ...(slow.includes(id) && { slow: { since: slow.indexOf(id), replicas: listed } }),
      })
      return { key: offlineReplicasKey(id), value }
    })
    const image = written(clusterImage([partition, {}], { brokers: [1, 2, 3, 4], ...cluster }), [
      { ifRevision: [], puts, deletes: [] },
    ])
    const demotions = Demotions.of(image)!
    const outcomes = image.topicsById.get(TOPIC_ID)!.partitions.map((state) => {
      const one = { topicId: TOPIC_ID, state, minInSyncReplicas: minimum }
      return [demotions.isPassedOver(1, one), demotions.isKeptOutOfIsr(1, one)]
    })
    assert.deepEqual(outcomes, [
      [expected !== 'stays', expected === 'leaves'],
      [false, false],
    ])
  })
}
