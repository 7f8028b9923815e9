/**
 * Decides whether a reader schema can read all data of a writer schema, by the rules of Java's `SchemaCompatibility`
 * and those of `VALUE_RULES`.
 */
import { PROMOTIONS } from '../avro/avro-match.ts'
import { errorAt, mergeFindings, quoted, shortened, type WorkBudget } from '../bounded-work.ts'
import type { Finding } from '../definition.ts'
import { JsonNumber } from '../json-tree.ts'
import { changedMeaning, connectMeaning, decimalMeaning, isChanged } from '../stored-meaning.ts'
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
type Stored = Exclude<DeclaredType, Union>

interface Options {
  readonly budget: WorkBudget
  readonly isForward: boolean
}

/** The rules against changes that Java accepts, although it then reads other values than were written. */
const VALUE_RULES = ['LOGICAL_TYPE_CHANGED', 'VALUES_NARROWED', 'FIELD_ALIAS_REUSED']
/** The writer's and the reader's type. */
const LOSSY_PROMOTIONS = ['int float', 'long float', 'long double', 'bytes string']

export function checkAvro(reader: TypeUse, writer: TypeUse, options: Options): Findings {
  const root = resolve(reader)
  return new Comparison(options).compare(reader, writer, 'name' in root ? shortened(root.name.simple) : '')
}

class Comparison {
  readonly #budget: WorkBudget
  readonly #isForward: boolean
  /**
   * The cached findings by reader type and writer type. A pair whose comparison is in progress has no findings, which
   * ends the recursion for recursive types.
   */
  readonly #results = new Map<DeclaredType, Map<DeclaredType, Findings>>()
  readonly #branchIndexes = new Map<Union, Map<string, DeclaredType[]>>()

  constructor({ budget, isForward }: Options) {
    this.#budget = budget
    this.#isForward = isForward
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
    const meaning = compareValues(reader, writer, path)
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
        // A decoder takes this branch even if it changes the values.
        if (findings.every(({ rule }) => VALUE_RULES.includes(rule))) return findings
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
      return mergeFindings(Array.from(reader.fields.values(), (field) => this.#field(field, { reader, writer }, path)))
    if (reader.kind === 'enum' && writer.kind === 'enum') return this.#symbols(reader, writer, path)
    if (reader.kind !== 'fixed' || writer.kind !== 'fixed' || reader.size === writer.size) return []
    const problem = `The reader's ${describe(reader)} has ${reader.size} bytes, but the writer's has ${writer.size}`
    return [this.#error(path, 'FIXED_SIZE_MISMATCH', `${problem}. Keep the size, or add a new field instead`)]
  }

  #field(field: Field, { reader, writer }: Record<'reader' | 'writer', AvroRecord>, recordPath: string): Findings {
    this.#budget.spend(1 + field.aliases.length)
    const path = `${recordPath}.${shortened(field.name)}`
    const [written, second] = [field.name, ...field.aliases].flatMap((name) => writer.fields.get(name) ?? [])
    if (second !== undefined) {
      const problem = `The name and aliases of the reader's field ${quoted(field.name)} match more than one field in the writer schema`
      return [this.#error(path, 'AMBIGUOUS_FIELD_ALIAS', `${problem}. Remove the alias ${quoted(second.name)}`)]
    }
    if (written !== undefined) {
      const findings = this.compare(field.type, written.type, path)
      if (written.name === field.name || !reader.fields.has(written.name)) return findings
      const problem = `The reader has a field ${quoted(written.name)}, and also that alias of ${quoted(field.name)}`
      const advice = 'so decoders differ in which gets the value. Give the new field another name'
      return [...findings, this.#error(path, 'FIELD_ALIAS_REUSED', `${problem}, ${advice}`)]
    }
    if (field.default !== undefined) return []
    const problem = `The reader's field ${quoted(field.name)} is missing from the writer schema and has no default`
    const advice = 'Add a default value or, if the field was renamed, add the writer\'s field name to its "aliases"'
    return [this.#error(path, 'READER_FIELD_MISSING_DEFAULT_VALUE', `${problem}. ${advice}`)]
  }

  #symbols(reader: Enum, writer: Enum, path: string): Findings {
    if (reader.default !== undefined && this.#isForward) return []
    this.#budget.spend(writer.symbols.size)
    const missing = [...writer.symbols].filter((symbol) => !reader.symbols.has(symbol))
    if (missing.length === 0) return []
    const problem = `The reader's ${describe(reader)} lacks the writer's symbols ${shortened(missing.join(', '))}`
    if (reader.default !== undefined)
      return [this.#error(path, 'VALUES_NARROWED', `${problem}, and would read them as ${reader.default}. Keep them`)]
    const advice = this.#isForward ? 'First register a version whose enum has a "default"' : 'Keep them'
    return [this.#error(path, 'MISSING_ENUM_SYMBOLS', `${problem}. ${advice}`)]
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

/** Finds the changes between two types that Java resolves, but after which it reads other values. */
function compareValues(reader: Stored, writer: Stored, path: string): Findings {
  const [read, written] = [meaningOf(reader), meaningOf(writer)]
  if (isChanged(written, read))
    return [changedMeaning(path, { written: written ?? writer.kind, read: read ?? reader.kind })]
  const [now, before] = [precisionOf(reader), precisionOf(writer)]
  if (now < before && before < Infinity) {
    const message = `The reader's decimal has ${now} digits, but the writer's has ${before}. Keep the precision`
    return [errorAt(path, 'VALUES_NARROWED', message)]
  }
  if (bitsOf(reader) < bitsOf(writer)) {
    const problem = `The reader's "connect.type" cannot hold every value of the writer's`
    return [errorAt(path, 'VALUES_NARROWED', `${problem}. Keep the type, or add a new field instead`)]
  }
  if (!LOSSY_PROMOTIONS.includes(`${writer.kind} ${reader.kind}`)) return []
  const problem = `The reader's type ${reader.kind} cannot hold every value of the writer's type ${writer.kind}`
  return [errorAt(path, 'VALUES_NARROWED', `${problem}. Use a union of both types, or add a new field instead`)]
}

function meaningOf({ kind, properties }: Stored): string | null {
  const name = properties.get('logicalType')
  if (kind === 'string') return null
  if (typeof name !== 'string') return connectMeaning(properties.get('connect.name'), properties)
  return name === 'decimal' ? decimalMeaning(properties.get('scale')) : shortened(name)
}

function precisionOf({ properties }: Stored): number {
  const precision = properties.get('logicalType') === 'decimal' ? properties.get('precision') : undefined
  return precision instanceof JsonNumber ? Number(precision.text) : Infinity
}

/** Kafka Connect stores its small integers as `int`, and truncates a value that is too large for the reader's. */
function bitsOf({ properties }: Stored): number {
  const type = properties.get('connect.type')
  return type === 'int8' ? 8 : type === 'int16' ? 16 : Infinity
}
