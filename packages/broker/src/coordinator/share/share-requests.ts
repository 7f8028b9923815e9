/** Handles the requests that brokers send to the share coordinator. Each share-partition has its own result. */

import { ProtocolError, type RequestOf } from '@ottla/protocol'
import type { InitializeShareGroupState } from '@ottla/protocol/apis/83-initialize-share-group-state.ts'
import type { ReadShareGroupState } from '@ottla/protocol/apis/84-read-share-group-state.ts'
import type { WriteShareGroupState } from '@ottla/protocol/apis/85-write-share-group-state.ts'
import type { DeleteShareGroupState } from '@ottla/protocol/apis/86-delete-share-group-state.ts'
import type { ReadShareGroupStateSummary } from '@ottla/protocol/apis/87-read-share-group-state-summary.ts'
import type { ShareCoordinator } from './share-coordinator.ts'
import {
  coordinatorKey,
  NO_STATE,
  PLAIN_RUNS_MAX,
  type SharePartitionId,
  type SharePartitionState,
} from './share-partition-state.ts'
import { batchesWithPacked, packedWith, plainBatches } from './stored-records.ts'

/** The placeholder state that is returned when a read fails. */
const NOT_READ: SharePartitionState = { ...NO_STATE, startOffset: 0 }

interface StatesRequest<Asked> {
  readonly groupId: string
  readonly topics: readonly { readonly topicId: string; readonly partitions: readonly Asked[] }[]
}

interface Outcome {
  readonly partition: number
  readonly errorCode: number
  readonly errorMessage: string | null
}

export interface StatesResponse<Fields = object> {
  readonly results: { readonly topicId: string; readonly partitions: (Outcome & Fields)[] }[]
}

export function initializeStates(
  coordinator: ShareCoordinator,
  request: RequestOf<typeof InitializeShareGroupState>,
): Promise<StatesResponse> {
  return eachPartition(request, {}, async (id, { stateEpoch, startOffset }) => {
    await coordinator.submit<null>(coordinatorKey(id), (machine, ticket, nowMs) =>
      machine.initialize({ id, stateEpoch, startOffset }, ticket, nowMs),
    )
    return {}
  })
}

export function readStates(coordinator: ShareCoordinator, request: RequestOf<typeof ReadShareGroupState>) {
  return eachPartition(request, readFields(NOT_READ), async (id, { leaderEpoch }) =>
    readFields(
      await coordinator.submit<SharePartitionState>(coordinatorKey(id), (machine, ticket, nowMs) =>
        machine.read({ id, leaderEpoch }, ticket, nowMs),
      ),
    ),
  )
}

export function writeStates(
  coordinator: ShareCoordinator,
  request: RequestOf<typeof WriteShareGroupState>,
): Promise<StatesResponse> {
  return eachPartition(request, {}, async (id, { stateBatches, ...changes }) => {
    await coordinator.submit<null>(coordinatorKey(id), (machine, ticket, nowMs) =>
      machine.write({ id, ...changes, batches: stateBatches }, ticket, nowMs),
    )
    return {}
  })
}

export function deleteStates(
  coordinator: ShareCoordinator,
  request: RequestOf<typeof DeleteShareGroupState>,
): Promise<StatesResponse> {
  return eachPartition(request, {}, async (id) => {
    await coordinator.submit<null>(coordinatorKey(id), (machine, ticket) => machine.delete(id, ticket))
    return {}
  })
}

export function summarizeStates(coordinator: ShareCoordinator, request: RequestOf<typeof ReadShareGroupStateSummary>) {
  return eachPartition(request, summaryFields(NOT_READ), async (id, { withFinished }) =>
    summaryFields(
      await coordinator.submit<SharePartitionState>(coordinatorKey(id), (machine, ticket) =>
        machine.summary(id, ticket),
      ),
      withFinished,
    ),
  )
}

function readFields(state: SharePartitionState) {
  const { stateEpoch, startOffset, writerEpoch, dueIndex } = state
  const plain = plainBatches(state, PLAIN_RUNS_MAX)
  const finished = plain === null ? state.finished.encode().bytes : null
  return { stateEpoch, startOffset, writerEpoch, dueIndex, finished, stateBatches: plain ?? batchesWithPacked(state) }
}

function summaryFields(state: SharePartitionState, withFinished = false) {
  const { stateEpoch, leaderEpoch, startOffset, deliveryCompleteCount } = state
  const finished = withFinished ? packedWith(state.finished, state.batches).encode().bytes : null
  return { stateEpoch, leaderEpoch, startOffset, deliveryCompleteCount, finished }
}

/**
 * Handles each partition of a request. As in Kafka, a request with an empty group id returns no results at all. `none`
 * contains the placeholder field values for a partition that fails.
 */
async function eachPartition<Asked extends { readonly partition: number }, Fields extends object>(
  { groupId, topics }: StatesRequest<Asked>,
  none: Fields,
  handle: (id: SharePartitionId, requested: Asked) => Promise<Fields>,
): Promise<StatesResponse<Fields>> {
  if (groupId === '') return { results: [] }
  const results = topics.map(async ({ topicId, partitions }) => ({
    topicId,
    partitions: await Promise.all(
      partitions.map(async (requested) => {
        const { partition } = requested
        try {
          const fields = await handle({ groupId, topicId, partition }, requested)
          return { partition, errorCode: 0, errorMessage: null, ...fields }
        } catch (error) {
          if (!(error instanceof ProtocolError)) throw error
          return { partition, errorCode: error.code, errorMessage: error.message, ...none }
        }
      }),
    ),
  }))
  return { results: await Promise.all(results) }
}
