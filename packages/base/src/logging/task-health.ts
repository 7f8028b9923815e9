/**
 * Tracks a broker's background tasks, and which of them are failing. A task reports through its logger: a warning or
 * error with the fields from `taskFields` marks it as failing, and an entry at a lower level with the same fields marks
 * it as recovered. As a result, the log, the metric, `ottla top` and the console all show the same failures.
 */

import { isError } from '../realms.ts'
import type { Clock } from '../time/clock.ts'
import type { LogFields, Logger } from './logger.ts'

const MINUTE_MS = 60_000
const UNTIL_RECOVERY = Number.POSITIVE_INFINITY

/**
 * A failure expires this many ms after it was last reported, so a task that logs each failed retry need not report its
 * recovery.
 */
const SHOWN_MS = {
  'advertised-address': UNTIL_RECOVERY,
  audit: UNTIL_RECOVERY,
  'certificate-expiry': UNTIL_RECOVERY,
  'certificate-reload': UNTIL_RECOVERY,
  'certificate-renewal': UNTIL_RECOVERY,
  clock: UNTIL_RECOVERY,
  'coordinator-load': 15 * MINUTE_MS,
  'dead-letters': 15 * MINUTE_MS,
  'defaults-differ': UNTIL_RECOVERY,
  'disk-forecast': UNTIL_RECOVERY,
  'disk-hung': UNTIL_RECOVERY,
  'disk-slow': UNTIL_RECOVERY,
  'diskless-cache': UNTIL_RECOVERY,
  'file-deletion': 15 * MINUTE_MS,
  'internal-topics': MINUTE_MS,
  journal: 5 * MINUTE_MS,
  link: UNTIL_RECOVERY,
  'log-cleaner': 5 * MINUTE_MS,
  'log-deletion': UNTIL_RECOVERY,
  'log-retention': 15 * MINUTE_MS,
  'metadata-compaction': 15 * MINUTE_MS,
  'metadata-copy': UNTIL_RECOVERY,
  'metadata-hold': UNTIL_RECOVERY,
  'metadata-member': UNTIL_RECOVERY,
  'metadata-store': UNTIL_RECOVERY,
  'missing-records': MINUTE_MS,
  'oauth-keys': UNTIL_RECOVERY,
  'oauth-keys-missing': UNTIL_RECOVERY,
  'object-deletion': 15 * MINUTE_MS,
  'object-store': 5 * MINUTE_MS,
  'object-store-lease': UNTIL_RECOVERY,
  'outdated-client': 15 * MINUTE_MS,
  'peer-connection': UNTIL_RECOVERY,
  'peer-disk': MINUTE_MS,
  'process-stall': UNTIL_RECOVERY,
  replication: MINUTE_MS,
  'retention-behind': UNTIL_RECOVERY,
  'settings-differ': UNTIL_RECOVERY,
  'share-groups': 15 * MINUTE_MS,
  strays: UNTIL_RECOVERY,
  'uncleanable-log': UNTIL_RECOVERY,
  'unreadable-log': 5 * MINUTE_MS,
} as const

export type TaskName = keyof typeof SHOWN_MS

export const TASK_NAMES = Object.keys(SHOWN_MS) as readonly TaskName[]

/**
 * The maximum number of failures shown per task. The metric is capped at this value, and further failures appear when
 * earlier ones are resolved.
 */
export const FAILURES_MAX = 100

export interface TaskFailure {
  readonly task: TaskName
  /** The affected resource, such as a link or a listener. Empty if the failure affects the whole task. */
  readonly subject: string
  /** The message of the log line, with its cause, and with its age if the task does not report its recovery. */
  readonly message: string
  readonly durationMs: number
}

interface Reported {
  readonly message: string
  readonly firstMs: number
  readonly lastMs: number
}

export function taskFields(task: TaskName, subject = ''): LogFields {
  return subject === '' ? { task } : { task, subject }
}

export class TaskHealth {
  readonly #clock: Clock
  /**
   * The current failures by task and subject. The map is bounded, because each subject is a resource that the broker
   * holds or mirrors, such as a partition or a group.
   */
  readonly #failing = new Map<string, Map<string, Reported>>(TASK_NAMES.map((task) => [task, new Map()]))

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Wraps `logger` so that the task failures and recoveries that are logged through it are also recorded here. */
  observing(logger: Logger, inherited: LogFields = {}): Logger {
    const at = (level: 'debug' | 'info' | 'warn' | 'error') => (message: string, fields?: LogFields) => {
      if (fields?.task !== undefined) {
        this.#record(level === 'warn' || level === 'error' ? message : null, { ...inherited, ...fields })
      }
      logger[level](message, fields)
    }
    const child = (fields: LogFields) => this.observing(logger.child(fields), { ...inherited, ...fields })
    return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), child, levels: logger.levels }
  }

  failures(): TaskFailure[] {
    const nowMs = this.#clock.monotonicMs()
    return TASK_NAMES.flatMap((task) =>
      Array.from(this.#current(task).entries().take(FAILURES_MAX), ([subject, { message, firstMs, lastMs }]) => {
        const quietMinutes = SHOWN_MS[task] === UNTIL_RECOVERY ? 0 : Math.floor((nowMs - lastMs) / MINUTE_MS)
        const age = quietMinutes === 0 ? '' : `. The last failure was ${quietMinutes} min ago, so it may have recovered`
        return { task, subject, message: message + age, durationMs: Math.round(nowMs - firstMs) }
      }),
    )
  }

  /** Records a task failure, or a recovery if the message is null. */
  #record(message: string | null, fields: LogFields): void {
    if (!this.#failing.has(fields.task as string)) return
    const failing = this.#current(fields.task as TaskName)
    const subject = String(fields.subject ?? '')
    if (message === null) return void failing.delete(subject)
    const known = failing.get(subject)
    const lastMs = this.#clock.monotonicMs()
    failing.set(subject, { message: withDetails(message, fields), firstMs: known?.firstMs ?? lastMs, lastMs })
  }

  #current(task: TaskName): Map<string, Reported> {
    const failing = this.#failing.get(task)!
    if (SHOWN_MS[task] === UNTIL_RECOVERY) return failing
    const oldestMs = this.#clock.monotonicMs() - SHOWN_MS[task]
    for (const [subject, { lastMs }] of failing) if (lastMs < oldestMs) failing.delete(subject)
    return failing
  }
}

function withDetails(message: string, { topic, partition, error, reason }: LogFields): string {
  const partitionName =
    topic === undefined ? undefined : [topic, partition].filter((part) => part !== undefined).join('-')
  const cause = isError(error) ? error.message : (error ?? reason)
  const details = [partitionName, cause].filter((part) => typeof part === 'string')
  return details.length === 0 ? message : `${message} (${details.join(': ')})`
}
