/**
 * The clock of a broker's components (README.md). This file collects the inputs of deletion-time.ts, stores its result,
 * and logs a doubt.
 *
 * `.ottla_clock` in each log directory is JSON: {"timeMs":N} with a recent trusted time, or
 * {"jumpMs":N,"lastedMs":N,"timeMs":N}, which adds the time according to a jump, and the running time for which that
 * has lasted. It is replaced atomically. If a write fails or is lost, the next start finds an earlier time, which can
 * only delay deletion. A start continues from these values, as if the machine had been suspended.
 */
import { assert } from '@ottla/base'
import { type Disk, DiskError, type SyncQueue } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Clock, formatIsoTime, type Timer, type Timers } from '@ottla/base/time'
import { decideTimes, type OwnTime, type Times } from './deletion-time.ts'

const FILE_NAME = '.ottla_clock'
const ROUND_INTERVAL_MS = 10_000
const SAVE_INTERVAL_MS = 300_000
/** A smaller step back of the clock is noticed only in the next round. */
const STEP_BACK_MS_MAX = 60_000
const TASK = taskFields('clock')

const WARNINGS = {
  ahead: `Deletion by age ignores this machine's clock, which is more than an hour ahead of the other brokers, or of its own earlier time. If a clock is wrong, correct it within an hour. After a downtime or a suspension, new data expires as usual, and older data up to an hour late; to end that wait, run "ottla broker trust-clock"`,
  behind: `This machine's clock is more than an hour behind the other brokers, or its own earlier time, so timestamps continue from that time. If a clock is wrong, correct it within an hour. If all are right, wait for that hour, or run "ottla broker trust-clock"`,
}

export interface Peer {
  readonly id: number
  /** Brokers with the same value share a clock, so their times count once. */
  readonly domain: string | number
  readonly isLive: boolean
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
  /** Resolves to the `ownMs` of another broker, or to null if it gives none. Never rejects. */
  readonly timeOf: (brokerId: number) => Promise<number | null>
}

export class DeletionClock implements Clock, AsyncDisposable {
  /** Whether the first round of questions has ended. */
  hasAsked = false
  readonly lastRunMs: number
  readonly #options: DeletionClockOptions
  readonly #hasStoredTime: boolean
  #own: OwnTime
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
    const stored = options.directories.flatMap((path) => storedIn(options.disk, { path, nowMs }) ?? [])
    this.#hasStoredTime = stored.length > 0
    this.lastRunMs = Math.max(0, ...stored.map(({ offsetMs }) => Math.round(offsetMs + nowMs)))
    this.#own = stored.toSorted((a, b) => b.offsetMs - a.offsetMs)[0] ?? this.#machineTime()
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

  deletionMs(): number {
    // Until the other brokers have been asked, nothing could reveal a wrong clock at a first start.
    const isUnchecked = !this.hasAsked && !this.#hasStoredTime && this.#options.peers().length > 0
    return isUnchecked ? 0 : this.#decide().deletionMs
  }

  /**
   * The time that this broker vouches for. It is not the deletion time, or brokers that restart together would wait for
   * each other.
   */
  ownMs(): number {
    return Math.round(this.#decide().own.offsetMs + this.monotonicMs())
  }

  /** Asks the other brokers and stores the time periodically, until disposal. */
  async start(): Promise<void> {
    await this.#ask(this.#options.peers())
    if (this.#isOver) return
    if (this.monotonicMs() - this.#savedAtMs >= SAVE_INTERVAL_MS) this.#save()
    this.#timer = this.#options.timers.after(ROUND_INTERVAL_MS, () => this.start())
  }

  /**
   * Vouches for the machine's clock on an operator's word, and forgets the brokers that are down. The others can still
   * contradict it.
   */
  async trust(): Promise<{ readonly timeMs: number; readonly isTrusted: boolean }> {
    this.#own = this.#machineTime()
    await this.#ask(this.#options.peers().filter(({ isLive }) => isLive))
    if (!this.#isOver) this.#save()
    await Promise.all(this.#saving.values())
    return { timeMs: this.#options.clock.wallMs(), isTrusted: this.#doubt === null }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    this.#timer?.cancel()
    await Promise.all(this.#saving.values())
  }

  #machineTime(): OwnTime {
    return { offsetMs: this.#options.clock.wallMs() - this.monotonicMs(), jump: null }
  }

  /** Renews the reports of these brokers, and forgets all others. */
  async #ask(peers: readonly Peer[]): Promise<void> {
    const asking = peers.map(async ({ id, domain, isLive }) => {
      const timeMs = isLive ? await this.#options.timeOf(id) : null
      if (timeMs !== null) this.#peerOffsetsMs.set(domain, timeMs - this.monotonicMs())
    })
    await Promise.all(asking)
    const domains = new Set(peers.map(({ domain }) => domain))
    for (const domain of this.#peerOffsetsMs.keys()) if (!domains.has(domain)) this.#peerOffsetsMs.delete(domain)
    this.hasAsked = true
    this.#decide()
  }

  #save(): void {
    const { directories, syncs } = this.#options
    const { deletionMs, stampMs, own } = this.#decide()
    const { jump } = own
    const nowMs = this.monotonicMs()
    // The next run vouches for the stored time, so a later time is never taken from a single other broker, which may be
    // the wrong one.
    const timeMs = !this.isCorrected ? deletionMs : this.#peerOffsetsMs.size > 1 ? stampMs : this.ownMs()
    const wait = jump && { jumpMs: Math.floor(nowMs + jump.offsetMs), lastedMs: Math.floor(nowMs - jump.sinceMs) }
    const bytes = Buffer.from(JSON.stringify({ ...wait, timeMs }))
    this.#savedAtMs = nowMs
    for (const path of directories.filter((one) => !this.#saving.has(one))) {
      // The checkpoints report a directory that cannot be written.
      const written = syncs.replaceFile(`${path}/${FILE_NAME}`, bytes).catch(rethrowUnlessDiskError)
      this.#saving.set(
        path,
        written.finally(() => this.#saving.delete(path)),
      )
    }
  }

  #decide(): Times {
    const { clock, logger } = this.#options
    const wallMs = clock.wallMs()
    const peerOffsetsMs = [...this.#peerOffsetsMs.values()]
    const times = decideTimes(this.#own, { wallMs, monotonicMs: clock.monotonicMs(), peerOffsetsMs })
    const { deletionMs, stampMs, own } = times
    assert(deletionMs <= wallMs && wallMs <= stampMs, 'A doubt must only delay deletion')
    this.#own = own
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

/**
 * Returns null if the directory has no stored time. A file that cannot be read yields the time 0, which confirms no
 * clock.
 */
function storedIn(
  disk: DeletionClockOptions['disk'],
  { path, nowMs }: { path: string; nowMs: number },
): OwnTime | null {
  let text = ''
  try {
    if (!disk.exists(`${path}/${FILE_NAME}`)) return null
    text = disk.readFile(`${path}/${FILE_NAME}`).toString()
  } catch (error) {
    rethrowUnlessDiskError(error)
  }
  const wait = /"jumpMs":(\d{1,15}),"lastedMs":(\d{1,7}),/.exec(text)
  const jump = wait && { offsetMs: Number(wait[1]) - nowMs, sinceMs: nowMs - Number(wait[2]) }
  return { offsetMs: Number(/"timeMs":(\d{1,15})\}/.exec(text)?.[1] ?? 0) - nowMs, jump }
}

function rethrowUnlessDiskError(error: unknown): void {
  if (!(error instanceof DiskError)) throw error
}
