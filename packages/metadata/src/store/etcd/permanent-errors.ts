/**
 * What etcd refuses until an operator has changed something: it is out of space, its data is damaged, it refuses this
 * broker's account, or its limits are too small. Logs the beginning and the end of each such state, and lets a caller that
 * was refused pause, so that its next try does not follow at once.
 */
import type { Logger } from '@ottla/base/logging'
import { pause, type Timers } from '@ottla/base/time'
import type { EtcdChannel } from './etcd-channel.ts'
import { EtcdError } from './etcd-errors.ts'
import * as api from './etcd-messages.ts'
import type { Requests } from './etcd-requests.ts'

const NOTHING_CHANGES = 'no topic, setting or broker can be changed until'

/** etcd's database has reached its quota. */
const NO_SPACE: AlarmTexts = {
  begun: `etcd is out of space (alarm NOSPACE): ${NOTHING_CHANGES} it is compacted and defragmented and the alarm is cleared: see docs/operate/etcd.md`,
  over: 'etcd has space again',
}

/** The members of etcd have different data. */
const CORRUPT: AlarmTexts = {
  begun: `etcd has found its data damaged (alarm CORRUPT): ${NOTHING_CHANGES} the member at fault is replaced and the alarm is cleared: see docs/operate/etcd.md`,
  over: 'etcd takes its data for whole again',
}

/** Accounts were switched on or changed while the broker was running. */
const LOCKED_OUT: AlarmTexts = {
  begun: `etcd refuses this broker's account: ${NOTHING_CHANGES} it is let in, or this broker is started with one that is: see docs/operate/etcd.md`,
  over: "etcd lets this broker's account in again",
}

/** etcd was started with smaller limits than its defaults. */
const TOO_LARGE: AlarmTexts = {
  begun:
    'etcd refuses a change for its size, which is not made: start etcd without --max-request-bytes and --max-txn-ops',
  over: "etcd takes this broker's changes again",
}

export interface RefusalsOptions {
  readonly channel: Pick<EtcdChannel, 'endpoints'>
  readonly requests: Pick<Requests, 'ask'>
  readonly timers: Timers
  readonly logger: Logger
  /** Aborts when the store is disposed. */
  readonly disposed: AbortSignal
}

const ALARM_CHECK_MS = 10_000
const REFUSED_PAUSE_MS = 1_000

export class Refusals {
  readonly #options: RefusalsOptions
  readonly #space: AlarmWatch
  readonly #damage: AlarmWatch
  readonly #lockout: AlarmWatch
  readonly #limits: AlarmWatch
  /** If etcd refuses the account later, an operator is changing accounts, and may change them back. */
  #wasAccountAccepted = false

  constructor(options: RefusalsOptions) {
    const { logger } = options
    this.#options = options
    this.#space = new AlarmWatch(logger, NO_SPACE)
    this.#damage = new AlarmWatch(logger, CORRUPT)
    this.#lockout = new AlarmWatch(logger, LOCKED_OUT)
    this.#limits = new AlarmWatch(logger, TOO_LARGE)
  }

  /** etcd has answered a read: it accepts the account. */
  answered(): void {
    this.#wasAccountAccepted = true
    this.#saw(this.#lockout, false)
  }

  /** etcd has answered a transaction: it accepts the account, and the size of the changes. */
  transacted(): void {
    this.#saw(this.#lockout, false)
    this.#saw(this.#limits, false)
  }

  /** Whether the error is such a refusal. If it is, resolves after a pause. */
  async pauseAfter(error: unknown): Promise<boolean> {
    const alarm = this.#alarmOf(error)
    if (alarm === null) return false
    this.#saw(alarm, true)
    await pause(REFUSED_PAUSE_MS, { timers: this.#options.timers, signal: this.#options.disposed })
    return true
  }

  /** Asks etcd for its alarms again and again, until the store is disposed. */
  async watchAlarms(): Promise<void> {
    const { requests, timers, disposed } = this.#options
    while (!disposed.aborted) {
      try {
        const { alarms } = await requests.ask(api.ALARM, { action: 0 })
        const isRaised = (kind: number): boolean => alarms.some(({ alarm }) => alarm === kind)
        this.#saw(this.#space, isRaised(api.ALARM_NOSPACE))
        this.#saw(this.#damage, isRaised(api.ALARM_CORRUPT))
      } catch {
        // Reads and commits report what is wrong. The account may also lack the right to see alarms.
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
    return error.isAccountRefused && this.#wasAccountAccepted ? this.#lockout : null
  }
}

interface AlarmTexts {
  readonly begun: string
  readonly over: string
}

/**
 * Logs a problem that only an operator can solve: once when it begins, and once when it is over. While one of its alarms is
 * raised, etcd refuses every change, but still answers reads.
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
    if (isRaised) this.#logger.error(this.#texts.begun, { endpoints })
    else this.#logger.info(this.#texts.over, { endpoints })
  }
}
