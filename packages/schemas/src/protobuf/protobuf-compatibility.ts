/**
 * Decides whether a reader's Protobuf schema can read what a writer's schema produced, by the rules of Confluent's
 * registry. Messages match by name, and fields by number. If those rules allow a change that can lose data, a warning
 * is reported.
 */
import { getOrInsert } from '@ottla/base'
import { checkWithinBudget, errorAt, FINDINGS_MAX, type WorkBudget } from '../bounded-work.ts'
import type { Finding } from '../definition.ts'
import type { CompiledSchema } from './compiler/compiler.ts'
import { isDelimited, isRequired } from './compiler/features.ts'
import { keywordOf, Label, oneofIndexOf, Type } from './compiler/source-file.ts'
import { type Declaration, type Declared, nameOf } from './compiler/symbols.ts'

type Message = Declared<'message'>
type Field = Declared<'field'>

/** The types in one group have the same encoding. */
const TYPE_GROUPS: readonly (readonly Type[])[] = [
  [Type.INT32, Type.INT64, Type.UINT32, Type.UINT64, Type.BOOL, Type.ENUM],
  [Type.SINT32, Type.SINT64],
  [Type.STRING, Type.BYTES],
  [Type.FIXED32, Type.SFIXED32],
  [Type.FIXED64, Type.SFIXED64],
  [Type.FLOAT],
  [Type.DOUBLE],
]
const NEW_NUMBER = 'or add a field with a new number'

export function compatibilityFindings(reader: CompiledSchema, writer: CompiledSchema): Finding[] {
  return checkWithinBudget((budget) => new Comparison(reader, writer).run(budget))
}

class Comparison {
  readonly #reader: CompiledSchema
  readonly #writer: CompiledSchema
  readonly #findings: Record<Finding['severity'], Finding[]> = { error: [], warning: [] }
  /** The pairs of reader and writer messages to compare. More pairs are appended during the comparison. */
  readonly #pairs: [Message, Message][] = []
  readonly #paired = new Map<Message, Set<Message>>()

  constructor(reader: CompiledSchema, writer: CompiledSchema) {
    this.#reader = reader
    this.#writer = writer
  }

