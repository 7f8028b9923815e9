/**
 * Generates `.proto` files that use most of the language. Most are valid. `mutated` changes a file so that it is often
 * invalid.
 */
import type { Random } from '@ottla/base'
import type { ReferencedSchema } from '../../definition.ts'

/** The references that generated files import. */
export const RANDOM_REFERENCES: readonly ReferencedSchema[] = [
  {
    name: 'base.proto',
    text: 'syntax = "proto2"; package ext; message Base { extensions 100 to 9999; } enum Closed { ONE = 1; }',
  },
  {
    name: 'rules.proto',
    text: `syntax = "proto2"; package ext; import public "base.proto"; import "google/protobuf/descriptor.proto";
      message Rule { optional int64 min = 1; repeated string tags = 2; optional Rule not = 3; map<string, float> weights = 4; }
      extend google.protobuf.FieldOptions { optional Rule rule = 5000; repeated sint32 marks = 5001; optional double scale = 5002; }
      extend google.protobuf.MessageOptions { optional bytes salt = 5000; optional Closed level = 5001; }
      extend google.protobuf.FileOptions { optional fixed64 stamp = 5000; optional string draft = 5001 [retention = RETENTION_SOURCE]; }`,
  },
]

const words = (text: string): readonly string[] => text.trim().split(/\s+/)

const INTEGERS = words('int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64')
const SCALARS = [...INTEGERS, ...words('float double bool string bytes')]
const IMPORTED_TYPES = words('google.protobuf.Timestamp .ext.Base ext.Rule google.type.Money')
const IMPORTS = words('rules.proto google/protobuf/timestamp.proto google/type/money.proto')
const FLOATS = words(
  '0 -0 1.5 -.25 1e20 1e-7 0.1 3.14159265358979 16777217 123456.7 inf -inf nan 0x10 017 1e400 5. 1e15 1e39 1e-45',
)
const STRINGS = [
  '""',
  `'a"b'`,
  '"tab\\t\\\\n"',
  '"é日本\\u00e9\\U0001F600"',
  '"a" "b"',
  '"\\x41\\101\\0\\?"',
  `"it's // */"`,
]
const FIELD_OPTIONS = [
  'deprecated = true',
  'debug_redact = false',
  '(ext.rule).min = -9223372036854775808',
  '(ext.rule) = { min: 1, tags: ["a", \'b\\n\'] not { not: { min: 0x7f } } }',
  '(ext.rule) = { weights { key: "b" value: 0.1 } weights: [{ key: "a", value: -inf }] }',
  '(.ext.rule).not.min = 3, (ext.rule).tags = "x", (ext.rule).tags = "y"',
  '(ext.marks) = -1, (ext.scale) = 1e-9, (ext.marks) = 2',
]
const MESSAGE_OPTIONS = ['deprecated = true', '(ext.salt) = "\\xff\\000a"', '(ext.level) = ONE']
const FILE_OPTIONS = [
  'java_package = "a.b"',
  'optimize_for = CODE_SIZE',
  '(ext.stamp) = 18446744073709551615',
  '(ext.draft) = "x"',
]
const FILE_FEATURES = [
  'field_presence = EXPLICIT',
  'repeated_field_encoding = EXPANDED',
  'message_encoding = DELIMITED',
  'enum_type = CLOSED',
]
const REPLACEMENTS =
  words(`optional required repeated map group oneof message enum reserved extensions extend option stream max to
  public weak export local true false inf default json_name packed lazy 0 1 2 -1 100 19000 536870911 536870912 2147483647 2147483648 1.5 09
  "a" "[a]" ; { } = , . - < > float bytes string int32 uint64 bool M1 M2 E1 f_1 f1 f_2 F_1 V_1 ext.Closed ext.Base ext shop Missing
  "proto2" "proto3" IMPLICIT LEGACY_REQUIRED PACKED OPEN features`)
const INSERTED_OPTIONS =
  words(`[packed=true] [packed=false] [lazy=true] [jstype=JS_STRING] [ctype=CORD] [default=1] [default="a"]
  [json_name="f1"] [json_name="f2"] [features.field_presence=IMPLICIT] [features.field_presence=LEGACY_REQUIRED]
  [features.utf8_validation=NONE] [features.repeated_field_encoding=PACKED] [features.message_encoding=DELIMITED] [features.enum_type=OPEN]`)

export function randomProto(random: Random): string {
  return new Generator(random).file()
}

