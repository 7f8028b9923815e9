/**
 * Decides whether a reader schema can read all data of a writer schema, with the same result as Java's
 * `SchemaCompatibility`. That class ignores logical types, so a change that gives the same bytes another meaning is
 * only a warning.
 */
import { PROMOTIONS } from '../avro/avro-match.ts'
import { errorAt, hasError, mergeFindings, quoted, shortened, type WorkBudget, warningAt } from '../bounded-work.ts'
import type { Finding } from '../definition.ts'
import { JsonNumber, type JsonObject } from '../json-tree.ts'
import {
  type AvroRecord,
  type DeclaredType,
  describe,
  type Enum,
  type Field,
  type Named,
  resolve,
  type TypeUse,
  type Union,
} from './declared-types.ts'

type Findings = readonly Finding[]

export function checkAvro(reader: TypeUse, writer: TypeUse, budget: WorkBudget): Findings {
  const root = resolve(reader)
  return new Comparison(budget).compare(reader, writer, 'name' in root ? shortened(root.name.simple) : '')
}

class Comparison {
  readonly #budget: WorkBudget
  /**
   * The cached findings by reader type and writer type. A pair whose comparison is in progress has no findings, which
   * ends the recursion for recursive types.
   */
  readonly #results = new Map<DeclaredType, Map<DeclaredType, Findings>>()
  readonly #branchIndexes = new Map<Union, Map<string, DeclaredType[]>>()

  constructor(budget: WorkBudget) {
    this.#budget = budget
  }

  compare(readerUse: TypeUse, writerUse: TypeUse, path: string): Findings {
    const reader = resolve(readerUse)
    const writer = resolve(writerUse)
    const compare = (): Findings => this.#budget.nested(() => this.#compare(reader, writer, path))
    if (!('name' in reader && 'name' in writer)) return compare()
    const results = this.#results.get(reader) ?? new Map<DeclaredType, Findings>()
    this.#results.set(reader, results)
    this.#budget.spend()
    if (!results.has(writer)) results.set(writer, []).set(writer, compare())
    return results.get(writer)!
  }

