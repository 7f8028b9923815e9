/** Sends each event of a group or a transactional id to its counter, to the table, and to the log. See README.md. */
import { BoundedMap, Counter, shortened } from '@ottla/base'
import type { LogFields, Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import type { EventCause } from '@ottla/protocol/apis/10071-describe-events.ts'
import type { CoordinatorEvent } from '../coordinator/runtime/events.ts'
import { NAME_LENGTH_MAX } from './connection-activity.ts'
import { CAUSES } from './event-causes.ts'
import { BURST_GAP_MS, detailsOf, type EventDetails, EventTable, type Occurrence, subjectOf } from './event-table.ts'
import { RateLimitedLog } from './rate-limited-log.ts'

/** In each such window, a name gets one line for a cause that comes in bursts, and a few for any other. */
const LOG_WINDOW_MS = 60_000
const WINDOW_LINES_MAX = 5

const MESSAGES = {
  'group.member-joined': 'A member has joined the group',
  'group.member-left': 'A member has left the group',
  'group.member-returned':
    'A member has left the group and joined it again without a restart, as it does when its processing outlasts max.poll.interval.ms',
  'group.member-rejoined': 'A member has started a rebalance',
  'group.member-replaced': 'A client has taken over the group.instance.id of a static member',
  'group.member-removed': 'Another client has removed a member from the group',
  'group.session-expired': 'A member was removed, because it sent no heartbeat within its session timeout',
  'group.rebalance-timed-out':
    'A member was removed, because it did not rejoin or revoke its partitions within its rebalance timeout (max.poll.interval.ms)',
  'group.sync-timed-out': 'A member was removed, because it did not fetch its assignment within its rebalance timeout',
  'group.removal-loop': 'Members leave or are removed again and again, and the group commits nothing new in between',
  'group.subscription-changed': 'A member has changed its subscription',
  'group.topics-changed': 'The group rebalances, because one of its topics was created or deleted, or has grown',
  'group.join-rejected': 'A client cannot join the group',
  'group.instance-conflict': 'A client was rejected, because another one uses its group.instance.id',
  'group.commit-rejected': 'An offset commit was rejected, so its records may be read again',
  'group.reset-rejected': 'A client that is not a member cannot commit offsets while the group has members',
  'group.offsets-reset': 'A client that is not a member has moved the offsets of the group',
  'group.offsets-deleted': 'A client has deleted offsets of the group',
  'group.offsets-expired': 'Offsets of the group have expired',
  'group.records-missed': 'A consumer of the group has asked for records that were deleted before it read them',
  'group.offset-beyond-end': 'A consumer of the group has asked for an offset beyond the end of a partition',
  'group.locks-expired': 'The locks of records in a share group have expired before they were acknowledged',
  'group.acknowledgement-rejected': 'An acknowledgement was rejected, because its member no longer held the records',
  'group.record-repeated':
    'A record of a share group has reached the delivery limit, and is delivered until it is accepted or rejected',
  'group.record-dropped':
    'A share group has dropped a record at share.delivery.count.limit. Unset the limit, or give the group a dead-letter topic',
  'transaction.timed-out':
    'A transaction was aborted, because it was open for longer than its transaction.timeout.ms. Its producer may report that it was fenced',
  'transaction.fenced': 'A transaction was aborted, because another producer has started with its transactional id',
  'transaction.producer-replaced': 'A new producer has taken over the transactional id, which fences the previous one',
} as const

interface LogWindow {
  startMs: number
  lastMs: number
  lines: number
  /** The events since the last line. */
  times: number
}

export interface EventHistoryOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly rowsMax: number
}

export class EventHistory {
  readonly table: EventTable
  readonly counters = new Map(Object.keys(CAUSES).map((cause) => [cause as EventCause, new Counter()]))
  readonly #clock: Clock
  /** Joins and leaves have their own limit, so that the start of many groups does not suppress a failure. */
  readonly #routineLines: RateLimitedLog
  readonly #otherLines: RateLimitedLog
  readonly #windows: BoundedMap<string, LogWindow>

  constructor(options: EventHistoryOptions) {
    this.table = new EventTable(options.rowsMax)
    this.#clock = options.clock
    this.#routineLines = new RateLimitedLog(options, 'joins and leaves of members and producers')
    this.#otherLines = new RateLimitedLog(options, 'events of groups and transactions')
    this.#windows = new BoundedMap(options.rowsMax)
  }

  record(event: CoordinatorEvent): void {
    const { cause, name } = event
    const details = detailsOf(event)
    // Events whose user is unknown compete only with those of the same cause.
    const owner = shortened(event.owner ?? event.principal ?? cause, NAME_LENGTH_MAX)
    const occurrence = {
      subject: subjectOf(name, CAUSES[cause]),
      cause,
      owner,
      details,
      nowMs: this.#clock.monotonicMs(),
    }
    this.counters.get(cause)!.add()
    this.table.add(occurrence)
    const times = this.#timesToLog(occurrence)
    if (times > 0) this.#log(event, { ...fieldsOf(details), ...(times > 1 && { times }) })
  }

  /** Returns the number of events that a line would stand for, or 0 if no line is due. */
  #timesToLog({ subject, cause, nowMs }: Occurrence): number {
    const { comesInBursts } = CAUSES[cause]
    const key = `${cause} ${subject}`
    const window = this.#windows.get(key) ?? { startMs: nowMs, lastMs: nowMs, lines: 0, times: 0 }
    this.#windows.set(key, window)
    if (nowMs - window.startMs >= LOG_WINDOW_MS || (comesInBursts && nowMs - window.lastMs > BURST_GAP_MS)) {
      window.startMs = nowMs
      window.lines = 0
    }
    window.lastMs = nowMs
    const times = ++window.times
    if (window.lines >= (comesInBursts ? 1 : WINDOW_LINES_MAX)) return 0
    window.lines++
    window.times = 0
    return times
  }

  #log({ cause, name }: CoordinatorEvent, fields: LogFields): void {
    const { isTransactional } = CAUSES[cause]
    const event = (
      isTransactional ? `transaction.${cause.replace('transaction-', '')}` : `group.${cause}`
    ) as keyof typeof MESSAGES
    const isRoutine = cause === 'member-joined' || cause === 'member-left' || cause === 'producer-replaced'
    const lines = isRoutine ? this.#routineLines : this.#otherLines
    const subject = { [isTransactional ? 'transactionalId' : 'group']: shortened(name, NAME_LENGTH_MAX) }
    lines.info(MESSAGES[event], { event, ...subject, ...fields })
  }
}

function fieldsOf(details: EventDetails): LogFields {
  const { principal, client, other, instanceId, reason, error, timeoutMs, partitionCount } = details
  const partitions = details.partitions.map(({ topic, partition, fromOffset, toOffset }) => {
    const from = fromOffset < 0 ? '' : ` from ${fromOffset}`
    return `${topic}${partition < 0 ? '' : `:${partition}`}${from}${toOffset < 0 ? '' : ` to ${toOffset}`}`
  })
  return {
    ...(client !== null && { clientId: client.clientId, client: client.address }),
    ...(principal !== null && principal !== 'User:ANONYMOUS' && { principal }),
    ...(other !== null && { otherClientId: other.clientId, otherClient: other.address }),
    ...(instanceId !== null && { instanceId }),
    ...(reason !== null && { reason }),
    ...(error !== 'NONE' && { code: error }),
    ...(timeoutMs >= 0 && { timeoutMs }),
    ...(partitionCount > 0 && { partitions: partitions.join(', ') }),
    ...(partitionCount > partitions.length && { others: partitionCount - partitions.length }),
  }
}
