import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster } from '@ottla/client/testing/fake-broker.ts'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { ElectLeaders } from '@ottla/protocol/apis/43-elect-leaders.ts'
import { AlterPartitionReassignments } from '@ottla/protocol/apis/45-alter-partition-reassignments.ts'
import { cancelMoves, electPreferredLeaders, missingFor, replicaSizes } from './moves.ts'

const partitionsOf = (length: number) => Array.from({ length }, (_, partition) => ({ topic: 't', partition }))

test('a move waits for each stopped target, and for its sources only if all have stopped', () => {
  const move = { from: [1, 2], to: [3, 4] }
  for (const [present, missing] of [
    [[1, 3, 4], []],
    [[2, 3], [4]],
    [[4], [3, 1, 2]],
  ] as const)
    assert.deepEqual(missingFor(move, new Set(present)), missing)
})

test('a replica has its size, none before it exists, and an unknown one on a broker that does not answer', async () => {
  const { time, broker, open } = await fakeCluster()
  broker.on(DescribeLogDirs, ({ topics }) => {
    const rows = [
      { partitionIndex: 0, partitionSize: 70, offsetLag: 0, isFutureKey: false },
      { partitionIndex: 0, partitionSize: 5, offsetLag: 0, isFutureKey: true },
    ]
    const found = topics!.map(({ topic: name, partitions }) => {
      return { name, partitions: rows.filter(({ partitionIndex }) => partitions.includes(partitionIndex)) }
    })
    return { results: [{ errorCode: 0, logDir: '/data', topics: found }] }
  })
  const partitions = partitionsOf(2)
  const sizeOf = await time.until(replicaSizes(await open(), partitions, { nodeIds: [1, 2] }))
  assert.deepEqual([sizeOf(partitions[0]!, 1), sizeOf(partitions[1]!, 1), sizeOf(partitions[0]!, 2)], [70, 0, null])
})

test('a cancellation has an outcome for each move that had not ended', async () => {
  const { time, broker, open } = await fakeCluster()
  const errors: ErrorName[] = ['NONE', 'NO_REASSIGNMENT_IN_PROGRESS', 'POLICY_VIOLATION']
  broker.on(AlterPartitionReassignments, ({ topics }) => {
    const partitions = topics[0]!.partitions.map(({ partitionIndex, replicas }) => {
      const error = replicas === null ? errors[partitionIndex]! : 'INVALID_REPLICA_ASSIGNMENT'
      return { partitionIndex, errorCode: errorCode(error), errorMessage: null }
    })
    return { errorCode: 0, errorMessage: null, responses: [{ name: 't', partitions }] }
  })
  const outcomes = await time.until(cancelMoves(await open(), partitionsOf(3), {}))
  assert.deepEqual(
    outcomes.map(({ partition, error }) => `${partition} ${error?.error ?? 'cancelled'}`),
    ['0 cancelled', '2 POLICY_VIOLATION'],
  )
})

test('an election that is not needed, or not possible yet, is no failure', async () => {
  const { time, broker, open } = await fakeCluster()
  const errors = ['NONE', 'ELECTION_NOT_NEEDED', 'PREFERRED_LEADER_NOT_AVAILABLE', 'POLICY_VIOLATION'] as const
  broker.on(ElectLeaders, () => {
    const partitionResult = errors.map((error, partitionId) => ({
      partitionId,
      errorCode: errorCode(error),
      errorMessage: null,
    }))
    return { errorCode: 0, replicaElectionResults: [{ topic: 't', partitionResult }] }
  })
  const failures = await time.until(electPreferredLeaders(await open(), { partitions: partitionsOf(4) }))
  assert.deepEqual(
    failures.map((failure) => (failure as { error?: string }).error),
    ['POLICY_VIOLATION'],
  )
})
