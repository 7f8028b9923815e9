/**
 * The clock of a broker's components (README.md). This file collects the inputs of deletion-time.ts and
 * witnessed-time.ts, stores their results, and logs a doubt.
 */
import { assert } from '@ottla/base'
import type { Disk, SyncQueue } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type AgeEvidence, type Clock, formatIsoTime, type Timer, type Timers } from '@ottla/base/time'
import { readTimes, type StoredTimes, writeTimes } from './clock-files.ts'
import { decideTimes, type OwnTime, type Readings, type Times } from './deletion-time.ts'
import { advanced, united, type Witness } from './witnessed-time.ts'

const ROUND_INTERVAL_MS = 10_000
/** A crash loses at most about this much witnessed time. */
const SAVE_INTERVAL_MS = 60_000
/** A smaller step back of the clock is noticed only in the next round. */
const STEP_BACK_MS_MAX = 60_000
const TASK = taskFields('clock')

const WARNINGS = {
  ahead: `Deletion by age ignores this machine's clock, which is more than an hour ahead of the other brokers, or of its own earlier time. If a clock is wrong, correct it. After a downtime or a suspension, this warning ends within an hour, and the time off adds to no record's age. To count it, and delete what has expired meanwhile, run "ottla broker trust-clock"`,
  behind: `This machine's clock is more than an hour behind the other brokers, or its own earlier time, so timestamps continue from that time. If a clock is wrong, correct it within an hour. If all are right, wait for that hour, or run "ottla broker trust-clock"`,
}

export interface Peer {
  readonly id: number
  /** Brokers with the same value share a clock, so their times count once. */
  readonly domain: string | number
  readonly isLive: boolean
}

/** A broker's answer to DescribeClock. Release 2.0 reports no period. */
export interface ClockReport extends Witness {
  /**
   * The time that it vouches for. It is not the deletion time, or brokers that restart together would wait for each
   * other.
   */
  readonly timeMs: number
}

export interface DeletionClockOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  readonly disk: Pick<Disk, 'exists' | 'readFile'>
  readonly syncs: Pick<SyncQueue, 'replaceFile'>
  /** The paths of the log directories. */
  readonly directories: readonly string[]
  /** Returns the other registered brokers. */
  readonly peers: () => readonly Peer[]
  /** Resolves to the report of another broker, or to null if it gives none. Never rejects. */
  readonly timeOf: (brokerId: number) => Promise<ClockReport | null>
}

export class DeletionClock implements Clock, AsyncDisposable {
  /** Whether the first round of questions has ended. */
  hasAsked = false
  readonly lastRunMs: number
  readonly #options: DeletionClockOptions
  readonly #hasStoredTime: boolean
  #own: OwnTime
  #witness: Witness
  /** The monotonic time at which the last witnessed period ends. */
  #witnessedAtMs: number
  /**
   * The last report of each broker. It counts while that broker is down, so that a wrong clock does not prevail by
   * being left alone.
   */
  readonly #peerOffsetsMs = new Map<Peer['domain'], number>()
  /**
   * An earlier reading of the machine's clock needs a new decision. The comparison spares most timestamps that work.
   */
  #decidesBelowMs = Number.POSITIVE_INFINITY
  #doubt: keyof typeof WARNINGS | null = null
  #savedAtMs = Number.NEGATIVE_INFINITY
  /** The writes in flight, by directory. */
  readonly #saving = new Map<string, Promise<void>>()
  #timer: Timer | null = null
  #isOver = false

  constructor(options: DeletionClockOptions) {
    this.#options = options
    const nowMs = this.monotonicMs()
    const all = options.directories.flatMap((path) => readTimes(options.disk, path) ?? [])
    const [stored] = all.sort((a, b) => b.timeMs - a.timeMs)
    const jump = stored?.wait ? { offsetMs: stored.wait.jumpMs - nowMs, sinceMs: nowMs - stored.wait.lastedMs } : null
    this.#hasStoredTime = stored !== undefined
    this.lastRunMs = stored?.timeMs ?? 0
    this.#own = stored === undefined ? this.#machineTime() : { offsetMs: stored.timeMs - nowMs, jump }
    this.#witness = { witnessed: stored?.witnessed ?? [], stepsBackMs: stored?.stepsBackMs ?? [] }
    this.#witnessedAtMs = nowMs
  }

