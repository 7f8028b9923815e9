/**
 * The Produce response, with one entry per partition. An appended batch receives its entry immediately; if the batch fails before it is as
 * durable as `acks` requires, the error is written into that entry.
 */

import { type ErrorName, errorCode, ProtocolError, type ResponseInputOf } from '@ottla/protocol'
import type { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { AppendResult } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import { LeaderHints } from '../partitions/leader-hint.ts'
import { resolveTopic } from '../partitions/topics.ts'
import type { BrokerParts } from '../request/broker-parts.ts'
import { ConnectionCloseError } from '../request/connection-close.ts'
import type { Draft, RequestContext } from '../request/context.ts'

export type ProduceReply = Draft<ResponseInputOf<typeof Produce>>
export type Row = Draft<ProduceReply['responses'][number]['partitionResponses'][number]>

/** An appended batch that is not yet as durable as its producer requires. */
export interface UnsafeBatch {
  readonly partition: Partition
  readonly row: Row
  readonly whenSafe: Promise<void>
}

/** The first versions in which the response contains the current leader, and in which the request identifies topics by id. */
const HINTS_FROM = 10
export const TOPIC_IDS_FROM = 13
const NOT_LEADER = errorCode('NOT_LEADER_OR_FOLLOWER')

/** Errors for which Kafka sends no log start offset. It sends one with all other append errors. */
const OMITS_LOG_START: ReadonlySet<ErrorName> = new Set([
  ...(['NOT_LEADER_OR_FOLLOWER', 'KAFKA_STORAGE_ERROR', 'CORRUPT_MESSAGE'] as const),
  ...(['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'] as const),
])

export function failedRow(index: number, error: ErrorName, message: string | null = null): Row {
  return { index, errorCode: errorCode(error), baseOffset: -1, errorMessage: message }
}

export function rowOf(partition: Partition, result: AppendResult): Row {
  if (result.kind === 'refused') {
    const { error, message, recordErrors } = result
    return {
      ...failedRow(partition.index, error, message),
      logStartOffset: OMITS_LOG_START.has(error) ? -1 : partition.logStartOffset,
      recordErrors: recordErrors.map(({ batchIndex, message }) => ({ batchIndex, batchIndexErrorMessage: message })),
    }
  }
  return {
    index: partition.index,
    errorCode: 0,
    baseOffset: result.baseOffset,
    logAppendTimeMs: result.logAppendTimeMs,
    logStartOffset: partition.logStartOffset,
  }
}

/**
 * Resolves with the response when all batches are durable. A batch that fails after the append, because of a timeout or a disk error, fails
 * only its own partition. `onFailed` is called once if there is such a batch.
 */
export function replyWhenSafe(
  batches: readonly UnsafeBatch[],
  reply: ProduceReply,
  onFailed: () => void,
): Promise<ProduceReply> {
  const complete = (): ProduceReply => {
    if (batches.some(({ row }) => row.errorCode !== 0)) onFailed()
    return reply
  }
  const completeWithErrors = (): Promise<ProduceReply> => Promise.all(batches.map(noteFailure)).then(complete)
  const allSafe = batches.length === 1 ? batches[0]!.whenSafe : Promise.all(batches.map(({ whenSafe }) => whenSafe))
  return allSafe.then(complete, completeWithErrors)
}

function noteFailure({ row, whenSafe, partition }: UnsafeBatch): Promise<void> {
  return whenSafe.catch((error) => {
    Object.assign(row, failedRow(row.index, lateError(partition, error)))
  })
}

/** A producer that waits for the followers of a deposed leader receives NOT_LEADER_OR_FOLLOWER, so that it looks up the new leader. */
function lateError(partition: Partition, error: unknown): ErrorName {
  if (!(error instanceof ProtocolError)) return 'KAFKA_STORAGE_ERROR'
  const isAbandoned = partition.leaderRole?.isAbandoned === true
  return error.error === 'REQUEST_TIMED_OUT' && isAbandoned ? 'NOT_LEADER_OR_FOLLOWER' : error.error
}

/** With acks=0 there is no response. The connection is closed if a batch has failed. */
export function closedOnError({ responses }: ProduceReply): null {
  for (const { partitionResponses } of responses) {
    const bad = partitionResponses.find(({ errorCode }) => errorCode !== 0)
    if (bad) throw new ConnectionCloseError(`a batch sent with acks=0 failed with error ${bad.errorCode}`)
  }
  return null
}

/** From version 10, a producer that contacted the wrong broker receives the current leader (KIP-951), if this broker knows it. */
export function hintLeaders(
  { image: imageNow, partitions }: Pick<BrokerParts, 'image' | 'partitions'>,
  context: RequestContext,
  reply: ProduceReply,
): void {
  if (context.apiVersion < HINTS_FROM) return
  const image = imageNow()
  const hints = new LeaderHints(image, context.listener)
  for (const topic of reply.responses) {
    for (const row of topic.partitionResponses as readonly Row[]) {
      if (row.errorCode !== NOT_LEADER) continue
      const asked = { name: topic.name ?? '', topicId: topic.topicId ?? '' }
      const found = resolveTopic(image, asked, context.apiVersion >= TOPIC_IDS_FROM)
      if (typeof found === 'string') continue
      if (partitions.find(found.id, row.index)?.leaderRole?.isAbandoned === true) continue
      const leader = hints.of(found.id, row.index)
      if (leader !== undefined) row.currentLeader = leader
    }
  }
  const { endpoints } = hints
  if (endpoints.length > 0) reply.nodeEndpoints = endpoints
}
