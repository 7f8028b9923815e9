/**
 * Handles the etcd errors that persist until an operator intervenes: etcd is out of space, its data is corrupt, it
 * rejects this broker's credentials, or its limits are too small. Logs when each condition starts and clears, and makes
 * a rejected caller back off before it retries.
 */
import type { Logger } from '@ottla/base/logging'
import { pause, type Timers } from '@ottla/base/time'
import type { EtcdChannel } from './etcd-channel.ts'
import { EtcdError } from './etcd-errors.ts'
import * as api from './etcd-messages.ts'
import type { Requests } from './etcd-requests.ts'

const READ_ONLY_UNTIL = 'cluster metadata cannot be changed until'

/** etcd's database has reached its quota. */
const NO_SPACE: AlarmTexts = {
  begun: `etcd is out of space (alarm NOSPACE): ${READ_ONLY_UNTIL} etcd is compacted and defragmented and the alarm is cleared. See docs/operate/etcd.md`,
  over: "etcd's NOSPACE alarm is cleared",
  events: { begun: 'etcd.nospace-alarm-raised', over: 'etcd.nospace-alarm-cleared' },
}

/** The etcd members' data has diverged. */
const CORRUPT: AlarmTexts = {
  begun: `etcd has detected corrupt data (alarm CORRUPT): ${READ_ONLY_UNTIL} the faulty member is replaced and the alarm is cleared. See docs/operate/etcd.md`,
  over: "etcd's CORRUPT alarm is cleared",
  events: { begun: 'etcd.corrupt-alarm-raised', over: 'etcd.corrupt-alarm-cleared' },
}

/** Authentication was enabled, or users were changed, while the broker was running. */
const LOCKED_OUT: AlarmTexts = {
  begun: `etcd rejects this broker's credentials: ${READ_ONLY_UNTIL} the etcd user is granted access, password-file has its password, or this broker is restarted with valid credentials. See docs/operate/etcd.md`,
  over: "etcd accepts this broker's credentials again",
  events: { begun: 'etcd.credentials-rejected', over: 'etcd.credentials-accepted' },
}

/** etcd was started with smaller limits than its defaults. */
const TOO_LARGE: AlarmTexts = {
  begun:
    'etcd rejected a metadata change as too large, so it was not applied: start etcd without --max-request-bytes and --max-txn-ops',
  over: "etcd accepts this broker's changes again",
  events: { begun: 'etcd.change-too-large', over: 'etcd.changes-accepted' },
}

export interface PermanentErrorsOptions {
  readonly channel: Pick<EtcdChannel, 'endpoints'>
  readonly requests: Pick<Requests, 'call'>
  readonly timers: Timers
  readonly logger: Logger
  /** Aborts when the store is disposed. */
  readonly disposed: AbortSignal
}

const ALARM_CHECK_MS = 10_000
const BACKOFF_MS = 1_000

export class PermanentErrors {
  readonly #options: PermanentErrorsOptions
  readonly #space: AlarmWatch
  readonly #damage: AlarmWatch
  readonly #lockout: AlarmWatch
  readonly #limits: AlarmWatch
  /**
   * Whether etcd has ever accepted the credentials. A later rejection is then treated as temporary, because an operator
   * is changing users and may still revert the change.
   */
  #wasAccountAccepted = false
  /** Whether a transaction was denied, and none has succeeded since. The user may still be allowed to read. */
  #isWriteDenied = false

  constructor(options: PermanentErrorsOptions) {
    const { logger } = options
    this.#options = options
    this.#space = new AlarmWatch(logger, NO_SPACE)
    this.#damage = new AlarmWatch(logger, CORRUPT)
    this.#lockout = new AlarmWatch(logger, LOCKED_OUT)
    this.#limits = new AlarmWatch(logger, TOO_LARGE)
  }

  /** Call after a successful read, which proves that etcd accepts the credentials. */
  readSucceeded(): void {
    this.#wasAccountAccepted = true
    if (!this.#isWriteDenied) this.#saw(this.#lockout, false)
  }

  writeDenied(): void {
    this.#isWriteDenied = true
  }

  /**
   * Call after a successful transaction, which proves that etcd accepts the credentials and the size of the changes.
   */
  transacted(): void {
    this.#isWriteDenied = false
    this.#saw(this.#lockout, false)
    this.#saw(this.#limits, false)
  }

  /** Whether the error is one of these permanent errors. If so, resolves after a backoff. */
  async pauseAfter(error: unknown): Promise<boolean> {
    const alarm = this.#alarmOf(error)
    if (alarm === null) return false
    this.#saw(alarm, true)
    await pause(BACKOFF_MS, { timers: this.#options.timers, signal: this.#options.disposed })
    return true
  }

  /** Polls etcd's alarms until the store is disposed. */
  async watchAlarms(): Promise<void> {
    const { requests, timers, disposed } = this.#options
    while (!disposed.aborted) {
      try {
        const { alarms } = await requests.call(api.ALARM, { action: 0 })
        const isRaised = (kind: number): boolean => alarms.some(({ alarm }) => alarm === kind)
        this.#saw(this.#space, isRaised(api.ALARM_NOSPACE))
        this.#saw(this.#damage, isRaised(api.ALARM_CORRUPT))
      } catch {
        // Errors are ignored here, because reads and commits report them. The user may also lack permission to list
        // alarms.
      }
      await pause(ALARM_CHECK_MS, { timers, signal: disposed })
    }
  }

  #saw(alarm: AlarmWatch, isRaised: boolean): void {
    alarm.saw(isRaised, this.#options.channel.endpoints)
  }

  #alarmOf(error: unknown): AlarmWatch | null {
    if (!(error instanceof EtcdError)) return null
    if (error.isOutOfSpace) return this.#space
    if (error.isCorrupt) return this.#damage
    if (error.isTooLarge) return this.#limits
    return error.isAccountRejected && this.#wasAccountAccepted ? this.#lockout : null
  }
}

interface AlarmTexts {
  readonly begun: string
  readonly over: string
  readonly events: { readonly begun: string; readonly over: string }
}

/**
 * Logs a problem that only an operator can solve: once when it starts, and once when it clears. While an alarm is
 * active, etcd rejects every change, but still serves reads.
 */
class AlarmWatch {
  readonly #logger: Logger
  readonly #texts: AlarmTexts
  #isRaised = false

  constructor(logger: Logger, texts: AlarmTexts) {
    this.#logger = logger
    this.#texts = texts
  }

  saw(isRaised: boolean, endpoints: string): void {
    if (isRaised === this.#isRaised) return
    this.#isRaised = isRaised
    if (isRaised) this.#logger.error(this.#texts.begun, { event: this.#texts.events.begun, endpoints })
    else this.#logger.info(this.#texts.over, { event: this.#texts.events.over, endpoints })
  }
}
