/**
 * Finds the differences between two versions of a type that can break a program. Assignability is not enough: it
 * accepts the removal of an optional field, and rejects every class with a private one.
 */
import { getOrInsert } from '@ottla/base'
import type { Shape, Signature, Slot, Structure, Variant } from './shapes.ts'

/**
 * What a program does with a value of the type. A type that it only `names` must keep its members. One that it `passes`
 * must also demand nothing new, and one that it `receives` must hold nothing new. JSON that it `parses` is like the
 * latter, but may hold new strings.
 */
export type Use = 'names' | 'passes' | 'receives' | 'parses'

type Pair<T> = readonly [released: T, current: T]

const USE_OF_PARAMETERS = { names: 'names', passes: 'receives', receives: 'passes', parses: 'names' } as const
/** A break whose path has no name yet starts with one of these characters. */
const RELATIVE = /^[.(:]/

export class ShapeComparison {
  readonly #known = new Map<Variant, Map<Variant, Partial<Record<Use, string[]>>>>()

  /** Each break starts with the innermost named type that has it, or else with `name`. */
  breaks(shapes: Pair<Shape>, { name, use }: { name: string; use: Use }): string[] {
    return below(name, this.#shapes(shapes, use))
  }

  #shapes([released, current]: Pair<Shape>, use: Use): string[] {
    const isRead = use === 'receives' || use === 'parses'
    if (isRead ? acceptsAll(released) : acceptsAll(current)) return []
    // A comparison with a literal that has left its union does not compile, but one with null does.
    const needed = released.filter(({ name }) => use === 'passes' || !['null', 'undefined'].includes(name))
    const lost = needed.flatMap((old) => {
      const results = counterparts(old, current, use).map((now) => () => this.#variants([old, now], use))
      return fewest(results) ?? [`: can no longer be ${labelOf(old)}`]
    })
    if (!isRead || lost.length > 0) return lost
    const added = current.filter((now) => {
      if (use === 'parses' && isString(now) && released.some(isString)) return false
      return !counterparts(now, released, use).some((old) => this.#variants([old, now], use).length === 0)
    })
    return added.map((now) => `: can now be ${labelOf(now)}`)
  }

  #variants([released, current]: Pair<Variant>, use: Use): string[] {
    const ofReleased = getOrInsert(this.#known, released, () => new Map())
    const known: Partial<Record<Use, string[]>> = getOrInsert(ofReleased, current, () => ({}))
    if (known[use] !== undefined) return known[use]
    // A cycle adds no break of its own.
    known[use] = []
    if (released.kind === 'structure' && current.kind === 'structure') {
      // A program cannot write an instance of a class as a literal, so it has received each one that it passes.
      const breaks = this.#structures([released, current], released.isInstance && use !== 'parses' ? 'receives' : use)
      known[use] = below(released.name, breaks)
    } else if (released.kind === 'composite' && current.kind === 'composite') {
      const partUse = released.name === 'type parameter' ? 'passes' : released.name === 'keyof' ? 'names' : use
      known[use] = released.parts.flatMap((part, i) => this.#shapes([part, current.parts[i] ?? []], partUse))
    }
    return known[use]
  }

  #structures([released, current]: Pair<Structure>, use: Use): string[] {
    const names = new Set([...released.members.keys(), ...current.members.keys()])
    const ofMembers = [...names].flatMap((name) =>
      below(`.${name}`, this.#slots([released.members.get(name), current.members.get(name)], use)),
    )
    const ofSignatures = released.signatures.flatMap((old) => {
      const overloads = current.signatures.map((now) => () => this.#signatures([old, now], use))
      return fewest(overloads) ?? [': can no longer be called']
    })
    return [...ofMembers, ...ofSignatures]
  }

  #signatures([released, current]: Pair<Signature>, use: Use): string[] {
    const length = Math.max(released.parameters.length, current.parameters.length)
    const ofParameters = Array.from({ length }, (_, i) => {
      const slots = [released.parameters[i], current.parameters[i]] as const
      return below(`(argument ${i + 1})`, this.#slots(slots, USE_OF_PARAMETERS[use]))
    })
    return [...ofParameters.flat(), ...below('()', this.#shapes([released.result, current.result], use))]
  }

  #slots([released, current]: Pair<Slot | undefined>, use: Use): string[] {
    if (current === undefined) return [': was removed']
    if (use === 'passes' && !current.isOptional && released?.isOptional !== false) return [': is now required']
    if (released === undefined) return []
    return this.#shapes([released.shape, current.shape], use)
  }
}

/** Returns the shortest list of breaks, or null if there is no candidate. It stops at a candidate without breaks. */
export function fewest(candidates: readonly (() => string[])[]): string[] | null {
  let best: string[] | null = null
  for (const candidate of candidates) {
    const breaks = candidate()
    if (best === null || breaks.length < best.length) best = breaks
    if (best.length === 0) break
  }
  return best
}

/** Returns the variants of the other version that can stand for this one. */
function counterparts(variant: Variant, others: Shape, use: Use): Variant[] {
  const nameOf = ({ name }: Variant): string => (use === 'parses' ? name.replace('Readonly', '') : name)
  const alike = others.filter((other) => {
    if (other.kind !== variant.kind) return false
    if (variant.kind === 'structure' || nameOf(other) === nameOf(variant)) return true
    return other.name === (variant.kind === 'atom' ? variant.base : `Readonly${variant.name}`)
  })
  const namesakes = alike.filter((other) => labelOf(other) === labelOf(variant))
  return namesakes.length > 0 ? namesakes : alike
}

/** Names a variant in a message. An anonymous one is named by its literal fields, which discriminate a union. */
function labelOf(variant: Variant): string {
  if (variant.kind !== 'structure' || variant.name !== '') return variant.name
  const literals = [...variant.members].flatMap(([name, { shape }]) =>
    shape.length === 1 && 'base' in shape[0]! ? [`${name}: ${shape[0].name}`] : [],
  )
  return `{ ${[...literals, '…'].join(', ')} }`
}

function acceptsAll(shape: Shape): boolean {
  return shape.length === 1 && ['unknown', 'any', 'void'].includes(shape[0]!.name)
}

function isString(variant: Variant): boolean {
  return variant.kind === 'atom' && (variant.base ?? variant.name) === 'string'
}

function below(path: string, breaks: readonly string[]): string[] {
  return [...new Set(breaks.map((one) => (RELATIVE.test(one) ? path + one : one)))]
}
