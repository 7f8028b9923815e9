/**
 * The reply to a Produce request, with a row for each partition. A batch that was appended gets its row at once; if it fails later,
 * before it is as safe as `acks` asks for, the row gets the error.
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

/** A batch that was appended, and is not yet as safe as its producer asks for. */
export interface UnsafeBatch {
  readonly partition: Partition
  readonly row: Row
  readonly whenSafe: Promise<void>
}

/** From these versions on a reply names the current leader, and a request names topics by id. */
const HINTS_FROM = 10
export const TOPIC_IDS_FROM = 13
const NOT_LEADER = errorCode('NOT_LEADER_OR_FOLLOWER')

/** Errors for which Kafka sends no log start offset. It sends one with all other errors of an append. */
const TELLS_NO_LOG_START: ReadonlySet<ErrorName> = new Set([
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
      logStartOffset: TELLS_NO_LOG_START.has(error) ? -1 : partition.logStartOffset,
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
 * The reply when all batches are safe. A batch that fails late, by a timeout or a disk error, is an error of its partition only.
 * `onFailed` is called once if there is such a batch.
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

/** A producer that waits for followers of a deposed leader gets NOT_LEADER_OR_FOLLOWER, so that it looks for the new leader. */
function lateError(partition: Partition, error: unknown): ErrorName {
  if (!(error instanceof ProtocolError)) return 'KAFKA_STORAGE_ERROR'
  const isAbandoned = partition.leaderRole?.isAbandoned === true
  return error.error === 'REQUEST_TIMED_OUT' && isAbandoned ? 'NOT_LEADER_OR_FOLLOWER' : error.error
}

/** With acks=0 there is no reply. The connection is closed if a batch has failed. */
export function closedOnError({ responses }: ProduceReply): null {
  for (const { partitionResponses } of responses) {
    const bad = partitionResponses.find(({ errorCode }) => errorCode !== 0)
    if (bad) throw new ConnectionCloseError(`a batch sent with acks=0 failed with error ${bad.errorCode}`)
  }
  return null
}

/**
 * From version 10 on, a producer that came to the wrong broker gets the current leader (KIP-951), if this broker knows it.
 */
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
