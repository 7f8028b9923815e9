import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { ProtocolError } from '@ottla/protocol'
import { ShareOffsets, type ShareOffsetsOptions } from './share-offsets.ts'

test('altering offsets returns an error if the group coordinator fails to record the change', async () => {
  const time = new FakeTime()
  const partitions = new Map([['t', new Set([0])]])
  const outcomes = [
    async () => ({ change: {}, stateEpoch: 2, partitions }),
    () => Promise.reject(new ProtocolError('COORDINATOR_NOT_AVAILABLE')),
    () => Promise.reject(new ProtocolError('NOT_COORDINATOR')),
  ]
  const groups = {
    submit: () => outcomes.shift()!(),
    topic: { ledPartitionOf: () => undefined, summary: async () => ({ startOffset: -1 }) },
  }
  const states = { initialize: async () => undefined, summary: async () => ({ startOffset: -1 }) }
  const parts = { groups, states, timers: time, logger: { debug: () => undefined } }
  const offsets = new ShareOffsets(parts as unknown as ShareOffsetsOptions)
  const altered = offsets.alter('g', new Map([['t', new Map([[0, 5]])]]))
  await assert.rejects(time.until(altered), { error: 'NOT_COORDINATOR' })
})

test('retries completing an offset change after a coordinator error if the broker is still the partition leader', async () => {
  const time = new FakeTime()
  let attempts = 0
  const submit = async () => (++attempts < 3 ? Promise.reject(new ProtocolError('NOT_COORDINATOR')) : null)
  const groups = { submit, topic: { ledPartitionOf: () => ({}) } }
  const parts = {
    groups,
    states: { initialize: async () => undefined },
    timers: time,
    logger: { debug: () => undefined },
  }
  const offsets = new ShareOffsets(parts as unknown as ShareOffsetsOptions)
  const partitions = new Map([['t', new Set([0])]])
  offsets.initialize({ groupId: 'g', change: {}, stateEpoch: 2, partitions, younger: new Map() })
  await time.settle()
  assert.equal(attempts, 1, 'A retry waits for its backoff')
  await time.run(10_000)
  assert.equal(attempts, 3)
})

test('partitions created after the group start at the log start offset, and older partitions use share.auto.offset.reset', async () => {
  const time = new FakeTime()
  const starts: [number, number][] = []
  const groups = { submit: async () => null }
  const initialize = async ({ partition }: { partition: number }, { startOffset }: { startOffset: number }) =>
    void starts.push([partition, startOffset])
  const offsets = new ShareOffsets({ groups, states: { initialize }, timers: time } as unknown as ShareOffsetsOptions)
  const partitions = new Map([['t', new Set([0, 1])]])
  const younger = new Map([['t', new Set([1])]])
  offsets.initialize({ groupId: 'g', change: {}, stateEpoch: 2, partitions, younger })
  await time.settle()
  assert.deepEqual(starts, [
    [0, -1],
    [1, 0],
  ])
})

test('an offset change that is fenced after a coordinator reload does not block the next change', async () => {
  const time = new FakeTime()
  const epochs: number[] = []
  const groups = {
    submit: () => Promise.reject(new ProtocolError('FENCED_STATE_EPOCH')),
    topic: { ledPartitionOf: () => ({}) },
  }
  const initialize = async (_: unknown, { stateEpoch }: { stateEpoch: number }) => void epochs.push(stateEpoch)
  const offsets = new ShareOffsets({ groups, states: { initialize }, timers: time } as unknown as ShareOffsetsOptions)
  const partitions = new Map([['t', new Set([0])]])
  for (const stateEpoch of [2, 3])
    offsets.initialize({ groupId: 'g', change: {}, stateEpoch, partitions, younger: new Map() })
  await time.run(10_000)
  assert.deepEqual(epochs, [2, 3])
})

test('each partition of each topic gets its own start offset, outcome and description', async () => {
  type Id = { topicId: string; partition: number }
  const partitions = new Map(['t', 'u'].map((topicId) => [topicId, new Set([0, 1])]))
  const stored = new Map<string, number>()
  const states = {
    initialize: async ({ topicId, partition }: Id, { startOffset }: { startOffset: number }) => {
      if (topicId === 'u' && partition === 1) throw new ProtocolError('FENCED_STATE_EPOCH')
      stored.set(topicId + partition, startOffset)
    },
    summary: async ({ topicId, partition }: Id) => ({
      startOffset: stored.get(topicId + partition) ?? -1,
      leaderEpoch: 0,
      deliveryCompleteCount: 0,
    }),
  }
  const groups = { submit: async () => ({ change: {}, stateEpoch: 2, partitions }) }
  const leaders = { of: async () => () => 100 }
  const offsets = new ShareOffsets({ groups, states, leaders } as unknown as ShareOffsetsOptions)
  const startsFrom = (first: number) => new Map([0, 1].map((index) => [index, first + index]))
  const { outcomeOf } = await offsets.alter(
    'g',
    new Map([
      ['t', startsFrom(10)],
      ['u', startsFrom(20)],
    ]),
  )
  const shareOf = await offsets.describe('g', partitions, { withFinished: false })
  assert.deepEqual(
    ['t', 'u'].flatMap((topicId) =>
      [0, 1].map((index) => `${outcomeOf(topicId, index)} ${shareOf(topicId, index).startOffset}`),
    ),
    ['NONE 10', 'NONE 11', 'NONE 20', 'FENCED_STATE_EPOCH -1'],
  )
})
