import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { type AnyApi, type ErrorName, errorCode, ProtocolError, type RequestOf } from '@ottla/protocol'
import type { WriteShareGroupState } from '@ottla/protocol/apis/85-write-share-group-state.ts'
import { ShareStates, type ShareStatesOptions } from './share-states.ts'

const ID = { groupId: 'g', topicId: 'A'.repeat(22), partition: 1 }

/** Creates a share coordinator client on broker 1. `scripted` contains the outcomes of its requests, in order. */
function fixture(leaders: readonly (number | undefined)[], scripted: readonly (ErrorName | Error)[]) {
  const time = new FakeTime()
  const requests: string[] = []
  const [leadersLeft, scriptedLeft] = [[...leaders], [...scripted]]
  const leader = () => (leadersLeft.length > 1 ? leadersLeft.shift() : leadersLeft[0])
  const role = { isLeader: true }
  const states = new ShareStates({
    brokerId: 1,
    isLeader: () => role.isLeader,
    timers: time,
    coordinator: {
      topic: {
        coordinatingPartitionOf: async (key: string) => {
          assert.equal(key, `g:${ID.topicId}:1`)
          const id = leader()
          return id === undefined ? undefined : { leader: id }
        },
      },
      submit: async () => {
        requests.push('here')
        return null
      },
    } as unknown as ShareStatesOptions['coordinator'],
    lines: {
      send: async (brokerId: number, { name }: AnyApi) => {
        requests.push(`${name} ${brokerId}`)
        const outcome = scriptedLeft.length > 1 ? scriptedLeft.shift()! : scriptedLeft[0]!
        if (outcome instanceof Error) throw outcome
        const result = { partition: 1, errorCode: errorCode(outcome), errorMessage: null }
        return { results: [{ topicId: ID.topicId, partitions: [result] }] }
      },
    } as unknown as ShareStatesOptions['lines'],
  })
  return { time, requests, states, role }
}

test('a request is retried on the new coordinator after the coordinator moves', async () => {
  const { time, requests, states } = fixture(
    [undefined, 2, 3, 1],
    ['NOT_COORDINATOR', new Error('The connection was closed')],
  )
  const deleting = states.delete(ID)
  await time.run(1000)
  await deleting
  assert.deepEqual(requests, ['DeleteShareGroupState 2', 'DeleteShareGroupState 3', 'here'])
})

test('operations of one group in the same event loop iteration are batched into one request, with a result per partition', async () => {
  const time = new FakeTime()
  const requests: string[] = []
  const lines = {
    send: async (brokerId: number, { name }: AnyApi, { groupId, topics }: RequestOf<typeof WriteShareGroupState>) => {
      const text = topics.map(({ topicId, partitions }) => `${topicId}:${partitions.map(({ partition }) => partition)}`)
      requests.push(`${name} ${brokerId} ${groupId} ${text.join(' ')}`)
      const results = topics.map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map(({ partition }) => ({
          partition,
          errorCode: partition === 2 ? errorCode('FENCED_STATE_EPOCH') : 0,
          errorMessage: null,
        })),
      }))
      return { results }
    },
  } as unknown as ShareStatesOptions['lines']
  const topic = { coordinatingPartitionOf: async (key: string) => ({ leader: key.endsWith(':9') ? 3 : 2 }) }
  const coordinator = { topic } as unknown as ShareStatesOptions['coordinator']
  const states = new ShareStates({ brokerId: 1, timers: time, coordinator, lines, isLeader: () => true })
  const changes = { stateEpoch: 0, leaderEpoch: 0, startOffset: 5, deliveryCompleteCount: 0, batches: [] }
  const write = (groupId: string, topicId: string, partition: number) =>
    states.write({ groupId, topicId, partition }, changes).then(
      () => 'stored',
      (error: ProtocolError) => error.error,
    )
  const writes = [write('g', 'a', 1), write('g', 'a', 2), write('g', 'b', 1), write('h', 'a', 1), write('g', 'a', 9)]
  const again = write('g', 'a', 1)
  const outcomes = await time.until(Promise.all([...writes, again]))
  assert.deepEqual(outcomes, ['stored', 'FENCED_STATE_EPOCH', 'stored', 'stored', 'stored', 'stored'])
  assert.deepEqual(requests.toSorted(), [
    'WriteShareGroupState 2 g a:1',
    'WriteShareGroupState 2 g a:1,2 b:1',
    'WriteShareGroupState 2 h a:1',
    'WriteShareGroupState 3 g a:9',
  ])
})

test('a former leader follows a coordinator that moves, but does not wait for one that is unreachable', async () => {
  const lost = new Error('The broker is unreachable')
  const { time, requests, states, role } = fixture([2], [lost, 'NOT_COORDINATOR', lost, 'NONE'])
  const changes = { stateEpoch: 0, leaderEpoch: 0, startOffset: 5, deliveryCompleteCount: 0, batches: [] }
  const writing = assert.rejects(states.write(ID, changes), { error: 'COORDINATOR_NOT_AVAILABLE' })
  await time.run(10)
  role.isLeader = false
  await time.until(writing)
  assert.equal(requests.length, 3)
})

test('a non-retriable error is not retried', async () => {
  const { time, requests, states } = fixture([2], ['FENCED_STATE_EPOCH'])
  const rejected = assert.rejects(states.initialize(ID, { stateEpoch: 1, startOffset: 0 }), {
    error: 'FENCED_STATE_EPOCH',
  })
  await time.run(1000)
  await rejected
  assert.equal(requests.length, 1)
})

test('a request fails if no coordinator responds, and all requests fail when the broker stops', async () => {
  const { time, states } = fixture([undefined], [])
  const givenUp = assert.rejects(states.delete(ID), { error: 'COORDINATOR_NOT_AVAILABLE' })
  await time.run(20_000)
  await givenUp
  const stopped = assert.rejects(states.delete(ID), ProtocolError)
  await time.run(1)
  states[Symbol.dispose]()
  await stopped
})

test("a leader's read or write of a missing state tells a deleted topic from an invalid request", async () => {
  const changes = { stateEpoch: 0, leaderEpoch: 0, startOffset: 0, deliveryCompleteCount: 0, batches: [] }
  for (const [ofSummary, error] of [
    ['UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['NONE', 'INVALID_REQUEST'],
  ] as const) {
    const { time, states } = fixture([2], ['INVALID_REQUEST', ofSummary, 'INVALID_REQUEST', ofSummary])
    await assert.rejects(time.until(states.write(ID, changes)), { error })
    await assert.rejects(time.until(states.read(ID, 0)), { error })
  }
})