  run(budget: WorkBudget): Finding[] {
    const [now, before] = [this.#reader.file.proto.package, this.#writer.file.proto.package]
    if (now !== before) {
      const message = `The reader's package is "${now}", but the writer's package is "${before}". Keep the package, or use another subject.`
      this.#add(errorAt('package', 'PACKAGE_CHANGED', message))
    }
    this.#pairOwnMessages()
    for (const [reader, writer] of this.#pairs) {
      budget.spend(1 + reader.proto.field.length + writer.proto.field.length)
      this.#compareMessages(reader, writer)
    }
    return [...this.#findings.error, ...this.#findings.warning]
  }

  #pairOwnMessages(): void {
    const { symbols, file } = this.#reader
    for (const writer of this.#writer.file.declarations) {
      if (writer.kind !== 'message' || writer.proto.options?.mapEntry) continue
      const reader = symbols.find(file.scope.fullName + localName(writer))
      if (reader?.kind === 'message' && reader.file.proto === file.proto) this.#pair(reader, writer)
      else
        this.#error('MESSAGE_REMOVED', [
          writer,
          'is missing from the reader schema, but existing records may use this type. Keep the message',
        ])
    }
  }

  #pair(reader: Message, writer: Message): void {
    const writers = getOrInsert(this.#paired, reader, () => new Set())
    if (!writers.has(writer)) this.#pairs.push([reader, writer])
    writers.add(writer)
  }

  #compareMessages(reader: Message, writer: Message): void {
    const [readerFields, writerFields] = [fieldsOf(reader), fieldsOf(writer)]
    for (const [number, field] of readerFields) {
      const written = writerFields.get(number)
      if (written !== undefined) {
        if (this.#compareTypes(field, { written, reported: field })) this.#compareLabels(field, written)
      } else if (isRequired(field)) {
        this.#error('REQUIRED_FIELD_ADDED', [
          field,
          'is required in the reader schema, but missing from the writer schema. Make it optional',
        ])
      }
    }
    const oneofs = new Set(reader.proto.oneofDecl.map(({ name }) => name))
    for (const [number, written] of writerFields) {
      const [oneof, field] = [oneofOf(written), readerFields.get(number)]
      if (field === undefined && isRequired(written)) {
        this.#error('REQUIRED_FIELD_REMOVED', [
          written,
          'is required in the writer schema, but missing from the reader schema. Keep the field',
        ])
      } else if (oneof !== null && oneofs.has(oneof) && (field === undefined || oneofOf(field) !== oneof)) {
        this.#error('ONEOF_FIELD_REMOVED', [
          written,
          `is in the writer's oneof ${oneof}, but not in the reader's. Keep it in the oneof`,
        ])
      }
    }
    for (const [oneof, members] of Map.groupBy(readerFields.values(), oneofOf)) {
      const written = members.flatMap(({ proto }) => writerFields.get(proto.number) ?? [])
      if (oneof !== null) this.#checkMoves(reader.members.get(oneof)!, written)
    }
  }

  /** Reports fields that the writer can set together, but that the reader's oneof makes mutually exclusive. */
  #checkMoves(oneof: Declaration, written: readonly Field[]): void {
    const moved = written.filter((field) => oneofOf(field) === null).map(({ proto }) => proto.name)
    if (moved.length === 0 || written.length === 1) return
    const rule = moved.length > 1 ? 'MULTIPLE_FIELDS_MOVED_TO_ONEOF' : 'FIELD_MOVED_TO_EXISTING_ONEOF'
    const names = moved.slice(0, 5).join(', ')
    this.#error(rule, [
      oneof,
      `contains ${names}, which the writer can set together with other members. Keep such fields outside the oneof`,
    ])
  }

  /** Returns true if the types match. When comparing the keys or values of a map, `reported` is the map field. */
  #compareTypes(field: Field, { written, reported }: { written: Field; reported: Field }): boolean {
    const [reader, writer] = [
      this.#reader.symbols.messageOf(field.proto),
      this.#writer.symbols.messageOf(written.proto),
    ]
    const mismatch = (rule: string, advice: string): false => {
      const part = reported === field ? 'type' : `${field.proto.name} type`
      const types = `${typeText(field, reader)} in the reader, but ${typeText(written, writer)} in the writer`
      this.#error(rule, [reported, `has the ${part} ${types}. ${advice}, ${NEW_NUMBER}`])
      return false
    }
    if (kindOf(field, reader) !== kindOf(written, writer)) return mismatch('FIELD_KIND_CHANGED', 'Keep the type')
    if (reader === null || writer === null) {
      const group = TYPE_GROUPS.find((types) => types.includes(written.proto.type))!
      return (
        group.includes(field.proto.type) ||
        mismatch('FIELD_SCALAR_KIND_CHANGED', `Use ${group.map(keywordOf).join(' or ')}`)
      )
    }
    if (reader.proto.options?.mapEntry && reported === field) {
      const entry = fieldsOf(writer)
      return [...fieldsOf(reader)].every(
        ([number, part]) => !entry.has(number) || this.#compareTypes(part, { written: entry.get(number)!, reported }),
      )
    }
    if (localName(reader) !== localName(writer)) return mismatch('FIELD_NAMED_TYPE_CHANGED', 'Keep the type')
    this.#pair(reader, writer)
    return true
  }

  #compareLabels(field: Field, written: Field): void {
    const [now, before] = [labelOf(field), labelOf(written)]
    if (now === before) return
    const change = `is ${now} in the reader, but ${before} in the writer`
    if (![Type.STRING, Type.BYTES, Type.MESSAGE, Type.GROUP].includes(field.proto.type)) {
      this.#error('FIELD_NUMERIC_LABEL_CHANGED', [field, `${change}. Keep the label, ${NEW_NUMBER}`])
    } else if (now === 'required' || before === 'repeated') {
      const effect = now === 'required' ? 'rejects records without it' : 'reads only one value'
      this.#add({
        ...finding('FIELD_LABEL_CHANGED', [field, `${change}, so the reader ${effect}`]),
        severity: 'warning',
      })
    }
  }

  #error(rule: string, sentence: Sentence): void {
    this.#add(finding(rule, sentence))
  }

  #add(one: Finding): void {
    if (this.#findings[one.severity].length < FINDINGS_MAX) this.#findings[one.severity].push(one)
  }
}

/** A finding's message, split into the declaration that it is about and the remaining text. */
type Sentence = readonly [Declaration, string]

function finding(rule: string, [subject, predicate]: Sentence): Finding {
  const number = subject.kind === 'field' ? ` (number ${subject.proto.number})` : ''
  return errorAt(nameOf(subject), rule, `The ${subject.kind} ${nameOf(subject)}${number} ${predicate}.`)
}

function fieldsOf({ proto, members }: Message): Map<number, Field> {
  return new Map(proto.field.map(({ number, name }) => [number, members.get(name) as Field]))
}

/** The full name without the package. It has a leading dot. */
function localName({ fullName, file }: Message): string {
  return file.proto.package === '' ? fullName : fullName.slice(file.proto.package.length + 1)
}

function oneofOf({ proto, parent }: Field): string | null {
  return (parent as Message).proto.oneofDecl[oneofIndexOf(proto)]?.name ?? null
}

function labelOf(field: Field): 'repeated' | 'required' | 'optional' {
  if (field.proto.label === Label.REPEATED) return 'repeated'
  return isRequired(field) ? 'required' : 'optional'
}

function kindOf(field: Field, type: Message | null): 'scalar' | 'map' | 'group' | 'message' {
  if (type === null) return 'scalar'
  if (type.proto.options?.mapEntry) return 'map'
  return isDelimited(field) ? 'group' : 'message'
}

function typeText(field: Field, type: Message | null): string {
  const kind = kindOf(field, type)
  if (kind === 'map') return kind
  return `${kind === 'group' ? 'group ' : ''}${field.proto.typeName.slice(1) || keywordOf(field.proto.type)}`
}
