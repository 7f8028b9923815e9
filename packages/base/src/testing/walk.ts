/** Takes the random steps of a model test, and keeps their history, so that a failure shows how it came about. */
import { type Random, seededRandom } from '../random.ts'
import { eachSeed, type SeededSuite } from './seeds.ts'

/** A step that returns false was not possible in this state, and is left out of the history. */
type Step = () => unknown

/** The steps by their descriptions. `[3, step]` is three times as likely as a plain one. */
export type Steps = Readonly<Record<string, Step | readonly [weight: number, Step]>>

const HISTORY_LINES_MAX = 60

export class Walk {
  readonly seed: number
  /** The choices of the code under test and of its fakes, which the history omits. */
  readonly random: Random
  readonly #history: string[] = ['the walk begins']

  constructor(seed: number) {
    this.seed = seed
    this.random = seededRandom(seed)
  }

  get history(): string {
    return this.#history.slice(-HISTORY_LINES_MAX).join('\n    ')
  }

  /** Takes `count` random steps, and calls `check` after each. */
  async take(count: number, steps: Steps, check: () => unknown = () => {}): Promise<void> {
    const choices = Object.entries(steps).flatMap(([name, one]) => {
      const [weight, step] = typeof one === 'function' ? [1, one] : one
      return Array.from({ length: weight }, () => ({ name, step }))
    })
    for (let taken = 0; taken < count; taken++) {
      const { name, step } = choices[this.random.below(choices.length)]!
      this.#history.push(name)
      if ((await step()) === false) this.#history.pop()
      await check()
    }
    this.#history.push('the walk ends')
  }

  /** The history shows an object by its `name`, or else by its index. */
  pick<const Item>(items: readonly Item[]): Item {
    const index = this.random.below(items.length)
    this.note(nameOf(items[index], index))
    return items[index]!
  }

  /** Picks each item with a probability of one half. */
  some<const Item>(items: readonly Item[]): Item[] {
    const picked = items.filter(() => this.random.below(2) === 0)
    this.note(`[${picked.map((item) => nameOf(item, items.indexOf(item)))}]`)
    return picked
  }

  /** Returns true once in `times` calls, and then adds the event to the history. */
  oneIn(times: number, event: string): boolean {
    const happens = this.random.below(times) === 0
    if (happens) this.note(event)
    return happens
  }

  /** Adds a detail to the history of the current step. */
  note(detail: string): void {
    this.#history[this.#history.length - 1] += `, ${detail}`
  }
}

/** Like `eachSeed`. The error of a failed seed also lists its last steps. */
export function eachWalk(suite: SeededSuite, run: (walk: Walk) => Promise<void>): Promise<boolean> {
  return eachSeed(suite, async (seed) => {
    const walk = new Walk(seed)
    await run(walk).catch((cause: Error) => {
      throw new Error(`${cause.message}\n  after these steps:\n    ${walk.history}`, { cause })
    })
  })
}

function nameOf(item: unknown, index: number): string {
  if (typeof item !== 'object' || item === null || Array.isArray(item)) return String(item)
  return 'name' in item ? String(item.name) : `#${index}`
}
