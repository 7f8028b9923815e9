import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { emptyImage, type MetadataImage, type PartitionImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { plaintext } from '../../testing/controller-fixture.ts'
import { clusterImage } from '../../testing/plan-image.ts'
import type { AlterIsr } from '../commands/partition-commands.ts'
import { planAlterPartitions } from './isr-plans.ts'

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAQ'
const CONFIG = loadConfig({ overrides: {} }).config

function image(partition: Partial<PartitionImage> = {}, fenced: readonly number[] = []): MetadataImage {
  const one: PartitionImage = {
    index: 0,
    replicas: [1, 2, 3],
    isr: [1, 2],
    leader: 1,
    leaderEpoch: 4,
    partitionEpoch: 7,
    ...partition,
  }
  const partitions = [one, { ...one, index: 1 }]
  const topic = { id: TOPIC, name: 't', internal: false, configs: new Map(), partitions, revision: 1 }
  const brokers = [1, 2, 3].map((id) => {
    const rest = { fenced: fenced.includes(id), lostData: false, epoch: 10 + id, revision: 10 + id }
    return [id, { ...plaintext(id), ...rest }] as const
  })
  return {
    ...emptyImage,
    brokers: new Map(brokers),
    topicsById: new Map([[TOPIC, topic]]),
    partitionsDocuments: new Map([[TOPIC, [{ first: 0, revision: 20, partitions }]]]),
  }
}

const wanted = (isr: readonly number[], fields: Partial<AlterIsr> = {}): AlterIsr => ({
  topicId: TOPIC,
  index: 0,
  leaderEpoch: 4,
  partitionEpoch: 7,
  isr: isr.map((id) => ({ id, brokerEpoch: 10 + id })),
  ...fields,
})

function propose(of: MetadataImage, one: AlterIsr, { brokerId = 1, brokerEpoch = 11 } = {}) {
  const plan = planAlterPartitions(of, [{ brokerId, brokerEpoch, partitions: [one] }], CONFIG)
  const [outcome] = plan.success
  if (outcome instanceof ProtocolError) return outcome.error
  const [state] = outcome!
  return typeof state === 'string' ? state : [state!.isr, state!.leaderEpoch, state!.partitionEpoch, plan.sets.length]
}

test('commits the proposed ISR with the next partition epoch and the same leader epoch', () => {
  assert.deepEqual(propose(image(), wanted([1, 2, 3])), [[1, 2, 3], 4, 8, 1])
  assert.deepEqual(propose(image(), wanted([1])), [[1], 4, 8, 1])
})

test('rejects invalid ISR proposals, and runs the checks in the same order as Kafka', () => {
  const rows: [expected: string, of: MetadataImage, one: AlterIsr, by?: { brokerId?: number; brokerEpoch?: number }][] =
    [
      ['STALE_BROKER_EPOCH', image(), wanted([1, 2, 3]), { brokerEpoch: 10 }],
      ['STALE_BROKER_EPOCH', image(), wanted([1, 2, 3]), { brokerId: 9 }],
      ['UNKNOWN_TOPIC_ID', image(), wanted([1], { topicId: 'AAAAAAAAAAAAAAAAAAAAAg' })],
      ['UNKNOWN_TOPIC_OR_PARTITION', image(), wanted([1], { index: 5 })],
      ['NOT_CONTROLLER', image(), wanted([1], { leaderEpoch: 5 })],
      ['NOT_CONTROLLER', image(), wanted([1], { partitionEpoch: 8 })],
      ['FENCED_LEADER_EPOCH', image(), wanted([1], { leaderEpoch: 3 })],
      ['INVALID_REQUEST', image(), wanted([1]), { brokerId: 2, brokerEpoch: 12 }],
      ['INVALID_REQUEST', image(), wanted([1, 2]), { brokerId: 2, brokerEpoch: 12 }],
      ['STALE_BROKER_EPOCH', image(), wanted([1, 2, 3]), { brokerEpoch: 12 }],
      ['FENCED_LEADER_EPOCH', image(), wanted([1], { leaderEpoch: 3, partitionEpoch: 6, isRepeated: true })],
      ['INELIGIBLE_REPLICA', { ...image(), sessions: clusterImage([], { stopping: [3] }).sessions }, wanted([1, 2, 3])],
      [
        'INELIGIBLE_REPLICA',
        image(),
        wanted([], {
          isr: [
            { id: 1, brokerEpoch: 11 },
            { id: 3, brokerEpoch: 14 },
          ],
        }),
      ],
      ['INVALID_UPDATE_VERSION', image(), wanted([1], { partitionEpoch: 6 })],
      ['INVALID_REQUEST', image(), wanted([1, 9])],
      ['INVALID_REQUEST', image(), wanted([1, 1])],
      ['INVALID_REQUEST', image(), wanted([2])],
      ['INELIGIBLE_REPLICA', image({}, [3]), wanted([1, 2, 3])],
    ]
  for (const [expected, of, one, by] of rows) assert.equal(propose(of, one, by), expected)
})

test('a replica does not join the ISR if its broker epoch differs from the epoch in the proposal (KIP-903)', () => {
  const stale = wanted([1, 2, 3], { isr: [1, 2, 3].map((id) => ({ id, brokerEpoch: id === 3 ? 5 : 10 + id })) })
  assert.equal(propose(image(), stale), 'INELIGIBLE_REPLICA')
  const unknown = wanted([1, 2, 3], { isr: [1, 2, 3].map((id) => ({ id, brokerEpoch: -1 })) })
  assert.deepEqual(propose(image(), unknown), [[1, 2, 3], 4, 8, 1])
})

test('rejecting a retried AlterPartition request bumps the partition epoch to fence earlier attempts of the request', () => {
  const [copy, retry] = [wanted([1, 2, 3]), wanted([1, 2, 3], { isRepeated: true })]
  assert.deepEqual(propose(image({}, [3]), retry), [[1, 2], 4, 8, 1])
  assert.equal(propose(image({ partitionEpoch: 8 }), copy), 'INVALID_UPDATE_VERSION')
  assert.deepEqual(propose(image(), retry), [[1, 2, 3], 4, 8, 1], 'a valid retry is committed')
})

test('batches ISR changes into one write per metadata document, and changes each partition at most once', () => {
  const requests = [
    { brokerId: 1, brokerEpoch: 11, partitions: [wanted([1, 2, 3]), wanted([1], { index: 1 })] },
    { brokerId: 1, brokerEpoch: 11, partitions: [wanted([1])] },
  ]
  const plan = planAlterPartitions(image(), requests, CONFIG)
  assert.equal(plan.sets.length, 1)
  const [first, second] = plan.success
  assert.ok(Array.isArray(first) && Array.isArray(second))
  assert.equal(second[0], 'INVALID_UPDATE_VERSION')
})