  #compare(reader: DeclaredType, writer: DeclaredType, path: string): Findings {
    if (writer.kind === 'union') return mergeFindings(writer.branches.map((one) => this.compare(reader, one, path)))
    if (reader.kind === 'union') return this.#union(reader, writer, path)
    if (reader.kind !== writer.kind && !PROMOTIONS[writer.kind]?.some((kind) => kind === reader.kind)) {
      const problem = `The reader's type ${describe(reader)} cannot read the writer's type ${describe(writer)}`
      return [this.#error(path, 'TYPE_MISMATCH', `${problem}. Use a union of both types, or add a new field instead`)]
    }
    if ('element' in reader && 'element' in writer)
      return this.compare(reader.element, writer.element, `${path}${reader.kind === 'array' ? '[]' : '{}'}`)
    const meaning = compareMeaning(reader.properties, writer.properties, path)
    if (!('name' in reader && 'name' in writer)) return meaning
    return mergeFindings([this.#names(reader, writer, path), this.#contents(reader, writer, path), meaning])
  }

  #union(reader: Union, writer: DeclaredType, path: string): Findings {
    const index = this.#branchIndex(reader)
    const keys =
      'name' in writer
        ? [`${writer.kind} ${writer.name.simple}`, `${writer.kind} alias ${writer.name.full}`]
        : (PROMOTIONS[writer.kind] ?? [writer.kind])
    // The branch with the writer's full name is the likely match, and its findings explain a mismatch best.
    const exact = 'name' in writer ? [`${writer.kind} full ${writer.name.full}`] : []
    let closest: Findings | null = null
    for (const key of [...exact, ...keys]) {
      for (const branch of index.get(key) ?? []) {
        const findings = this.compare(branch, writer, path)
        if (!hasError(findings)) return findings
        closest ??= findings
      }
    }
    const message = `The reader's union has no branch for the writer's type ${describe(writer)}. Add that branch`
    return closest ?? [this.#error(path, 'MISSING_UNION_BRANCH', message)]
  }

  /**
   * Only branches of a matching kind and name can read a type, so this index avoids comparing all pairs of branches in
   * large unions.
   */
  #branchIndex(union: Union): Map<string, DeclaredType[]> {
    const known = this.#branchIndexes.get(union)
    if (known !== undefined) return known
    const index = new Map<string, DeclaredType[]>()
    for (const branch of union.branches.map(resolve)) {
      const names = 'name' in branch ? [branch.name.simple, `full ${branch.name.full}`] : []
      const aliases = 'name' in branch ? aliasesOf(branch).map((alias) => `alias ${alias}`) : []
      const keys = 'name' in branch ? [...names, ...aliases].map((name) => `${branch.kind} ${name}`) : [branch.kind]
      this.#budget.spend(keys.length)
      for (const key of keys) {
        if (!index.has(key)) index.set(key, [])
        index.get(key)!.push(branch)
      }
    }
    this.#branchIndexes.set(union, index)
    return index
  }

  #names(reader: Named, writer: Named, path: string): Findings {
    this.#budget.spendOnScan(reader.aliases.length)
    if (reader.name.simple === writer.name.simple || aliasesOf(reader).includes(writer.name.full)) return []
    const problem = `The reader's ${describe(reader)} has a different name from the writer's ${describe(writer)}`
    const advice = `Keep the name, or add ${quoted(writer.name.full)} to the reader's "aliases"`
    return [this.#error(path, 'NAME_MISMATCH', `${problem}. ${advice}`)]
  }

  #contents(reader: Named, writer: Named, path: string): Findings {
    if (reader.kind === 'record' && writer.kind === 'record')
      return mergeFindings(Array.from(reader.fields.values(), (field) => this.#field(field, writer, path)))
    if (reader.kind === 'enum' && writer.kind === 'enum') return this.#symbols(reader, writer, path)
    if (reader.kind !== 'fixed' || writer.kind !== 'fixed' || reader.size === writer.size) return []
    const problem = `The reader's ${describe(reader)} has ${reader.size} bytes, but the writer's has ${writer.size}`
    return [this.#error(path, 'FIXED_SIZE_MISMATCH', `${problem}. Keep the size, or add a new field instead`)]
  }

  #field(field: Field, writer: AvroRecord, recordPath: string): Findings {
    this.#budget.spend(1 + field.aliases.length)
    const path = `${recordPath}.${shortened(field.name)}`
    const [written, second] = [field.name, ...field.aliases].flatMap((name) => writer.fields.get(name) ?? [])
    if (second !== undefined) {
      const problem = `The name and aliases of the reader's field ${quoted(field.name)} match more than one field in the writer schema`
      return [this.#error(path, 'AMBIGUOUS_FIELD_ALIAS', `${problem}. Remove the alias ${quoted(second.name)}`)]
    }
    if (written !== undefined) return this.compare(field.type, written.type, path)
    if (field.default !== undefined) return []
    const problem = `The reader's field ${quoted(field.name)} is missing from the writer schema and has no default`
    const advice = 'Add a default value or, if the field was renamed, add the writer\'s field name to its "aliases"'
    return [this.#error(path, 'READER_FIELD_MISSING_DEFAULT_VALUE', `${problem}. ${advice}`)]
  }

  #symbols(reader: Enum, writer: Enum, path: string): Findings {
    if (reader.default !== undefined) return []
    this.#budget.spend(writer.symbols.size)
    const missing = [...writer.symbols].filter((symbol) => !reader.symbols.has(symbol))
    if (missing.length === 0) return []
    const problem = `The reader's ${describe(reader)} lacks the writer's symbols ${shortened(missing.join(', '))}`
    return [this.#error(path, 'MISSING_ENUM_SYMBOLS', `${problem}. Add them, or give the reader's enum a "default"`)]
  }

  #error(path: string, rule: string, message: string): Finding {
    this.#budget.spendOnScan(message.length)
    return errorAt(path, rule, message)
  }
}

/** As in Avro's Java implementation, an alias in the null namespace is ignored if the named type has a namespace. */
function aliasesOf({ name, aliases }: Named): string[] {
  return aliases.filter(({ namespace }) => namespace !== '' || name.namespace === '').map(({ full }) => full)
}

function compareMeaning(reader: JsonObject, writer: JsonObject, path: string): Findings {
  const read = meaningOf(reader)
  const written = meaningOf(writer)
  if (read === written) return []
  // Adding or removing a date or UUID logical type is harmless, but the bytes of a decimal are meaningless without its
  // scale.
  if ((read === null || written === null) && !(read ?? written)!.startsWith('decimal')) return []
  const problem = `The writer's ${written ?? 'plain value'} is read as ${read ?? 'a plain value'} without conversion`
  return [warningAt(path, 'LOGICAL_TYPE_CHANGED', `${problem}, which changes its value. Add a new field instead`)]
}

function meaningOf(properties: JsonObject): string | null {
  const name = properties.get('logicalType')
  if (typeof name !== 'string') return null
  const scale = properties.get('scale')
  return name === 'decimal' ? `decimal with scale ${scale instanceof JsonNumber ? scale.text : 0}` : shortened(name)
}
