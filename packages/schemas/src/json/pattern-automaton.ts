/**
 * Matches a parsed pattern by simulating Thompson's automaton, so that each character costs at most one step for each
 * state. A lookaround costs one more pass over the text, which finds all positions at which it holds. For a lookahead,
 * that pass runs backward.
 */
import { assert } from '@ottla/base'
import type { CharacterTest, Lookaround, PatternNode } from './pattern-parser.ts'

/** A state either consumes a character, or continues at the same position with all of `next` if `holds`. */
interface State {
  readonly matches: CharacterTest | null
  readonly holds: ((input: Input, at: number) => boolean) | null
  readonly next: State[]
  /** The last step that reached this state. */
  step: number
}

interface Input {
  readonly text: string
  /** For each lookaround that was needed so far, the positions at which its body matches. */
  tables: Map<PatternAutomaton, Uint8Array> | null
}

const BMP_MAX = 0xffff

/** Returns the number of states of the pattern's automaton, without building it. */
export function stateCount(node: PatternNode): number {
  if ('parts' in node) return node.parts.reduce((sum, part) => sum + stateCount(part), Number(node.kind === 'choice'))
  if (node.kind === 'lookaround') return 2 + stateCount(node.body)
  if (node.kind !== 'repeat') return 1
  return node.max === 0 ? 0 : (1 + stateCount(node.body)) * (node.max === Infinity ? node.min + 1 : node.max)
}

export class PatternAutomaton {
  readonly #isBackward: boolean
  readonly #lookarounds = new Map<Lookaround, PatternAutomaton>()
  readonly #end = stateOf([])
  readonly #start: State
  #step = 0

  constructor(node: PatternNode, { isBackward = false }: { isBackward?: boolean } = {}) {
    this.#isBackward = isBackward
    this.#start = this.#build(node, this.#end)
  }

  /** Whether the pattern matches anywhere in the text. */
  test(text: string): boolean {
    return this.#run({ text, tables: null }, null)
  }

  /**
   * Starts a match at every position. Marks in `ends` where matches end, or, without `ends`, stops at the first match.
   */
  #run(input: Input, ends: Uint8Array | null): boolean {
    const { text } = input
    const [pending, waiting]: [State[], State[]] = [[], []]
    const last = this.#isBackward ? 0 : text.length
    for (let at = text.length - last; ;) {
      const step = ++this.#step
      for (let state: State | undefined = this.#start; state !== undefined; state = pending.pop()) {
        if (state.step === step) continue
        state.step = step
        if (state.matches !== null) waiting.push(state)
        else if (state.holds === null || state.holds(input, at)) for (const next of state.next) pending.push(next)
      }
      if (this.#end.step === step) {
        if (ends === null) return true
        ends[at] = 1
      }
      if (at === last) return false
      const codePoint = this.#isBackward ? codePointBefore(text, at) : text.codePointAt(at)!
      at += (codePoint > BMP_MAX ? 2 : 1) * (this.#isBackward ? -1 : 1)
      for (let state = waiting.pop(); state !== undefined; state = waiting.pop()) {
        if (state.matches!(codePoint)) pending.push(state.next[0]!)
      }
    }
  }

  /** Returns the first state of `node`, which continues with `next`. */
  #build(node: PatternNode, next: State): State {
    switch (node.kind) {
      case 'character':
        return stateOf([next], { matches: node.matches })
      case 'anchor':
        return stateOf([next], { holds: ({ text }, at) => node.holds(text, at) })
      case 'lookaround':
        return stateOf([next], { holds: this.#lookaround(node) })
      case 'choice':
        if (node.parts.length === 1) return this.#build(node.parts[0]!, next)
        return stateOf(node.parts.map((part) => this.#build(part, next)))
      case 'sequence':
        return (this.#isBackward ? node.parts : node.parts.toReversed()).reduce(
          (following, part) => this.#build(part, following),
          next,
        )
      case 'repeat':
        return this.#repeat(node, next)
    }
  }

  #repeat({ body, min, max }: PatternNode & { kind: 'repeat' }, next: State): State {
    assert(min <= max, 'The bounds of a quantifier must be in order')
    let first = next
    if (max === Infinity) {
      first = stateOf([next])
      first.next.push(this.#build(body, first))
    } else for (let count = min; count < max; count++) first = stateOf([this.#build(body, first), next])
    for (let count = 0; count < min; count++) first = this.#build(body, first)
    return first
  }

  #lookaround(node: Lookaround): State['holds'] {
    const automaton = this.#lookarounds.get(node) ?? new PatternAutomaton(node.body, { isBackward: node.isAhead })
    this.#lookarounds.set(node, automaton)
    return (input, at) => (automaton.#tableFor(input)[at] === 1) !== node.isNegated
  }

  #tableFor(input: Input): Uint8Array {
    input.tables ??= new Map()
    let table = input.tables.get(this)
    if (table === undefined) {
      table = new Uint8Array(input.text.length + 1)
      this.#run(input, table)
      input.tables.set(this, table)
    }
    return table
  }
}

function stateOf(next: State[], { matches = null, holds = null }: Partial<State> = {}): State {
  return { matches, holds, next, step: 0 }
}

function codePointBefore(text: string, at: number): number {
  const pair = text.codePointAt(at - 2) ?? 0
  return pair > BMP_MAX ? pair : text.charCodeAt(at - 1)
}
