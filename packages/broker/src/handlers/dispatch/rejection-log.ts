/**
 * Logs one line for each request that was rejected in whole or in part, so that an operator can see what a client is
 * doing wrong. Errors that are a normal step of the protocol are logged at the debug level, so the log of a healthy
 * broker is quiet.
 */

import { shortened } from '@ottla/base'
import type { LogFields, Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { type ErrorName, errorName } from '@ottla/protocol'
import { RateLimitedLog } from '../../clients/rate-limited-log.ts'
import { ANONYMOUS, type ClientIdentity } from '../request/client-identity.ts'

/**
 * Limits on the errors collected and on the objects visited when a response is scanned, because a request may list
 * thousands of topics.
 */
const REJECTIONS_MAX = 100
const PARTS_MAX = 10_000
/** The maximum logged length of a client-supplied name. Kafka's topic names are never longer. */
const NAME_LENGTH_MAX = 249
/**
 * The maximum nesting depth when a response is scanned for errors: topics, their partitions, and one more level of
 * fields.
 */
const DEPTH_MAX = 4
/** The fields that identify the subject of an error, in order of preference. */
const SUBJECT_FIELDS = ['name', 'topic', 'resourceName', 'topicId', 'key', 'groupId'] as const
const INDEX_FIELDS = ['index', 'partitionIndex', 'partition'] as const
const MESSAGE_FIELDS = ['errorMessage', 'message'] as const

/**
 * The errors that well-behaved clients receive from a healthy cluster, or whose cause the broker logs once when it
 * occurs.
 */
const ROUTINE_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  // The client's metadata is stale, or a leader or coordinator is taking over.
  'NOT_LEADER_OR_FOLLOWER',
  'LEADER_NOT_AVAILABLE',
  'REPLICA_NOT_AVAILABLE',
  'OFFSET_NOT_AVAILABLE',
  'FENCED_LEADER_EPOCH',
  'UNKNOWN_LEADER_EPOCH',
  'NOT_CONTROLLER',
  'NOT_COORDINATOR',
  'COORDINATOR_NOT_AVAILABLE',
  'COORDINATOR_LOAD_IN_PROGRESS',
  // The client must wait for an operation to complete.
  'CONCURRENT_TRANSACTIONS',
  'UNSTABLE_OFFSET_COMMIT',
  'REBALANCE_IN_PROGRESS',
  // Clients use these errors to find out what exists, or which protocol a group uses.
  'UNKNOWN_TOPIC_OR_PARTITION',
  'UNKNOWN_TOPIC_ID',
  'TOPIC_ALREADY_EXISTS',
  'GROUP_ID_NOT_FOUND',
  'ELECTION_NOT_NEEDED',
  // The broker logs a full or failed disk once, instead of once for each retry.
  'KAFKA_STORAGE_ERROR',
])

export interface Rejection {
  /** The topic, group or other resource that the error refers to. Empty if the whole request was rejected. */
  readonly subject: string
  readonly code: number
  readonly message: string | null
}

/** Returns null if no topic has this id. */
export type TopicNameOf = (topicId: string) => string | null

export class RejectionLog {
  readonly #lines: RateLimitedLog
  readonly #logger: Logger
  readonly #topicName: TopicNameOf

  constructor({ topicName, ...ports }: { logger: Logger; clock: Clock; topicName?: TopicNameOf }) {
    this.#lines = new RateLimitedLog(ports, 'rejected requests')
    this.#logger = ports.logger
    this.#topicName = topicName ?? (() => null)
  }

