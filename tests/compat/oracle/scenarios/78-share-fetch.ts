/** ShareFetch (78) and ShareAcknowledge (79): what share consumers (KIP-932) receive from a partition leader. */

import type { RequestInputOf } from '@ottla/protocol'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import { batch } from '../batches.ts'
import { read, settings, write } from '../requests-of-clients.ts'
import { alterGroup } from '../requests-of-groups.ts'
import { call, type RequestStep, type Scenario, type StepOptions, scenario } from '../scenario.ts'

const profile = 'shares'
const a = { a: {} }
const [GAP, ACCEPT, RELEASE, REJECT, RENEW] = [0, 1, 2, 3, 4]
const THREE_BATCHES = [
  write(batch({ records: ['one', 'two'] })),
  write(batch({ records: ['three'] })),
  write(batch({ records: ['four', 'five', 'six'] })),
]

/** An acknowledgement batch: the first offset, the last offset, and the acknowledge types. */
type Ack = readonly [first: number, last: number, ...types: number[]]

interface Text extends Partial<RequestInputOf<typeof ShareFetch>> {
  readonly acks?: readonly Ack[]
  readonly partition?: number
  readonly topic?: string
}

function topicsOf({ acks = [], partition = 0, topic = '@a' }: Text) {
  const acknowledgementBatches = acks.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => {
    return { firstOffset, lastOffset, acknowledgeTypes }
  })
  return [{ topicId: topic, partitions: [{ partitionIndex: partition, acknowledgementBatches }] }]
}

/** A ShareFetch request for the first partition of `@a`, with this share session epoch. */
function fetch(epoch: number, text: Text = {}, options: StepOptions = {}): RequestStep {
  const { acks: _, partition: __, topic: ___, ...fields } = text
  const request = {
    groupId: '@g',
    memberId: 'm',
    shareSessionEpoch: epoch,
    maxWaitMs: 100,
    minBytes: 1,
    maxRecords: 100,
    batchSize: 100,
    topics: topicsOf(text),
    forgottenTopicsData: [],
    ...fields,
  }
  return call(ShareFetch, request, options)
}

function acknowledge(epoch: number, acks: readonly Ack[], text: Text & { isRenewAck?: boolean } = {}): RequestStep {
  const { groupId = '@g', memberId = 'm', isRenewAck = false } = text
  const request = { groupId, memberId, shareSessionEpoch: epoch, isRenewAck, topics: topicsOf({ ...text, acks }) }
  return call(ShareAcknowledge, request)
}

/** A group that starts at the earliest offset, and whose state the coordinator has initialized. */
function group(changes: Readonly<Record<string, string>> = {}): RequestStep[] {
  const beat = (memberEpoch: number, options: StepOptions): RequestStep => {
    const request = { groupId: '@g', memberId: 'm', memberEpoch, rackId: null, subscribedTopicNames: ['@a'] }
    return call(ShareGroupHeartbeat, request, { version: 1, on: 'group', ...options })
  }
  const isAssigned = ({ assignment }: { assignment: { topicPartitions: readonly unknown[] } | null }): boolean =>
    assignment !== null && assignment.topicPartitions.length > 0
  return [alterGroup({ 'share.auto.offset.reset': 'earliest', ...changes }), beat(0, { until: isAssigned as never })]
}

const hasRecords = ({ responses }: { responses: { partitions: { records: Buffer | null }[] }[] }): boolean =>
  (responses[0]?.partitions[0]?.records?.length ?? 0) > 0

const isAnswered = ({ responses }: { responses: readonly unknown[] }): boolean => responses.length > 0

/** The first fetch of a group waits until the state is loaded. */
const first = fetch(0, { maxWaitMs: 2000 })

const DELIVERIES: readonly Scenario[] = [
  scenario(ShareFetch, 'records are delivered once, and again after a release', {
    covers: ['10.8', '10.9', '10.13'],
    profile,
    topics: a,
    steps: [
      ...[...THREE_BATCHES, ...group(), first],
      fetch(1),
      fetch(2, { acks: [[0, 1, ACCEPT]] }),
      fetch(3, { acks: [[2, 3, RELEASE]], maxWaitMs: 2000 }),
      fetch(4, { acks: [[2, 5, ACCEPT, REJECT, GAP, ACCEPT]] }),
      fetch(5, { acks: [[5, 5, ACCEPT]] }),
    ],
  }),
  scenario(ShareFetch, 'whole batches, or no more records than were asked for', {
    covers: ['10.11'],
    profile,
    topics: a,
    steps: [
      ...[...THREE_BATCHES, ...group()],
      fetch(0, { maxRecords: 1, shareAcquireMode: 1, maxWaitMs: 2000 }),
      fetch(1, { maxRecords: 1 }),
      fetch(2, { maxRecords: 1 }),
      fetch(3, { maxRecords: 0 }),
      fetch(4, { maxBytes: 0 }),
      fetch(5, { maxRecords: 2, shareAcquireMode: 1 }),
      fetch(6),
    ],
  }),
  scenario(ShareFetch, 'a consumer that leaves gives its records back', {
    covers: ['10.9'],
    profile,
    topics: a,
    steps: [
      ...[...THREE_BATCHES, ...group(), first],
      fetch(1),
      fetch(-1, { acks: [[0, 0, ACCEPT]] }),
      fetch(2),
      fetch(0, { memberId: 'n', maxWaitMs: 2000 }, { on: 'other' }),
    ],
  }),
]

