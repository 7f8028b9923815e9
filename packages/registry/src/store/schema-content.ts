/** Defines the content that a schema id identifies, and computes its GUID. */
import { createHash } from 'node:crypto'
import { isObject } from '@ottla/base'

export interface Reference {
  readonly name: string
  /** Relative to the context of the referring schema, unless it names a context. */
  readonly subject: string
  readonly version: number
}

export interface Metadata {
  readonly tags?: Readonly<Record<string, readonly string[]>>
  readonly properties?: Readonly<Record<string, string>>
  readonly sensitive?: readonly string[]
}

export interface Rule {
  readonly name: string
  readonly [field: string]: unknown
}

/** Lists of rules by their phase, such as `domainRules`. The registry stores rules, and clients run them. */
export type RuleSet = Readonly<Record<string, readonly Rule[] | string>>

export interface SchemaContent {
  /** AVRO, JSON or PROTOBUF, unless another registry has stored a custom schema type. */
  readonly type: string
  readonly text: string
  readonly references: readonly Reference[]
  readonly metadata: Metadata | null
  readonly ruleSet: RuleSet | null
}

export const RULE_PHASES = ['migrationRules', 'domainRules', 'encodingRules']

const PRESENT = Buffer.of(1)
/** Matches a Protobuf string literal, which it captures, or else a comment or whitespace. */
const STRING_OR_IGNORED = /("(?:\\.|[^"\\])*")|\/\/.*|\/\*[\s\S]*?\*\/|\s+/g
/** Matches a declaration, an option or the head of a block, and the character that ends it. */
const DECLARATION = /([^;,{}[\]]*)([;,{}[\]]|$)/g

/** Equals Confluent's GUID for the same text, references, metadata and rules. */
export function guidOf({ text, references, metadata, ruleSet }: SchemaContent): string {
  const hash = createHash('md5').update(text)
  for (const { name, subject, version } of references) {
    const number = Buffer.alloc(4)
    number.writeInt32BE(version)
    hash.update(name).update(subject).update(number)
  }
  if (metadata !== null) hash.update(PRESENT).update(stringsOf(metadata).join(''))
  if (ruleSet !== null)
    hash.update(PRESENT).update([...rulesOf(ruleSet).flatMap(stringsOfRule), ruleSet['enableAt']].join(''))
  return guidOfDigest(hash.digest())
}

export function rulesOf(ruleSet: RuleSet | null): Rule[] {
  const rules = RULE_PHASES.map((phase) => ruleSet?.[phase]).flatMap((one) => (Array.isArray(one) ? one : []))
  return rules.filter((rule): rule is Rule => isObject(rule))
}

export function guidOfDigest(md5: Buffer): string {
  const hex = md5.toString('hex')
  // `join` returns a flat string. A concatenation would keep its five parts in memory.
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join('-')
}

/** Whether two values are equal apart from the order of their properties. */
export function isSameJson(one: unknown, other: unknown): boolean {
  return one === other || canonicalJson(one) === canonicalJson(other)
}

/**
 * Whether two texts differ only in whitespace, comments, and the order of JSON keys or of Protobuf declarations other
 * than messages. Karapace formats the schemas that it reads, and stores the formatted text under the same id. This test
 * is too lenient for schemas that do not already share an id.
 */
export function isReformatted(one: SchemaContent, other: SchemaContent): boolean {
  if (one.type !== other.type) return false
  if (one.text === other.text) return true
  const partsOf = one.type === 'PROTOBUF' ? declarationsOf : JSON.parse
  try {
    return isSameJson(partsOf(one.text), partsOf(other.text))
  } catch {
    // Another registry may have stored a text that is not JSON.
    return false
  }
}

export function isSameApartFromText(one: SchemaContent, other: SchemaContent): boolean {
  return (
    isSameReferences(one.references, other.references) &&
    isSameJson([one.metadata, one.ruleSet], [other.metadata, other.ruleSet])
  )
}

export function isSameReferences(one: readonly Reference[], other: readonly Reference[]): boolean {
  return one.length === other.length && (one.length === 0 || isSameJson(sortedByName(one), sortedByName(other)))
}

export function sortedByName(references: readonly Reference[]): Reference[] {
  return references.toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Each declaration is prefixed with the block that contains it. Messages are numbered, because records refer to them by
 * position.
 */
function declarationsOf(protobuf: string): string[] {
  const declarations: string[] = []
  const blocks: string[] = []
  let messages = 0
  for (const [, text, end] of protobuf.replace(STRING_OR_IGNORED, '$1').matchAll(DECLARATION)) {
    const name = end === '{' && text!.startsWith('message') ? `${messages++} ${text}` : text!
    if (name !== '') declarations.push(`${blocks.at(-1) ?? ''}/${name}`)
    if (end === '{' || end === '[') blocks.push(name)
    else if (end === '}' || end === ']') blocks.pop()
  }
  return declarations.sort()
}

function stringsOf({ tags, properties, sensitive }: Metadata): string[] {
  return [sortedEntries(tags ?? {}), sortedEntries(properties ?? {}), sensitive ?? []].flat(3)
}

function stringsOfRule({
  name,
  doc,
  kind,
  mode,
  type,
  tags,
  params,
  expr,
  onSuccess,
  onFailure,
  disabled,
}: Rule): string[] {
  const sets = [Array.isArray(tags) ? [...new Set(tags)].sort() : [], sortedEntries(isObject(params) ? params : {})]
  const parts = [name, doc, kind ?? 'TRANSFORM', mode ?? 'WRITEREAD', type, sets, expr, onSuccess, onFailure]
  return [...parts.flat(3), disabled === true ? '\u0001' : ''].filter((part) => typeof part === 'string')
}

function canonicalJson(value: unknown): string {
  return JSON.stringify(value, (_, part) => (isObject(part) ? Object.fromEntries(sortedEntries(part)) : part))
}

function sortedEntries<T>(object: Readonly<Record<string, T>>): [string, T][] {
  return Object.entries(object).sort(([a], [b]) => (a < b ? -1 : 1))
}
