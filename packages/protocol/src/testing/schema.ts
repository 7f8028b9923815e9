/**
 * Renders the fields of a message as lines of text, from either Ottla's table or Kafka's schema, so that the two can be
 * compared. A line contains everything that determines the encoding of a field, and how the field is handled when it is
 * omitted.
 */
import { createHash } from 'node:crypto'
import type { AnyApi } from '../codec.ts'
import type { FieldType, Rules, Table } from '../types.ts'
import { everyApi } from './every-api.ts'
import { type AnyMessage, everyData } from './every-message.ts'
import { zeroOf } from './interpret.ts'

/** The parts of a schema file in Kafka's `common/message` that are needed here. */
export interface Schema {
  readonly name: string
  readonly type: string
  readonly apiKey?: number
  readonly listeners?: readonly string[]
  readonly validVersions: string
  readonly flexibleVersions: string
  readonly latestVersionUnstable?: boolean
  readonly fields: readonly SchemaField[]
  readonly commonStructs?: readonly { readonly name: string; readonly fields: readonly SchemaField[] }[]
}

interface SchemaField {
  readonly name: string
  readonly type: string
  /** Absent for a tagged field that declares only `taggedVersions`. */
  readonly versions?: string
  readonly nullableVersions?: string
  readonly taggedVersions?: string
  readonly tag?: number
  /** Null is treated as absent. A null default is written as a string. */
  readonly default?: unknown
  readonly ignorable?: boolean
  readonly fields?: readonly SchemaField[]
}

type Range = readonly [number, number]

const NEVER: Range = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY]
const PRIMITIVES = new Set('bool int8 int16 uint16 int32 uint32 int64 float64 string bytes records uuid'.split(' '))
/** The lowest number of Ottla's own tagged fields and record types. Kafka's readers skip both. */
const OWN_TAGS_MIN = 1000

/** Renders each of Ottla's message definitions as lines of text, keyed by message name. */
export function linesOfTables(): ReadonlyMap<string, readonly string[]> {
  const apis = [...everyApi.values()].flatMap((api) => [
    [{ ...api.request, versions: api.versions }, headOf(api)] as const,
    [{ ...api.response, versions: api.versions }, `key ${api.key}`] as const,
  ])
  const ofKafka = everyData.filter((message) => !('type' in message && Number(message.type) >= OWN_TAGS_MIN))
  const stored = ofKafka.map((message) => [message, `key ${'type' in message ? message.type : -1}`] as const)
  return new Map([...apis, ...stored].map(([message, head]) => [message.name, linesOfTable(message, head)]))
}

/** Renders a Kafka schema as lines of text, for comparison with the corresponding Ottla message definition. */
export function linesOfSchema(schema: Schema): string[] {
  const { type, apiKey = -1, listeners = [], latestVersionUnstable = false } = schema
  const versions = rangeOf(schema.validVersions)
  const flexible = meet(versions, rangeOf(schema.flexibleVersions))[0]
  const head = type === 'request' ? headText(apiKey, listeners, latestVersionUnstable) : `key ${apiKey}`
  return [
    `${head}, versions ${versions.join('-')}, flexible ${flexible}`,
    ...fieldsOfSchema(schema, schema.fields, versions),
  ]
}

/** Returns a twelve-digit hash of the lines. */
export function fingerprintOf(lines: readonly string[]): string {
  return createHash('sha256').update(lines.join('\n')).digest('hex').slice(0, 12)
}

function headOf({ key, listeners, unstableLast }: AnyApi): string {
  return headText(key, listeners, unstableLast)
}

function headText(key: number, listeners: readonly string[], isUnstable: boolean): string {
  return `key ${key} on ${listeners.join()}${isUnstable ? ', last version unstable' : ''}`
}

function linesOfTable(
  { table, versions, flexible }: Pick<AnyMessage, 'table' | 'versions' | 'flexible'>,
  head: string,
): string[] {
  const first = Math.max(versions[0], flexible)
  return [`${head}, versions ${versions.join('-')}, flexible ${first}`, ...fieldsOfTable(table, versions)]
}

