/**
 * Applies the aliases and defaults of a subject's latest Avro schema to the records of earlier versions. Unlike Avro's
 * schema resolution, this loses nothing: a removed field stays, and a renamed field has its value under both names.
 */
import type { ValueMaker } from '@ottla/schemas'
import { type AvroType, avroReader } from '@ottla/schemas/avro'

type RecordType = Extract<AvroType, { kind: 'record' }>
type AvroField = RecordType['fields'][number]

/** Joins the old and the new name of a renamed field in the reader schema. Avro's names cannot contain it. */
const SEPARATOR = '\0'

/** The names under which the value of a field of `evolved` appears. */
export function namesOf(field: string): string[] {
  return field.split(SEPARATOR)
}

/** Wraps a maker so that it repeats the value of a renamed field. */
export function withRenamedFields<T>(make: ValueMaker<T>): ValueMaker<T> {
  const record: typeof make.record = (fields) => {
    const positions = fields.flatMap((field, position) => namesOf(field).map(() => position))
    const makeRecord = make.record(fields.flatMap(namesOf))
    return positions.length === fields.length
      ? makeRecord
      : (values) => makeRecord(positions.map((position) => values[position]!))
  }
  return { ...make, record }
}

interface Evolution<T> {
  readonly make: ValueMaker<T>
  /** The results for records, which may be recursive. */
  readonly known: Map<AvroType, AvroType>
}

/** Returns the reader schema for a writer schema. */
export function evolved<T>(written: AvroType, latest: AvroType, evolution: Evolution<T>): AvroType {
  if (written.kind === 'union')
    return { ...written, branches: written.branches.map((branch) => evolved(branch, latest, evolution)) }
  const later = (latest.kind === 'union' ? latest.branches : [latest]).find((type) => isSuccessor(written, type))
  if (written.kind === 'array' && later?.kind === 'array')
    return { ...written, items: evolved(written.items, later.items, evolution) }
  if (written.kind === 'map' && later?.kind === 'map')
    return { ...written, values: evolved(written.values, later.values, evolution) }
  if (written.kind !== 'record' || later?.kind !== 'record') return written
  return evolution.known.get(written) ?? evolvedRecord(written, later, evolution)
}

function isSuccessor(written: AvroType, type: AvroType): boolean {
  if (written.kind !== 'record' || type.kind !== 'record') return written.kind === type.kind
  const short = (name: string): string => name.slice(name.lastIndexOf('.') + 1)
  return [type.name, ...type.aliases].some((name) => short(name) === short(written.name))
}

function evolvedRecord<T>(written: RecordType, latest: RecordType, evolution: Evolution<T>): RecordType {
  const fields: AvroField[] = []
  const record = { ...written, fields }
  evolution.known.set(written, record)
  const writtenNames = new Set(written.fields.map(({ name }) => name))
  const added = new Set(latest.fields.filter(({ name }) => !writtenNames.has(name)))
  for (const field of written.fields) {
    const same = latest.fields.find(({ name }) => name === field.name)
    const renamed = same === undefined ? added.values().find(({ aliases }) => aliases.includes(field.name)) : undefined
    const later = same ?? renamed
    if (renamed !== undefined) added.delete(renamed)
    fields.push({
      ...field,
      name: renamed === undefined ? field.name : field.name + SEPARATOR + renamed.name,
      aliases: [field.name],
      type: later === undefined ? field.type : evolved(field.type, later.type, evolution),
    })
  }
  for (const field of added) if (hasValidDefault(field, written, evolution)) fields.push({ ...field, aliases: [] })
  return record
}

/** Registries accept invalid defaults, such as null for a string. */
function hasValidDefault<T>(field: AvroField, record: RecordType, { make }: Evolution<T>): boolean {
  try {
    avroReader(make, { ...record, fields: [] }, { ...record, fields: [field] })
    return true
  } catch {
    return false
  }
}