  get isCorrected(): boolean {
    const { clock } = this.#options
    // The machine's clock is read last, so that a tick between the readings is no correction.
    return clock.wallMs() < this.#decidesBelowMs && this.#decide().stampMs > clock.wallMs()
  }

  wallMs(): number {
    const machineMs = this.#options.clock.wallMs()
    return machineMs < this.#decidesBelowMs ? this.#decide().stampMs : machineMs
  }

  monotonicMs(): number {
    return this.#options.clock.monotonicMs()
  }

  evidence(): Required<AgeEvidence> {
    const { deletionMs, stampMs } = this.#decide()
    const isConfirmed = deletionMs === stampMs && this.#peerOffsetsMs.size > 0
    return { witnessed: this.#witness.witnessed, deletionMs, isConfirmed }
  }

  report(): ClockReport {
    const timeMs = Math.round(this.#decide().own.offsetMs + this.monotonicMs())
    return { timeMs, ...this.#witness }
  }

  /**
   * Called at a start in a cluster without topics. At a first start, all earlier time then counts: no record can have
   * been stored in it, and the timestamps of a backfill mean what they say.
   */
  foundEmptyCluster(): void {
    if (!this.#hasStoredTime) this.#witnessAll()
  }

  /**
   * Called before the first fetch from a leader. A follower dates its copies, so its clock must have been compared with
   * another. Rejects if `ask` does.
   */
  async compareWith(leaderId: number, ask: () => Promise<ClockReport | null>): Promise<void> {
    const peer = this.#options.peers().find(({ id }) => id === leaderId)
    if (peer !== undefined && this.#peerOffsetsMs.size === 0) this.#note(peer, await ask())
  }

  /** Asks the other brokers and stores the time periodically, until disposal. */
  async start(): Promise<void> {
    await this.#ask(this.#options.peers())
    if (this.#isOver) return
    if (this.monotonicMs() - this.#savedAtMs >= SAVE_INTERVAL_MS) this.#save()
    this.#timer = this.#options.timers.after(ROUND_INTERVAL_MS, () => this.start())
  }

  /**
   * Vouches for the machine's clock on an operator's word, and forgets the brokers that are down. Unless the others
   * contradict the clock, all time until now counts as witnessed.
   */
  async trust(): Promise<{ readonly timeMs: number; readonly isTrusted: boolean }> {
    this.#own = this.#machineTime()
    await this.#ask(this.#options.peers().filter(({ isLive }) => isLive))
    const isTrusted = this.#doubt === null
    if (isTrusted) this.#witnessAll()
    if (!this.#isOver) await this.#saveAgain()
    return { timeMs: this.#options.clock.wallMs(), isTrusted }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    this.#timer?.cancel()
    if (this.hasAsked) await this.#saveAgain()
  }

  #witnessAll(): void {
    const witnessed = [{ fromMs: 0, toMs: this.#decide().stampMs }]
    this.#witness = { ...this.#witness, witnessed }
  }

  #machineTime(): OwnTime {
    return { offsetMs: this.#options.clock.wallMs() - this.monotonicMs(), jump: null }
  }

  /** Renews the reports of these brokers, and forgets all others. */
  async #ask(peers: readonly Peer[]): Promise<void> {
    const asking = peers
      .filter(({ isLive }) => isLive)
      .map(async (peer) => this.#note(peer, await this.#options.timeOf(peer.id)))
    await Promise.all(asking)
    const domains = new Set(peers.map(({ domain }) => domain))
    for (const domain of this.#peerOffsetsMs.keys()) if (!domains.has(domain)) this.#peerOffsetsMs.delete(domain)
    this.hasAsked = true
    this.#decide()
  }

  #note({ domain }: Peer, report: ClockReport | null): void {
    if (report === null) return
    this.#peerOffsetsMs.set(domain, report.timeMs - this.monotonicMs())
    this.#decide()
    this.#keep(united(this.#witness, report))
  }

  /** A new step back is stored in the next round. */
  #keep(witness: Witness): void {
    if (witness.stepsBackMs !== this.#witness.stepsBackMs) this.#savedAtMs = Number.NEGATIVE_INFINITY
    this.#witness = witness
  }

  /** Stores the current times, which a write in flight may lack. */
  async #saveAgain(): Promise<void> {
    await Promise.all(this.#saving.values())
    this.#save()
    await Promise.all(this.#saving.values())
  }

  #save(): void {
    const { directories, syncs } = this.#options
    const times = this.#timesToStore()
    this.#savedAtMs = this.monotonicMs()
    for (const directory of directories.filter((one) => !this.#saving.has(one))) {
      this.#saving.set(
        directory,
        writeTimes(syncs, { directory, ...times }).finally(() => this.#saving.delete(directory)),
      )
    }
  }

  #timesToStore(): StoredTimes {
    const { deletionMs, stampMs, own } = this.#decide()
    const { jump } = own
    const nowMs = this.monotonicMs()
    // A step back must be durable before a record is dated after it, so one that is about to happen is stored as done.
    const soon = decideTimes(own, this.#readings({ inMs: 2 * SAVE_INTERVAL_MS }))
    if (soon.stampMs < stampMs)
      return { timeMs: deletionMs, wait: null, ...advanced(this.#witness, { ranMs: 0, nowMs: deletionMs }) }
    // The next run vouches for the stored time, so a later time is never taken from a single other broker, which may be
    // the wrong one.
    const timeMs = !this.isCorrected ? deletionMs : this.#peerOffsetsMs.size > 1 ? stampMs : this.report().timeMs
    const wait = jump && { jumpMs: Math.floor(nowMs + jump.offsetMs), lastedMs: Math.floor(nowMs - jump.sinceMs) }
    return { timeMs, wait, ...this.#witness }
  }

  #readings({ inMs }: { inMs: number }): Readings {
    const { clock } = this.#options
    const peerOffsetsMs = [...this.#peerOffsetsMs.values()]
    return { wallMs: clock.wallMs() + inMs, monotonicMs: clock.monotonicMs() + inMs, peerOffsetsMs }
  }

  #decide(): Times {
    const { logger } = this.#options
    const readings = this.#readings({ inMs: 0 })
    const { wallMs, monotonicMs } = readings
    const times = decideTimes(this.#own, readings)
    const { deletionMs, stampMs, own } = times
    assert(deletionMs <= wallMs && wallMs <= stampMs, 'A doubt must only delay deletion')
    this.#own = own
    const ranMs = Math.floor(monotonicMs - this.#witnessedAtMs)
    this.#keep(advanced(this.#witness, { ranMs, nowMs: stampMs }))
    this.#witnessedAtMs = monotonicMs
    this.#decidesBelowMs = stampMs > wallMs ? Number.POSITIVE_INFINITY : wallMs - STEP_BACK_MS_MAX
    const doubt = stampMs > wallMs ? 'behind' : deletionMs < wallMs ? 'ahead' : null
    // The other brokers usually dispel the doubt of a broker that has just started.
    if (!this.hasAsked || doubt === this.#doubt) return times
    this.#doubt = doubt
    const usedMs = doubt === 'behind' ? stampMs : deletionMs
    const reason = `the clock says ${formatIsoTime(wallMs)}, and the broker uses ${formatIsoTime(usedMs)}`
    if (doubt === null)
      logger.info("The broker follows this machine's clock again", { event: 'clock.trusted', ...TASK })
    else logger.warn(WARNINGS[doubt], { event: 'clock.doubted', ...TASK, reason })
    return times
  }
}
