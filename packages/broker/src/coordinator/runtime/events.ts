/**
 * What a state machine reports to explain itself to an operator: why a group rebalanced, who moved its offsets, or why a
 * transaction was aborted. No decision depends on an event. `clients/event-history.ts` receives them.
 */
import { hash } from 'node:crypto'
import type { ErrorName } from '@ottla/protocol'
import type { EventCause } from '@ottla/protocol/apis/10071-describe-events.ts'

export interface EventClient {
  readonly clientId: string
  /** In Kafka's format, for example `/127.0.0.1`. */
  readonly clientHost: string
}

export interface EventSender extends EventClient {
  readonly principal: string
}

export interface EventPartition {
  readonly topic: string
  /** Absent if the event concerns the whole topic. */
  readonly partition?: number
  readonly fromOffset?: number | undefined
  readonly toOffset?: number
}

/** DescribeEvents describes the fields that it returns. */
export interface CoordinatorEvent {
  readonly cause: EventCause
  /** The group id or the transactional id. */
  readonly name: string
  readonly client?: EventClient | undefined
  readonly other?: EventClient | undefined
  /** The user whose request has caused the event. */
  readonly principal?: string | undefined
  /** The user whose share of the event table the event uses. Default: `principal`. */
  readonly owner?: string | undefined
  readonly memberId?: string
  /** The connection on which a member has joined or left. */
  readonly connectionId?: number
  readonly instanceId?: string | null | undefined
  readonly reason?: string | null | undefined
  readonly error?: ErrorName
  readonly timeoutMs?: number | undefined
  readonly partitions?: readonly EventPartition[] | undefined
  readonly offsets?: number
}

/** Hashing every name would slow down a large rebalance. */
const UNHASHED_LENGTH_MAX = 64

/** Stands for a name in a bounded table. A name may have 32 KB, and a truncated one could be another user's. */
export function digestOf(name: string): string {
  return name.length <= UNHASHED_LENGTH_MAX ? `=${name}` : `#${hash('sha256', name, 'base64')}`
}
