/**
 * A receipt identifies one delivery of a job. With it, any gateway can acknowledge the job at the broker that holds its
 * lock.
 */
import { invalid } from '../route.ts'

export interface Receipt {
  /** The leader that has locked the job. */
  readonly nodeId: number
  readonly topicId: string
  readonly partition: number
  readonly offset: number
  /** The random member id that acquired the job. This member holds no other job. */
  readonly memberId: string
  /** How many times the record has been delivered. The text omits it for the first delivery. */
  readonly deliveryCount: number
  /** Whether this is the job's last attempt although the broker would deliver the record again, because it is a copy. */
  readonly isLastOfCopy: boolean
}

const FORM = /^(\d{1,9})\.([\w-]{22})\.(\d{1,9})\.(\d{1,15})\.([\w-]{22})(?:\.([1-9]\d{0,4}))?(\.last)?$/

export function receiptText(receipt: Receipt): string {
  const { nodeId, topicId, partition, offset, memberId, deliveryCount, isLastOfCopy } = receipt
  const optional = [...(deliveryCount > 1 ? [deliveryCount] : []), ...(isLastOfCopy ? ['last'] : [])]
  return [nodeId, topicId, partition, offset, memberId, ...optional].join('.')
}

/** Throws HttpError if the text is not a valid receipt. */
export function parseReceipt(text: unknown): Receipt {
  const match = typeof text === 'string' ? FORM.exec(text) : null
  if (match === null) throw invalid("Invalid receipt: pass the job's receipt unmodified. Nothing was acknowledged")
  const [, nodeId, topicId, partition, offset, memberId, deliveryCount = 1, last] = match
  return {
    nodeId: Number(nodeId),
    topicId: topicId!,
    partition: Number(partition),
    offset: Number(offset),
    memberId: memberId!,
    deliveryCount: Number(deliveryCount),
    isLastOfCopy: last !== undefined,
  }
}
