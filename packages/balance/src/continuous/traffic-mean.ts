/**
 * An exponential moving average of each partition's traffic. Until it is as old as its time constant, it is the plain
 * mean.
 */
import type { Traffic } from '../cluster-state.ts'
import { NO_TRAFFIC, type TrafficByPartition } from '../traffic.ts'

/** A partition is forgotten when its mean has fallen below this many bytes per second. */
const BYTES_MIN = 0.01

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