function fieldsOfTable(table: Table, within: Range, path = ''): string[] {
  return Object.entries(table).flatMap(([name, field]) => {
    const { rules, type } = field
    if (rules.tag !== null && rules.tag >= OWN_TAGS_MIN) return []
    const versions = meet(within, [rules.since, rules.until])
    if (versions === NEVER) return []
    const element = type.kind === 'array' ? type.element : type
    const line = lineOf({
      path: `${path}.${name}`,
      type: `${type.kind === 'array' ? '[]' : ''}${plainKind(element)}`,
      versions,
      nullable: meet(versions, [rules.nullableFrom, rules.nullableTo]),
      tag: tagOf(rules, versions),
      default: type.kind === 'struct' && rules.default === undefined ? 'struct' : String(zeroOf(field)),
      ignorable: rules.ignorable,
    })
    return [line, ...(element.kind === 'struct' ? fieldsOfTable(element.table, versions, `${path}.${name}`) : [])]
  })
}

/** Returns a line for each field, including nested fields, with the versions in which the field actually occurs. */
function fieldsOfSchema(schema: Schema, fields: readonly SchemaField[], within: Range, path = ''): string[] {
  return fields.flatMap((field) => {
    const versions = meet(within, rangeOf(field.versions ?? field.taggedVersions))
    if (versions === NEVER) return []
    const element = field.type.replace('[]', '')
    const isStruct = !PRIMITIVES.has(element)
    const name = `${path}.${field.name[0]!.toLowerCase()}${field.name.slice(1)}`
    const line = lineOf({
      path: name,
      type: isStruct ? field.type.replace(element, 'struct') : field.type,
      versions,
      nullable: meet(versions, rangeOf(field.nullableVersions)),
      tag: field.tag === undefined ? 'none' : `${field.tag} from ${meet(versions, rangeOf(field.taggedVersions))[0]}`,
      default: defaultOf(field, element),
      ignorable: field.ignorable ?? false,
    })
    if (!isStruct) return [line]
    const shared = schema.commonStructs?.find((struct) => struct.name === element)?.fields
    return [line, ...fieldsOfSchema(schema, field.fields ?? shared!, versions, name)]
  })
}

interface Line {
  readonly path: string
  readonly type: string
  readonly versions: Range
  readonly nullable: Range
  readonly tag: string
  readonly default: string
  readonly ignorable: boolean
}

function lineOf({ path, type, versions, nullable, tag, default: value, ignorable }: Line): string {
  const rules = `versions ${versions.join('-')}, null ${nullable === NEVER ? 'never' : nullable.join('-')}, tag ${tag}, default "${value}"`
  return `${path} ${type}: ${rules}${ignorable ? ', ignorable' : ''}`
}

function defaultOf(field: SchemaField, element: string): string {
  // Kafka writes some numbers in hexadecimal.
  if (field.default != null) return String(/^0x/.test(`${field.default}`) ? Number(field.default) : field.default)
  if (field.type.startsWith('[]')) return ''
  if (!PRIMITIVES.has(element)) return 'struct'
  if (element === 'bool') return 'false'
  if (element === 'records') return 'null'
  if (element === 'uuid') return 'A'.repeat(22)
  return element === 'string' || element === 'bytes' ? '' : '0'
}

function plainKind(type: FieldType): string {
  return ['int64Saturating', 'expiry64', 'timestamp64', 'bigint64'].includes(type.kind) ? 'int64' : type.kind
}

function tagOf(rules: Rules, versions: Range): string {
  return rules.tag === null ? 'none' : `${rules.tag} from ${Math.max(versions[0], rules.tagFrom)}`
}

/** Parses a version range, which Kafka writes as `3`, `3+`, `3-5` or `none`. */
function rangeOf(text = 'none'): Range {
  const match = /^(\d+)(\+|-(\d+))?$/.exec(text)
  if (!match) return NEVER
  const first = Number(match[1])
  if (match[2] === '+') return [first, Number.POSITIVE_INFINITY]
  return [first, match[3] === undefined ? first : Number(match[3])]
}

function meet(one: Range, other: Range): Range {
  const [first, last] = [Math.max(one[0], other[0]), Math.min(one[1], other[1])]
  return first <= last ? [first, last] : NEVER
}