  /** Returns the first errors in the response. */
  note(api: string, client: ClientIdentity, reply: object): readonly Rejection[] {
    const rejections = rejectionsIn(reply, this.#topicName)
    if (rejections.length === 0) return rejections
    const notable = rejections.find((one) => !isRoutine(api, errorName(one.code)))
    const { subject, code, message } = notable ?? rejections[0]!
    const about = subject === '' ? api : `${api} for "${shortened(subject, NAME_LENGTH_MAX)}"`
    const others = rejections.length > 1 ? { others: rejections.length - 1 } : {}
    const why = message === null ? '' : `: ${message}`
    const line = `Rejected ${about}: ${errorName(code)}${why}`
    const fields = { event: 'request.rejected', ...fieldsOf(client), ...others }
    if (notable === undefined) this.#logger.debug(line, fields)
    else this.#lines.info(line, fields)
    return rejections
  }
}

/**
 * A producer never probes for a topic with a Produce request, so an unknown topic means that its records are being
 * rejected.
 */
function isRoutine(api: string, error: ErrorName): boolean {
  // This is how the schema registry finds out whether the cluster has an authorizer.
  if (error === 'SECURITY_DISABLED') return api === 'DescribeAcls'
  const isUnknownTopic = error === 'UNKNOWN_TOPIC_OR_PARTITION' || error === 'UNKNOWN_TOPIC_ID'
  return ROUTINE_ERRORS.has(error) && !(isUnknownTopic && api === 'Produce')
}

/** The log fields that identify the client of a request. */
export function fieldsOf({
  address,
  principal,
  clientId,
}: Pick<ClientIdentity, 'address' | 'principal' | 'clientId'>): LogFields {
  return {
    client: address,
    ...(principal === ANONYMOUS ? {} : { principal }),
    clientId: shortened(clientId, NAME_LENGTH_MAX),
  }
}

/** Returns the first errors in a response, or with `isWhole` all of them, with their subjects. */
export function rejectionsIn(
  reply: object,
  topicName: TopicNameOf = () => null,
  { isWhole = false } = {},
): Rejection[] {
  const walk: Walk = { rejections: [], parts: 0, topicName, isWhole }
  collect(walk, reply as Readonly<Record<string, unknown>>, { above: '', depth: 0 })
  return walk.rejections
}

interface Walk {
  readonly rejections: Rejection[]
  readonly isWhole: boolean
  /** The number of response objects visited so far. */
  parts: number
  /** Resolves topic ids to names, because responses to newer clients contain only topic ids. */
  readonly topicName: TopicNameOf
}

function collect(walk: Walk, node: Readonly<Record<string, unknown>>, at: { above: string; depth: number }): void {
  walk.parts++
  const code = node['errorCode']
  const isRejected = typeof code === 'number' && code !== 0
  if (isRejected)
    walk.rejections.push({ subject: subjectOf(walk, node, at.above), code, message: textAt(node, MESSAGE_FIELDS) })
  if (at.depth === DEPTH_MAX) return
  for (const name in node) {
    const value = node[name]
    if (!Array.isArray(value) || value.length === 0) continue
    const below = { above: subjectOf(walk, node, at.above), depth: at.depth + 1 }
    for (const item of value) {
      // Arrays are homogeneous, so skip the rest of an array of primitives.
      if (typeof item !== 'object' || item === null || ArrayBuffer.isView(item)) break
      if (!walk.isWhole && (walk.rejections.length >= REJECTIONS_MAX || walk.parts >= PARTS_MAX)) return
      collect(walk, item, below)
    }
  }
}

function subjectOf({ topicName }: Walk, node: Readonly<Record<string, unknown>>, above: string): string {
  const index = INDEX_FIELDS.map((field) => node[field]).find((value) => typeof value === 'number')
  if (index !== undefined && above !== '') return `${above}-${index}`
  const id = node['topicId']
  const subject = textAt(node, SUBJECT_FIELDS)
  return (subject !== null && subject === id ? topicName(subject) : null) ?? subject ?? above
}

function textAt(node: Readonly<Record<string, unknown>>, fields: readonly string[]): string | null {
  for (const field of fields) {
    const value = node[field]
    if (typeof value === 'string' && value !== '') return value
  }
  return null
}
