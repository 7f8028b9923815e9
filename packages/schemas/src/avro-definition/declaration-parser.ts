/**
 * Parses an Avro schema and rejects what Apache Avro's Java library rejects, so that every registered schema is usable
 * by Java clients. By contrast, the parser in `../avro` is lenient, because it must read whatever another registry has
 * accepted.
 */
import { quoted, shortened, type WorkBudget } from '../bounded-work.ts'
import { isObject, JsonNumber, type JsonObject, type JsonValue } from '../json-tree.ts'
import { printShape } from './declaration-printer.ts'
import {
  type Collection,
  type Declaration,
  type Field,
  invalidAvro,
  isPrimitive,
  type Name,
  type Named,
  type Reference,
  type TypeUse,
} from './declared-types.ts'
import { floatingDefault, type PlacedField } from './default-values.ts'

interface Enclosing {
  readonly path: string
  /** The namespace of the enclosing type. */
  readonly namespace: string
}

const TYPE_KEYS = ['type', 'name', 'namespace', 'doc', 'aliases', 'fields', 'items', 'values', 'size', 'symbols']
const ENUM_KEYS = [...TYPE_KEYS, 'default']
const FIELD_KEYS = ['name', 'type', 'doc', 'default', 'order', 'aliases']
const ORDERS = ['ascending', 'descending', 'ignore']
const NO_PROPERTIES: JsonObject = new Map()
/** The length of the largest array in Java. */
const FIXED_BYTES_MAX = 2 ** 31 - 9

/** Parses the referenced schemas and then the schema itself, which may use the named types of all earlier ones. */
export class DeclarationParser {
  readonly #budget: WorkBudget
  readonly #named = new Map<string, Named>()
  #forward: { readonly reference: Reference; readonly path: string }[] = []
  #fields: PlacedField[] = []
  #declaredHere = new Set<string>()
  #checksNames = true

  constructor(budget: WorkBudget) {
    this.#budget = budget
  }

  /** Also returns the fields that have a default, which can be checked only after all names are resolved. */
  parse(
    json: JsonValue,
    { checksNames }: { checksNames: boolean },
  ): { readonly root: TypeUse; readonly fields: readonly PlacedField[] } {
    this.#checksNames = checksNames
    this.#forward = []
    this.#fields = []
    this.#declaredHere = new Set()
    const root = this.#type(json, { path: '', namespace: '' })
    for (const { reference, path } of this.#forward) {
      reference.target = this.#named.get(reference.name.full) ?? null
      if (reference.target !== null) continue
      const advice = 'Correct the name, define the type, or add a reference to the schema that defines it'
      throw invalidAvro(path, `the type ${quoted(reference.name.full)} is not defined. ${advice}`)
    }
    return { root, fields: this.#fields }
  }

  #type(json: JsonValue | undefined, scope: Enclosing): TypeUse {
    this.#budget.spend()
    if (typeof json === 'string') return this.#use(json, scope)
    if (Array.isArray(json)) return this.#union(json, scope)
    if (!isObject(json))
      throw invalidAvro(scope.path, 'a type must be a name in quotes (such as "null"), an object or an array')
    const kind = requiredText(json, 'type', scope.path)
    if (isPrimitive(kind)) return { kind, properties: propertiesOf(json, TYPE_KEYS) }
    if (kind === 'array' || kind === 'map') return this.#collection(kind, json, scope)
    if (['record', 'error', 'enum', 'fixed'].includes(kind)) return this.#declare(json, scope)
    // Confluent's registry accepts `{"type": "Name"}` for a named type, and ignores the other attributes.
    return this.#use(kind, scope)
  }

