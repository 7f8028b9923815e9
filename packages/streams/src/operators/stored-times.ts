/**
 * Stores the histories of a task's merges and joins (combined-time.ts). A merge has no state store, so they are fields
 * in the metadata of the task's first offset:
 *
 *     "reached:" operator id ":" numbers, separated by ","
 *
 * The numbers are the samples, each as its difference from the one before. An operator's id is derived from everything
 * upstream of it, so a changed topology starts with an empty history instead of the history of another operator.
 */
import { getOrInsert } from '@ottla/base'
import type { InputPosition } from '../topology.ts'
import { CombinedTime, type Sample, STORED_STEPS_MAX } from './combined-time.ts'

const FIELD = /(?:^| )reached:(\w+):(-?\d+(?:,-?\d+)*)(?= |$)/g
/** The histories of a task share this many steps. */
const TASK_STEPS_MAX = 96
/** By default, brokers accept 4,096 characters of metadata. The histories that exceed this length are not stored. */
const FIELDS_LENGTH_MAX = 3500

export class StoredTimes {
  readonly #stored = new Map<string, Sample[]>()
  readonly #times = new Map<string, CombinedTime[]>()

  constructor(positions: ReadonlyMap<string, InputPosition>) {
    for (const { metadata } of positions.values())
      for (const [, id, numbers] of metadata.matchAll(FIELD)) this.#stored.set(id!, samplesIn(numbers!))
  }

  /** Operators with the same id have the same inputs, so one history serves all of them. */
  open(operatorId: string): CombinedTime {
    const time = new CombinedTime(this.#stored.get(operatorId))
    getOrInsert(this.#times, operatorId, () => []).push(time)
    return time
  }

  fields(spanMs: number): string[] {
    const stepCount = Math.min(STORED_STEPS_MAX, Math.ceil(TASK_STEPS_MAX / this.#times.size))
    let length = 0
    return Array.from(this.#times).flatMap(([id, [time]]) => {
      const samples = time!.samples(spanMs, stepCount)
      const numbers = samples.flatMap((sample, at) => sample.map((ms, part) => ms - (samples[at - 1]?.[part] ?? 0)))
      const field = `reached:${id}:${numbers}`
      length += field.length + 1
      return samples.length === 0 || length > FIELDS_LENGTH_MAX ? [] : field
    })
  }
}

function samplesIn(text: string): Sample[] {
  const numbers = text.split(',').map(Number)
  const samples: Sample[] = []
  for (let at = 0; at + 1 < numbers.length; at += 2) {
    const [readMs, watermarkMs] = samples.at(-1) ?? [0, 0]
    samples.push([readMs + numbers[at]!, watermarkMs + numbers[at + 1]!])
  }
  return samples
}
