/** Averages each partition's traffic over time. */
import { DAY_MS } from '@ottla/base/time'
import type { Traffic } from '../cluster-state.ts'
import { NO_TRAFFIC, type TrafficByPartition } from '../traffic.ts'

/** A partition is forgotten when its mean has fallen below this many bytes per second. */
const BYTES_MIN = 0.01

/** The day's mean advances in this many steps. Each keeps one entry for every partition with traffic. */
const PERIODS_PER_DAY = 8

/** A partition's daily mean is taken to be unchanged within this fraction. */
const NOISE_SHARE = 0.2

/** An exponential moving average. Until it is as old as its time constant, it is the plain mean. */
export class TrafficMean {
  readonly byPartition = new Map<string, Traffic>()
  /** The time that the samples cover. */
  ageMs = 0
  readonly #timeConstantMs: number

  constructor(timeConstantMs: number) {
    this.#timeConstantMs = timeConstantMs
  }

  add(sample: TrafficByPartition, durationMs: number): void {
    if (durationMs <= 0) return
    this.ageMs += durationMs
    const weight = Math.min(1, durationMs / Math.min(this.ageMs, this.#timeConstantMs))
    for (const key of new Set([...this.byPartition.keys(), ...sample.keys()])) {
      const old = this.byPartition.get(key) ?? NO_TRAFFIC
      const now = sample.get(key) ?? NO_TRAFFIC
      const mix = (name: keyof Traffic): number => old[name] + weight * (now[name] - old[name])
      const mean = { bytesIn: mix('bytesIn'), bytesOut: mix('bytesOut'), requests: mix('requests') }
      if (mean.bytesIn + mean.bytesOut < BYTES_MIN) this.byPartition.delete(key)
      else this.byPartition.set(key, mean)
    }
  }
}

/**
 * The plain mean of the last 24 hours, or of the time so far. Unlike an exponential average, it is the same at every
 * time of day if the traffic repeats daily.
 */
export class DailyTraffic {
  /** The completed periods, oldest first. */
  readonly #periods: TrafficMean[] = []
  #current = new TrafficMean(Number.POSITIVE_INFINITY)
  #steady: TrafficByPartition = new Map()
  /** The time that has been observed. */
  ageMs = 0

  add(sample: TrafficByPartition, durationMs: number): void {
    const periodMs = DAY_MS / PERIODS_PER_DAY
    // A sample that spans the end of a period is divided, so that the periods add up to exactly one day.
    for (let leftMs = Math.min(durationMs, DAY_MS); leftMs > 0;) {
      const partMs = Math.min(leftMs, periodMs - this.#current.ageMs)
      this.#current.add(sample, partMs)
      this.ageMs += partMs
      leftMs -= partMs
      if (this.#current.ageMs < periodMs) continue
      if (this.#periods.push(this.#current) > PERIODS_PER_DAY) this.#periods.shift()
      this.#current = new TrafficMean(Number.POSITIVE_INFINITY)
    }
  }

  mean(): TrafficByPartition {
    const periods = this.#periods.length === PERIODS_PER_DAY ? this.#periods : [...this.#periods, this.#current]
    const whole = new TrafficMean(Number.POSITIVE_INFINITY)
    for (const { byPartition, ageMs } of periods) whole.add(byPartition, ageMs)
    return whole.byPartition
  }

  /**
   * The mean without its noise: after the first day, a partition keeps its previous value until its traffic has really
   * changed. The planner is greedy, so slightly different values give different plans. With fresh noise every few hours,
   * it would find another small gain now and then, and copy for weeks.
   */
  steadyMean(): TrafficByPartition {
    if (this.#periods.length < PERIODS_PER_DAY) return this.mean()
    this.#steady = new Map(
      Array.from(this.mean(), ([key, now]) => {
        const old = this.#steady.get(key)
        return [key, old !== undefined && isAbout(now, old) ? old : now]
      }),
    )
    return this.#steady
  }
}

function isAbout(now: Traffic, old: Traffic): boolean {
  return (['bytesIn', 'bytesOut', 'requests'] as const).every(
    (name) => Math.abs(now[name] - old[name]) <= NOISE_SHARE * old[name],
  )
}