  #use(text: string, { path, namespace }: Enclosing): TypeUse {
    if (isPrimitive(text)) return { kind: text, properties: NO_PROPERTIES }
    const name = this.#name(text, namespace)
    const target = this.#named.get(name.full) ?? this.#named.get(text) ?? null
    if (text.startsWith('.')) throw invalidAvro(path, `the type name ${quoted(text)} must not start with a dot`)
    const reference: Reference = { kind: 'reference', name: target?.name ?? name, isForward: target === null, target }
    if (target === null) this.#forward.push({ reference, path })
    return reference
  }

  #union(json: readonly JsonValue[], scope: Enclosing): TypeUse {
    const branches = json.map((branch) => this.#type(branch, scope))
    if (branches.some(({ kind }) => kind === 'union'))
      throw invalidAvro(scope.path, 'a union must not contain a union. Move the inner branches into the outer union')
    const names = branches.map((branch) => ('name' in branch ? branch.name.full : branch.kind))
    checkDistinct(names, 'union branch', scope.path)
    return { kind: 'union', branches }
  }

  #collection(kind: Collection['kind'], json: JsonObject, scope: Enclosing): Collection {
    const key = kind === 'array' ? 'items' : 'values'
    if (!json.has(key)) throw invalidAvro(scope.path, `the ${kind} needs "${key}" with the type of its ${key}`)
    return { kind, element: this.#type(json.get(key), scope), properties: propertiesOf(json, TYPE_KEYS) }
  }

  #declare(json: JsonObject, around: Enclosing): Named {
    const name = this.#name(requiredText(json, 'name', around.path), textOf(json, 'namespace') ?? around.namespace)
    const path = around.path || shortened(name.simple)
    this.#checkName(name.simple, 'name', path)
    if (name.namespace !== '')
      for (const part of name.namespace.split('.')) this.#checkName(part, 'namespace part', path)
    if (isPrimitive(name.full)) throw invalidAvro(path, `"${name.full}" is a primitive type. Choose another name`)
    const aliases = aliasesOf(json, path).map((alias) => this.#name(alias, name.namespace))
    for (const { simple } of aliases) this.#checkName(simple, 'alias', path)
    const declaration = {
      name,
      aliases: [...new Map(aliases.map((alias) => [alias.full, alias])).values()],
      doc: textOf(json, 'doc'),
      properties: propertiesOf(json, json.get('type') === 'enum' ? ENUM_KEYS : TYPE_KEYS),
    }
    const forwardCount = this.#forward.length
    const type = this.#body(json, declaration, path)
    this.#register(type, { path, hasForwardReference: this.#forward.length > forwardCount })
    return type
  }

  #body(json: JsonObject, declaration: Declaration, path: string): Named {
    if (json.get('type') === 'fixed') return { ...declaration, kind: 'fixed', size: sizeOf(json, path) }
    if (json.get('type') === 'enum') {
      const members = symbolsOf(json, path)
      for (const symbol of members.symbols) this.#checkName(symbol, 'symbol', path)
      return { ...declaration, kind: 'enum', ...members }
    }
    const fields = requiredList(json, 'fields', path).map((field) => this.#field(field, declaration.name, path))
    const names = fields.map(({ name }) => name)
    checkDistinct(names, 'field', path)
    const byName = new Map(fields.map((field) => [field.name, field]))
    return { ...declaration, kind: 'record', isError: json.get('type') === 'error', fields: byName }
  }

  /**
   * Avro's Java implementation allows an identical redeclaration of a type, unless the declaration contains a forward
   * reference.
   */
  #register(type: Named, { path, hasForwardReference }: { path: string; hasForwardReference: boolean }): void {
    const { full } = type.name
    const earlier = this.#named.get(full)
    if (earlier === undefined) this.#named.set(full, type)
    else if (
      (hasForwardReference && this.#declaredHere.has(full)) ||
      printShape(earlier, this.#budget) !== printShape(type, this.#budget)
    ) {
      throw invalidAvro(
        path,
        `the type ${quoted(full)} is defined twice. Rename one definition, or refer to the first definition by name`,
      )
    }
    this.#declaredHere.add(full)
  }

  #field(json: JsonValue, record: Name, recordPath: string): Field {
    if (!isObject(json)) throw invalidAvro(recordPath, 'each field must be an object with "name" and "type"')
    const name = requiredText(json, 'name', recordPath)
    this.#checkName(name, 'field name', recordPath)
    const path = `${recordPath}.${shortened(name)}`
    if (!json.has('type')) throw invalidAvro(path, 'the field needs a "type"')
    const type = this.#type(json.get('type'), { path, namespace: record.namespace })
    const order = json.has('order') ? (textOf(json, 'order')?.toLowerCase() ?? '') : 'ascending'
    if (!ORDERS.includes(order)) throw invalidAvro(path, '"order" must be "ascending", "descending" or "ignore"')
    const given = json.get('default')
    const isFloatingText = typeof given === 'string' && (type.kind === 'float' || type.kind === 'double')
    const field = {
      name,
      type,
      order,
      doc: textOf(json, 'doc'),
      default: isFloatingText ? floatingDefault(given) : given,
      aliases: aliasesOf(json, path),
      properties: propertiesOf(json, FIELD_KEYS),
    }
    if (given !== undefined) this.#fields.push({ field, record, path })
    return field
  }

  /**
   * Avro's Java implementation checks UTF-16 code units, so it rejects letters outside the Basic Multilingual Plane.
   */
  #checkName(name: string, what: string, path: string): void {
    if (!this.#checksNames || (/^[\p{L}_][\p{L}\p{Nd}_]*$/u.test(name) && !/[\uD800-\uDFFF]/.test(name))) return
    const rule = 'must start with a letter or "_" and contain only letters, digits and "_"'
    throw invalidAvro(path, `the ${what} ${quoted(name)} ${rule}`)
  }

  #name(text: string, enclosing: string): Name {
    const dot = text.lastIndexOf('.')
    const simple = text.slice(dot + 1)
    const namespace = dot < 0 ? enclosing : text.slice(0, dot)
    // The namespace is charged to the budget for each name, because it appears only once in the text but is repeated in
    // every full name.
    this.#budget.spendOnScan(namespace.length)
    return { simple, namespace, full: namespace === '' ? simple : `${namespace}.${simple}` }
  }
}