/** Deletes, replaces or inserts one token, adds an option to a field, or repeats a line. */
export function mutated(text: string, random: Random): string {
  const pick = (items: readonly string[]): string => items[random.below(items.length)]!
  const changes: readonly (readonly [RegExp, (found: string) => string])[] = [
    [/"(?:[^"\\\n]|\\.)*"|\w+|\S/g, () => pick(['', ...REPLACEMENTS])],
    [/"(?:[^"\\\n]|\\.)*"|\w+|\S/g, (found) => pick(['', `${pick(REPLACEMENTS)} ${found}`])],
    [/(?<== )\d+/g, () => pick(REPLACEMENTS.filter((word) => /^-?\d/.test(word)))],
    [/\b(?:[fV]_|[ME])\d+/g, () => pick(text.match(/\b(?:[fV]_|[ME])\d+/g)!).replace('_', pick(['_', '_', '', '__']))],
    [
      /\b(?:\w+(?:32|64)|string|optional|repeated)\b/g,
      () => pick([...SCALARS, ...words('required repeated optional ext.Closed M1')]),
    ],
    [/(?<== \d+);/g, () => ` ${pick(INSERTED_OPTIONS)};`],
    [/.+;$/gm, (found) => `${found}\n${found}`],
  ]
  const [pattern, change] = changes[random.below(changes.length)]!
  const matches = [...text.matchAll(pattern)]
  if (matches.length === 0) return text
  const { 0: found, index } = matches[random.below(matches.length)]!
  return text.slice(0, index) + change(found) + text.slice(index + found.length)
}

class Generator {
  readonly #random: Random
  readonly #syntax: string
  readonly #package: string
  /** The full names of the types declared so far. Each enum maps to the name of its first value. */
  readonly #types = new Map<string, string | null>()
  #count = 0

  constructor(random: Random) {
    this.#random = random
    this.#syntax = this.#pick(['proto2', 'proto2', 'proto3', 'proto3', '2023', '2024'])
    this.#package = this.#pick(['', 'shop', 'shop.v1'])
  }

