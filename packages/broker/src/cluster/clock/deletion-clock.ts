/**
 * The clock of a broker's components: the machine's clock unless that is behind, and the checked time for deletion by age (README.md). This
 * file collects the inputs of deletion-time.ts, stores its result, and logs a doubt.
 *
 * `.ottla_clock` in each log directory is JSON, {"timeMs":N}: a recent deletion time or, while the clock is behind, a recent
 * corrected time. It is replaced atomically. If a write fails or is lost, the next start finds an earlier time, which can only delay
 * deletion. While the broker waits after a jump, the file is
 * {"jumpMs":N,"lastedMs":N,"timeMs":N}, with the time according to that jump, and the running time for which the jump has lasted.
 */
import { assert } from '@ottla/base'
import { type Disk, DiskError, type SyncQueue } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Clock, formatIsoTime, type Timer, type Timers } from '@ottla/base/time'
import { decideDeletionTime, type Jump, laterTime, type OwnTime, resumeJump } from './deletion-time.ts'

const FILE_NAME = '.ottla_clock'
const ROUND_INTERVAL_MS = 10_000
const SAVE_INTERVAL_MS = 300_000
/** A smaller step back of the clock is noticed only in the next round. */
const STEP_BACK_MS_MAX = 60_000

const WARNINGS = {
  jumped:
    "Deletion by age ignores this machine's clock, because the clock has jumped forward by more than an hour, or the broker was stopped or suspended for that long. If the clock is wrong, correct it within an hour. If it is right, there is nothing to do",
  contradicted:
    "Deletion by age ignores this machine's clock, because it is more than an hour ahead of the other brokers. Correct the clocks that are wrong, and synchronize all machines with NTP",
  behind:
    "This machine's clock is more than an hour behind the other brokers, so this broker takes its timestamps from their time. Correct the clocks that are wrong, and synchronize all machines with NTP. If all are right by now, the brokers follow them after they have run for an hour",
  setBack:
    "This machine's clock has jumped back by more than an hour, so this broker's timestamps continue from its earlier time. If the clock is wrong, correct it within an hour. If it is right, the broker follows it after it has run for an hour",
}

type Problem = keyof typeof WARNINGS

const RECOVERIES: Readonly<Record<Problem, string>> = {
  jumped: "Deletion by age follows this machine's clock again",
  contradicted: "Deletion by age follows this machine's clock again",
  behind: "This machine's clock agrees with the other brokers again",
  setBack: "Timestamps follow this machine's clock again",
}

interface StoredTime {
  readonly timeMs: number
  readonly jump?: { readonly jumpMs: number; readonly lastedMs: number }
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
  isCorrected = false
  readonly #options: DeletionClockOptions
  readonly #hasStoredTime: boolean
  #own: OwnTime
  /** The forward jump for which an earlier run was still waiting. */
  #resumed: Jump | null
  /** The last report of each broker. It counts while that broker is down, so that a wrong clock does not prevail by being left alone. */
  readonly #peerOffsetsMs = new Map<Peer['domain'], number>()
  /** While `isCorrected`, the time for timestamps minus the monotonic time. */
  #correctedOffsetMs = 0
  /** An earlier reading of the machine's clock needs a new decision. The comparison spares most timestamps that work. */
  #decidesBelowMs = Number.POSITIVE_INFINITY
  #hasAsked = false
  #logged: Problem | null = null
  #savedAtMs = Number.NEGATIVE_INFINITY
  /** The writes in flight, by directory. */
  readonly #saving = new Map<string, Promise<void>>()
  #timer: Timer | null = null
  #isOver = false

  constructor(options: DeletionClockOptions) {
    this.#options = options
    const stored = options.directories.flatMap((path) => storedTimeIn(options.disk, path) ?? [])
    this.#hasStoredTime = stored.length > 0
    const latest = stored.toSorted((a, b) => b.timeMs - a.timeMs)[0]
    const { timeMs, jump }: StoredTime = this.#hasStoredTime ? latest! : { timeMs: options.clock.wallMs() }
    const nowMs = this.monotonicMs()
    const wallMs = options.clock.wallMs()
    const jumpTo = (toMs: number): Jump => ({ offsetMs: toMs - nowMs, sinceMs: nowMs - jump!.lastedMs })
    const isStillSetBack = jump !== undefined && jump.jumpMs <= wallMs && wallMs < timeMs
    this.#own = { offsetMs: timeMs - nowMs, jump: isStillSetBack ? jumpTo(wallMs) : null }
    this.#resumed = jump !== undefined && jump.jumpMs > timeMs ? jumpTo(jump.jumpMs) : null
  }