/** The first record is delivered until the delivery count limit is reached, and the second record is rejected. */
const GIVEN_UP = [
  write(batch({ records: ['one', 'two', 'three'] })),
  ...group({ 'share.delivery.count.limit': '2' }),
  first,
  fetch(1, { acks: [[0, 2, RELEASE, REJECT, RELEASE]], maxWaitMs: 2000 }),
  fetch(2, { acks: [[0, 0, RELEASE]] }),
  fetch(3, { acks: [[2, 2, ACCEPT]] }),
]

const GROUP = 32
const letters = (topic: string, ...names: string[]): RequestStep =>
  settings({ type: GROUP, name: topic, keys: ['errors.deadletterqueue.topic.name', ...names] })

const GIVING_UP: readonly Scenario[] = [
  scenario(ShareFetch, 'records that are given up', { covers: ['10.13'], profile, topics: a, steps: GIVEN_UP }),
  scenario(ShareFetch, 'dead letters', {
    covers: ['10.13'],
    profile,
    topics: { a: {}, dead: { configs: { 'errors.deadletterqueue.group.enable': 'true' } } },
    steps: [
      call(IncrementalAlterConfigs, ({ topic }) => {
        const values = {
          'errors.deadletterqueue.topic.name': topic('dead'),
          'errors.deadletterqueue.copy.record.enable': 'true',
        }
        const configs = Object.entries(values).map(([name, value]) => ({ name, value, configOperation: 0 }))
        return { resources: [{ resourceType: GROUP, resourceName: '@g', configs }], validateOnly: false }
      }),
      letters('@g', 'errors.deadletterqueue.copy.record.enable'),
      ...GIVEN_UP,
      read({ topic: '@dead', offset: 1 }, { until: hasRecords as never }),
      read({ topic: '@dead' }),
    ],
  }),
  scenario(ShareAcknowledge, 'a lock that may not be renewed', {
    covers: ['10.14'],
    versions: [2, 2],
    profile,
    topics: a,
    steps: [
      ...[...THREE_BATCHES, ...group({ 'share.renew.acknowledge.enable': 'false' }), first],
      fetch(1),
      acknowledge(2, [[0, 5, RENEW]], { isRenewAck: true }),
      fetch(3, { isRenewAck: true, maxBytes: 0, minBytes: 0, maxRecords: 0, maxWaitMs: 0, acks: [[0, 0, RENEW]] }),
    ],
  }),
]

const REFUSALS: readonly Scenario[] = [
  scenario(ShareFetch, 'sessions and members that cannot be', {
    covers: ['10.8', '10.9'],
    profile,
    topics: a,
    steps: [
      ...group(),
      fetch(1),
      fetch(-1),
      fetch(0, { acks: [[0, 0, ACCEPT]] }),
      fetch(0, { memberId: '' }),
      fetch(0, { memberId: 'm'.repeat(37) }),
      // Kafka omits partitions until it has loaded their state.
      fetch(0, {}, { until: isAnswered as never }),
      fetch(2),
      fetch(1),
    ],
  }),
  scenario(ShareFetch, 'topics and partitions that are not there', {
    covers: ['10.10'],
    profile,
    topics: a,
    steps: [...group(), fetch(0, { partition: 7 }), first, fetch(1, { topic: 'b3R0bGFfdW5rbm93bl9pZA' })],
  }),
  scenario(ShareAcknowledge, 'acknowledgements that cannot be', {
    covers: ['10.12', '10.14', '10.15'],
    profile,
    topics: a,
    steps: [
      ...[...THREE_BATCHES, ...group(), first],
      fetch(1),
      acknowledge(2, [[1, 0, ACCEPT]]),
      acknowledge(3, [
        [2, 3, ACCEPT],
        [0, 1, ACCEPT],
      ]),
      acknowledge(4, [[0, 1]]),
      acknowledge(5, [[0, 2, ACCEPT, ACCEPT]]),
      acknowledge(6, [[0, 0, RENEW]]),
      acknowledge(7, [[0, 0, 9]]),
      acknowledge(8, [[0, 9, ACCEPT]]),
      acknowledge(9, [[7, 9, ACCEPT]]),
      acknowledge(10, [[0, 5, ACCEPT]], { partition: 7 }),
      acknowledge(11, [[0, 5, ACCEPT]], { topic: 'b3R0bGFfdW5rbm93bl9pZA' }),
      acknowledge(0, [[0, 5, ACCEPT]]),
      acknowledge(99, [[0, 5, ACCEPT]]),
      acknowledge(1, [[0, 5, ACCEPT]], { memberId: 'n' }),
      acknowledge(12, [[0, 5, ACCEPT]]),
      acknowledge(13, [[0, 5, ACCEPT]]),
    ],
  }),
  scenario(ShareAcknowledge, 'a lock that is renewed', {
    covers: ['10.12'],
    versions: [2, 2],
    profile,
    topics: a,
    steps: [
      ...[...THREE_BATCHES, ...group(), first],
      fetch(1),
      acknowledge(2, [[0, 5, RENEW]], { isRenewAck: true }),
      acknowledge(3, [[0, 1, RENEW, ACCEPT]], { isRenewAck: true }),
      fetch(4, { isRenewAck: true }),
      fetch(4, { isRenewAck: true, maxBytes: 0, minBytes: 0, maxRecords: 0, maxWaitMs: 0, acks: [[0, 0, RENEW]] }),
    ],
  }),
]

export const SHARE_CONSUMERS: readonly Scenario[] = [...DELIVERIES, ...GIVING_UP, ...REFUSALS]