  get #hasEdition(): boolean {
    return !this.#syntax.startsWith('proto')
  }

  file(): string {
    const scope = this.#package && `.${this.#package}`
    return [
      `${this.#hasEdition ? 'edition' : 'syntax'} = "${this.#syntax}"; // A comment.`,
      this.#package && `package ${this.#package};`,
      ...IMPORTS.map((name) => `import ${this.#sometimes('public ')}"${name}";`),
      this.#sometimes(`option ${this.#pick(FILE_OPTIONS)};`),
      this.#hasEdition ? this.#sometimes(`option features.${this.#pick(FILE_FEATURES)};`) : '',
      // Edition 2024 restricts names, and the use of nested types from other files.
      this.#syntax === '2024' ? 'option features.enforce_naming_style = STYLE_LEGACY;' : '',
      this.#message(scope, 0),
      ...this.#some(3, () => this.#declaration(scope, 0)),
      this.#sometimes(
        `service S { rpc Get (${this.#sometimes('stream ')}M1) returns (${scope}.M1) ${this.#pick([';', '{}', '{ option idempotency_level = IDEMPOTENT; }'])} }`,
      ),
    ].join('\n')
  }

  #declaration(scope: string, depth: number): string {
    const choice = this.#random.below(5)
    if (choice === 0 && this.#syntax !== 'proto3')
      return `extend ext.Base {\n${this.#field(scope, { parent: 'extend', depth })}\n}`
    const visibility = this.#syntax === '2024' ? this.#sometimes(this.#pick(['export ', 'local '])) : ''
    return visibility + (choice < 3 ? this.#enum(scope) : this.#message(scope, depth))
  }

  #message(scope: string, depth: number): string {
    const name = `M${++this.#count}`
    this.#types.set(`${scope}.${name}`, null)
    return `message ${name} ${this.#body(`${scope}.${name}`, depth + 1)}`
  }

  #body(scope: string, depth: number): string {
    const members = this.#some(depth > 2 ? 2 : 7, () => {
      const choice = this.#random.below(7)
      if (choice === 0 && depth < 4) return this.#declaration(scope, depth)
      if (choice === 1)
        return `map<${this.#pick([...INTEGERS, 'string', 'bool'])}, ${this.#type(scope).name}> ${this.#nameAndNumber('message')};`
      if (choice !== 2) return this.#field(scope, { parent: 'message', depth })
      const field = (): string => this.#field(scope, { parent: 'oneof', depth })
      return [`oneof o_${++this.#count} {`, field(), ...this.#some(2, field), '}'].join('\n')
    })
    const ranges =
      this.#syntax === 'proto3' ? '' : this.#sometimes(`extensions 20000 to ${this.#pick(['max', '20010, 30000'])};`)
    const reserved = this.#sometimes(
      `reserved 2000 to 2010, 1500; reserved ${this.#hasEdition ? 'old, gone' : '"old", "gone"'};`,
    )
    return ['{', this.#sometimes(`option ${this.#pick(MESSAGE_OPTIONS)};`), ...members, ranges, reserved, '}'].join(
      '\n',
    )
  }

  #field(scope: string, { parent, depth }: { parent: 'message' | 'oneof' | 'extend'; depth: number }): string {
    const isProto2 = this.#syntax === 'proto2'
    const single = isProto2
      ? ['optional', parent === 'extend' ? 'optional' : 'required']
      : ['', this.#hasEdition ? '' : 'optional']
    const label = parent === 'oneof' ? '' : this.#pick([...single, 'repeated'])
    if (isProto2 && depth < 3 && this.#random.below(8) === 0) {
      const name = `G${++this.#count}`
      return `${label} group ${name} = ${100 + this.#count} ${this.#body(`${scope}.${name}`, depth + 1)}`
    }
    const { name, value } = this.#type(scope)
    const isPackable = label === 'repeated' && INTEGERS.includes(name)
    const options = [
      value !== null && label !== 'repeated' && this.#syntax !== 'proto3' ? `default = ${value}` : '',
      isPackable ? (this.#hasEdition ? 'features.repeated_field_encoding = EXPANDED' : 'packed = true') : '',
      parent === 'extend' ? '' : this.#sometimes(`json_name = "j ${this.#count}"`),
      this.#pick(FIELD_OPTIONS),
    ].filter((option) => option !== '' && this.#random.below(2) === 0)
    return `${label} ${name} ${this.#nameAndNumber(parent)}${options.length > 0 ? ` [${options.join(', ')}]` : ''};`
  }

  #nameAndNumber(parent: string): string {
    const count = ++this.#count
    return `f_${count} = ${parent === 'extend' ? 100 + count : this.#pick([count, count, 1400 - count])}`
  }

  /** Returns a type and, unless it is a message type, a literal of that type. */
  #type(scope: string): { name: string; value: string | null } {
    const choice = this.#random.below(6)
    if (choice === 0) return { name: this.#pick(IMPORTED_TYPES), value: null }
    if (choice < 3) {
      const [fullName, value] = this.#pick([...this.#types])
      const outer = fullName.slice(0, fullName.lastIndexOf('.') + 1)
      const short = `${scope}.`.startsWith(outer) ? fullName.slice(outer.length) : fullName
      return { name: this.#pick([fullName, fullName.slice(1), short]), value }
    }
    const name = this.#pick(SCALARS)
    if (name === 'float' || name === 'double') return { name, value: this.#pick(FLOATS) }
    if (name === 'string' || name === 'bytes') return { name, value: this.#pick(STRINGS) }
    const values =
      name === 'bool'
        ? ['true', 'false']
        : ['0', '0x7FFFFFFF', '017', /^[uf]/.test(name) ? '4294967295' : '-2147483648']
    return { name, value: this.#pick(values) }
  }

  #enum(scope: string): string {
    const [name, first] = [`E${++this.#count}`, `V_${this.#count}`]
    this.#types.set(`${scope}.${name}`, first)
    const values = this.#some(
      3,
      () => `V_${++this.#count} = ${this.#sometimes('-')}${this.#count}${this.#sometimes(' [deprecated = true]')};`,
    )
    const alias = this.#sometimes(`option allow_alias = true; V_${++this.#count} = 0;`)
    return [
      `enum ${name} {`,
      `${first} = 0;`,
      ...values,
      alias,
      this.#sometimes('reserved -5000 to -4000, 9000 to max;'),
      '}',
    ].join('\n')
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!
  }

  #sometimes(text: string): string {
    return this.#random.below(4) === 0 ? text : ''
  }

  #some(countMax: number, make: () => string): string[] {
    return Array.from({ length: this.#random.below(countMax + 1) }, make)
  }
}