  wallMs(): number {
    const machineMs = this.#options.clock.wallMs()
    if (machineMs < this.#decidesBelowMs) this.#decide()
    return this.isCorrected ? Math.floor(this.monotonicMs() + this.#correctedOffsetMs) : machineMs
  }

  monotonicMs(): number {
    return this.#options.clock.monotonicMs()
  }

  deletionMs(): number {
    // Until the other brokers have been asked, nothing could reveal a wrong clock at a first start.
    const isUnchecked = !this.#hasAsked && !this.#hasStoredTime && this.#options.peers().length > 0
    return isUnchecked ? 0 : this.#decide()
  }

  /** The time that this broker vouches for. It is not the deletion time, or brokers that restart together would wait for each other. */
  ownMs(): number {
    this.#decide()
    return Math.round(this.monotonicMs() + this.#own.offsetMs)
  }

  /** Whether the first round of questions has ended. */
  get hasAsked(): boolean {
    return this.#hasAsked
  }

  /** Asks the other brokers and stores the time periodically, until disposal. */
  start(): void {
    void this.#round()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    this.#timer?.cancel()
    await Promise.all(this.#saving.values())
  }

  async #round(): Promise<void> {
    const { peers, timers, directories } = this.#options
    const asking = peers().map((peer) => (peer.isLive ? this.#ask(peer) : null))
    await Promise.all(asking)
    if (this.#isOver) return
    const registered = new Set(peers().map(({ domain }) => domain))
    for (const domain of this.#peerOffsetsMs.keys()) if (!registered.has(domain)) this.#peerOffsetsMs.delete(domain)
    this.#hasAsked = true
    const timeMs = this.#timeToStore()
    if (this.monotonicMs() - this.#savedAtMs >= SAVE_INTERVAL_MS) {
      this.#savedAtMs = this.monotonicMs()
      for (const path of directories) if (!this.#saving.has(path)) this.#saving.set(path, this.#save(path, timeMs))
    }
    this.#timer = timers.after(ROUND_INTERVAL_MS, () => this.start())
  }

  /** The next run vouches for the stored time, so it is never taken from a single other broker, which may be the one that is wrong. */
  #timeToStore(): number {
    const deletionMs = this.#decide()
    if (!this.isCorrected) return deletionMs
    return this.#peerOffsetsMs.size > 1 ? this.wallMs() : this.ownMs()
  }

  async #ask({ id, domain }: Peer): Promise<void> {
    const timeMs = await this.#options.timeOf(id)
    if (timeMs !== null) this.#peerOffsetsMs.set(domain, timeMs - this.monotonicMs())
  }

  async #save(directory: string, timeMs: number): Promise<void> {
    const [resumed, own, nowMs] = [this.#resumed, this.#own, this.monotonicMs()]
    const jump = resumed !== null && resumed.offsetMs > own.offsetMs ? resumed : own.jump
    const wait = jump && { jumpMs: Math.floor(nowMs + jump.offsetMs), lastedMs: Math.floor(nowMs - jump.sinceMs) }
    const bytes = Buffer.from(JSON.stringify({ ...wait, timeMs }))
    // The checkpoints report a directory that cannot be written.
    await this.#options.syncs.replaceFile(`${directory}/${FILE_NAME}`, bytes).catch(rethrowUnlessDiskError)
    this.#saving.delete(directory)
  }

  #decide(): number {
    const wallMs = this.#options.clock.wallMs()
    const readings = { wallMs, monotonicMs: this.monotonicMs(), peerOffsetsMs: [...this.#peerOffsetsMs.values()] }
    const before = resumeJump(this.#own, this.#resumed, readings)
    this.#resumed = before.resumed
    const { timeMs, doubt, own } = decideDeletionTime(before.own, readings)
    assert(doubt === null ? timeMs === wallMs : timeMs < wallMs, 'A doubt must only delay deletion')
    this.#own = own
    const laterMs = laterTime(own, readings)
    const stampMs = laterMs ?? wallMs
    assert(timeMs <= stampMs, 'A new timestamp must not be older than the deletion time')
    this.isCorrected = laterMs !== null
    this.#correctedOffsetMs = stampMs - readings.monotonicMs
    this.#decidesBelowMs = wallMs - STEP_BACK_MS_MAX
    const problem = laterMs === null ? doubt : this.#peerOffsetsMs.size > 0 ? 'behind' : 'setBack'
    // The other brokers usually dispel the doubt of a broker that has just started.
    if (this.#hasAsked && problem !== this.#logged) this.#log(problem, { wallMs, otherMs: laterMs ?? timeMs })
    return timeMs
  }

  #log(problem: Problem | null, { wallMs, otherMs }: { wallMs: number; otherMs: number }): void {
    const { logger } = this.#options
    const before = this.#logged
    this.#logged = problem
    if (problem === null) {
      logger.info(RECOVERIES[before!], { event: 'clock.trusted', ...taskFields('clock') })
      return
    }
    const other = {
      behind: 'the other brokers say',
      setBack: 'timestamps use',
      jumped: 'deletion uses',
      contradicted: 'deletion uses',
    }[problem]
    logger.warn(WARNINGS[problem], {
      event: 'clock.doubted',
      ...taskFields('clock'),
      reason: `the clock says ${formatIsoTime(wallMs)}, and ${other} ${formatIsoTime(otherMs)}`,
    })
  }
}

/** Returns null if the directory has no stored time. A file that cannot be read yields 0, which confirms no clock. */
function storedTimeIn(disk: DeletionClockOptions['disk'], directory: string): StoredTime | null {
  const path = `${directory}/${FILE_NAME}`
  try {
    if (!disk.exists(path)) return null
    const text = disk.readFile(path).toString()
    const timeMs = Number(/"timeMs":(\d{1,15})\}/.exec(text)?.[1] ?? 0)
    const wait = /"jumpMs":(\d{1,15}),"lastedMs":(\d{1,7}),/.exec(text)
    return wait ? { timeMs, jump: { jumpMs: Number(wait[1]), lastedMs: Number(wait[2]) } } : { timeMs }
  } catch (error) {
    rethrowUnlessDiskError(error)
    return { timeMs: 0 }
  }
}

function rethrowUnlessDiskError(error: unknown): void {
  if (!(error instanceof DiskError)) throw error
}
