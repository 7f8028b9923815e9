/**
 * Finds a changed unit, scale or width in the types of Kafka Connect. They are annotations, so both schemas accept the
 * same documents, and the other rules find nothing.
 */
import { getOrInsert } from '@ottla/base'
import { errorAt, type WorkBudget } from '../bounded-work.ts'
import type { JsonObject } from '../json-tree.ts'
import { changedMeaning, connectMeaning, isChanged } from '../stored-meaning.ts'
import type { Findings } from './comparison-context.ts'
import { appliedInPlace, type ConnectType, childPath, type Subschema } from './subschema.ts'

/** The bits of the integers that each type holds exactly. */
const BITS = new Map<unknown, number>(
  Object.entries({ int8: 8, int16: 16, float32: 24, int32: 32, float64: 53, int64: 64 }),
)

export function connectTypeOf(json: JsonObject): ConnectType | undefined {
  // A decimal that is written as a number has its point.
  const meaning = json.get('type') === 'number' ? null : connectMeaning(json.get('title'), json)
  const bits = BITS.get(json.get('connect.type'))
  return meaning === null && bits === undefined ? undefined : { meaning, bits }
}

export function checkMeanings(reader: Subschema, writer: Subschema, budget: WorkBudget): Findings {
  const wanted = connectTypesIn(reader, budget)
  return [...connectTypesIn(writer, budget)].flatMap(([path, types]) => {
    const others = wanted.get(path) ?? []
    if (others.length === 0) return []
    budget.spendOnScan(types.length * others.length)
    return types.flatMap(({ meaning, bits = 0 }) => {
      if (others.every((other) => isChanged(meaning, other.meaning)))
        return changedMeaning(path, { written: meaning ?? 'string', read: others[0]!.meaning ?? 'string' })
      const problem = `The reader's "connect.type" cannot hold every value of the writer's`
      const isNarrowed = others.every((other) => (other.bits ?? bits) < bits)
      return isNarrowed ? errorAt(path, 'VALUES_NARROWED', `${problem}. Keep it, or add a new property instead`) : []
    })
  })
}

/** The types that the value at each place of a document may have. A recursion is followed once. */
function connectTypesIn(root: Subschema, budget: WorkBudget): Map<string, ConnectType[]> {
  const types = new Map<string, ConnectType[]>()
  const ancestors = new Set<Subschema>()
  const visit = (schema: Subschema | undefined, path: string): void => {
    if (schema === undefined || ancestors.has(schema)) return
    const type = schema.connect ?? (schema.kinds.join() === 'string' ? { meaning: null } : undefined)
    if (type !== undefined) getOrInsert(types, path, () => []).push(type)
    ancestors.add(schema)
    budget.nested(() => {
      for (const part of appliedInPlace(schema)) visit(part, path)
      for (const [name, part] of schema.properties ?? []) visit(part, childPath(`${path}/properties`, name))
      visit(schema.items, `${path}/items`)
      visit(schema.additionalProperties, `${path}/additionalProperties`)
    })
    ancestors.delete(schema)
  }
  visit(root, '#')
  return types
}
