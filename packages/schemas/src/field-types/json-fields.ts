/**
 * The field types of a JSON Schema. They follow `$ref`, `allOf`, `anyOf` and `oneOf`, but no conditions: the validator
 * has the last word on each value.
 */
import { WorkBudget } from '../bounded-work.ts'
import { connectType } from '../connect-types.ts'
import type { Draft } from '../json-definition/keywords.ts'
import { declaredDraft, type Resource, SchemaIndex } from '../json-definition/schema-index.ts'
import { isObject, JsonNumber, type JsonObject, type JsonValue, readJson } from '../json-tree.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import {
  type FieldKind,
  type FieldType,
  type NamedField,
  NULL,
  once,
  type RecordFields,
  unionOf,
} from './field-type.ts'

interface Subschema<Json = JsonValue | undefined> {
  readonly json: Json
  readonly resource: Resource
}

const ANY: FieldType = { kind: 'text', none: 'null', isMixed: true }
const KINDS = new Map<unknown, FieldKind>([
  ['string', 'text'],
  ['boolean', 'boolean'],
  ['integer', 'integer'],
  ['number', 'number'],
])
const FORMATS = new Map<unknown, FieldKind>([
  ['date-time', 'instant'],
  ['date', 'date'],
  ['uuid', 'symbol'],
])

export function jsonFields({ text, references }: RegisteredSchema): RecordFields | FieldType {
  const json = readJson(text)
  const draft = Math.max(declaredDraft(json) ?? 7, 7) as Draft
  const index = new SchemaIndex(new WorkBudget('Compiling the schema'), { isAmbiguityAllowed: true })
  for (const { name, text: other } of references) index.add(readJson(other), { name, path: `${name}#`, draft })
  const root = index.add(json, { name: '', path: '#', draft })
  const types = new Types(index)
  const type = types.typeOf([root])
  return type === null || type.kind === 'json' ? types.fieldsOf(root) : type
}

class Types {
  readonly #index: SchemaIndex
  /** The type of each subschema. It is null while the type is determined, which ends a cycle of references. */
  readonly #known = new Map<JsonObject, FieldType | null>()

  constructor(index: SchemaIndex) {
    this.#index = index
  }

  fieldsOf(root: Subschema): RecordFields {
    const parts = this.#conjuncts([root])
    const required = new Set(parts.flatMap(({ json }) => listOf(json.get('required'))))
    const declared = parts.flatMap(({ json, resource }) => {
      const properties = json.get('properties')
      return isObject(properties) ? Array.from(properties, ([name, one]) => ({ name, json: one, resource })) : []
    })
    const fields = Array.from(
      Map.groupBy(declared, ({ name }) => name),
      ([name, schemas]): NamedField => {
        const type = this.typeOf(schemas) ?? ANY
        return { ...type, names: [name], none: type.none ?? (required.has(name) ? undefined : 'absent') }
      },
    )
    const others = parts.map(({ json, resource }) => ({ json: json.get('additionalProperties'), resource }))
    const isClosed = parts.some(
      ({ json }) => json.get('additionalProperties') === false && !json.has('patternProperties'),
    )
    const type = this.typeOf(others) ?? ANY
    return { fields, others: isClosed ? undefined : { ...type, none: type.none ?? 'absent' } }
  }

  /** Returns the type of a value that matches all these schemas, or null if they allow any type. */
  typeOf(schemas: readonly Subschema[]): FieldType | null {
    const types = this.#conjuncts(schemas).flatMap((part) => this.#ownType(part) ?? [])
    const narrowest = types.find(({ kind }) => kind !== 'text' && kind !== 'number') ?? types[0]
    if (narrowest === undefined) return null
    return { ...narrowest, none: types.every(({ none }) => none === 'null') ? 'null' : undefined }
  }

  #ownType({ json, resource }: Subschema<JsonObject>): FieldType | null {
    if (this.#known.has(json)) return this.#known.get(json)!
    this.#known.set(json, null)
    const values = json.has('const') ? [json.get('const')!] : listOf(json.get('enum'))
    const names = [json.get('type') ?? []].flat()
    const choices = listOf(json.get('oneOf') ?? json.get('anyOf')).map((one) => this.typeOf([{ json: one, resource }]))
    const branches =
      values.length > 0
        ? values.map(typeOfValue)
        : names.length > 0
          ? names.map((name) => this.#withParts(name, { json, resource }))
          : choices.map((choice) => choice ?? ANY)
    const type = branches.length === 0 ? null : unionOf(branches)
    this.#known.set(json, type)
    return type
  }

  #withParts(name: JsonValue, schema: Subschema<JsonObject>): FieldType {
    const { json, resource } = schema
    if (name === 'object') return { kind: 'json', parts: once(() => this.fieldsOf(schema)) }
    if (name !== 'array') return namedType(name, json)
    const items = json.has('prefixItems') ? undefined : json.get('items')
    return { kind: 'json', parts: once(() => ({ items: this.typeOf([{ json: items, resource }]) ?? ANY })) }
  }

  /** Returns the schemas, and those that they include with `$ref` and `allOf`. */
  #conjuncts(schemas: readonly Subschema[]): Subschema<JsonObject>[] {
    const found = new Map<JsonObject, Subschema<JsonObject>>()
    const pending = [...schemas]
    // The loop also visits the schemas that it adds.
    for (const { json, resource: around } of pending) {
      if (!isObject(json) || found.has(json)) continue
      const resource = this.#index.resourceOf(json, around)
      found.set(json, { json, resource })
      const target = json.get('$ref')
      const lookup = typeof target === 'string' ? this.#index.find(target, resource) : null
      if (lookup?.kind === 'found') pending.push(lookup.located)
      pending.push(...listOf(json.get('allOf')).map((one) => ({ json: one, resource })))
    }
    return [...found.values()]
  }
}

/** Kafka Connect's converter names a logical type in `title`. */
function namedType(name: JsonValue, schema: JsonObject): FieldType {
  if (name === 'null') return NULL
  const stored = schema.get('connect.type') === 'int32' ? 'int' : 'long'
  const time = name === 'integer' ? connectType(schema.get('title'), stored)?.time : undefined
  if (time !== undefined) return { kind: time.of, scale: time.digits }
  return { kind: (name === 'string' ? FORMATS.get(schema.get('format')) : undefined) ?? KINDS.get(name) ?? 'json' }
}

function typeOfValue(value: JsonValue): FieldType {
  if (value === null) return NULL
  return { kind: value instanceof JsonNumber ? 'number' : (KINDS.get(typeof value) ?? 'json') }
}

function listOf(value: JsonValue | undefined): readonly JsonValue[] {
  return Array.isArray(value) ? value : []
}