function sizeOf(json: JsonObject, path: string): number {
  const given = json.get('size')
  const size = given instanceof JsonNumber && given.isIntegral ? Number(given.text) : -1
  if (size >= 0 && size <= FIXED_BYTES_MAX) return size
  throw invalidAvro(path, `a fixed type needs a "size" that is an integer from 0 to ${FIXED_BYTES_MAX}`)
}

function symbolsOf(json: JsonObject, path: string): { symbols: Set<string>; default: string | undefined } {
  const list = requiredList(json, 'symbols', path)
  if (!list.every((symbol) => typeof symbol === 'string')) throw invalidAvro(path, 'each symbol must be a string')
  checkDistinct(list, 'symbol', path)
  const fallback = textOf(json, 'default')
  if (fallback !== undefined && !list.includes(fallback))
    throw invalidAvro(path, `the default ${quoted(fallback)} of the enum must be one of its symbols`)
  return { symbols: new Set(list), default: fallback }
}

function aliasesOf(json: JsonObject, path: string): string[] {
  const aliases = json.has('aliases') ? json.get('aliases') : []
  if (Array.isArray(aliases) && aliases.every((alias) => typeof alias === 'string')) return [...new Set(aliases)]
  throw invalidAvro(path, '"aliases" must be an array of strings')
}

function checkDistinct(names: readonly string[], what: string, path: string): void {
  const seen = new Set<string>()
  for (const name of names) {
    if (seen.has(name)) throw invalidAvro(path, `the ${what} ${quoted(name)} occurs twice. Remove one of them`)
    seen.add(name)
  }
}

function propertiesOf(json: JsonObject, reserved: readonly string[]): JsonObject {
  const entries = [...json].filter(([key]) => !reserved.includes(key))
  return entries.length === 0 ? NO_PROPERTIES : new Map(entries)
}

/** Avro's Java implementation ignores an optional attribute that is not a string. */
function textOf(json: JsonObject, key: string): string | undefined {
  const value = json.get(key)
  return typeof value === 'string' ? value : undefined
}

function requiredText(json: JsonObject, key: string, path: string): string {
  const text = textOf(json, key)
  if (text !== undefined) return text
  const advice = key === 'type' && json.has(key) ? '. Remove the object around the inner type' : ''
  throw invalidAvro(path, `the object must have a string attribute "${key}"${advice}`)
}

function requiredList(json: JsonObject, key: string, path: string): JsonValue[] {
  const list = json.get(key)
  if (Array.isArray(list)) return list
  throw invalidAvro(path, `the ${json.get('type')} must have an array attribute "${key}"`)
}
