/** The sample of an Avro schema. */
import { type AvroType, type Logical, parseAvro, type UnionType } from '../avro/avro-schema.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import type { Temporal } from '../value-maker.ts'
import { LENGTH_MAX, listOf, NIL_UUID, objectOf, type Sampling } from './sampling.ts'

const PRIMITIVES = { null: null, boolean: false, int: 0, long: 0, float: 0, double: 0, bytes: '', string: '' }

export function avroSample({ text, references }: RegisteredSchema, sampling: Sampling): unknown {
  const texts = references.map((reference) => reference.text)
  return generate(parseAvro(text, texts), sampling)
}

function generate(type: AvroType, sampling: Sampling): unknown {
  const optional = (item: AvroType) => sampling.optional(() => generate(item, sampling))
  if (type.kind === 'union') return unionValue(type, sampling)
  if (type.kind === 'array') return listOf(optional(type.items))
  if (type.kind === 'map') return { key: optional(type.values) }
  return sampling.value(type, () => {
    if (type.kind === 'enum') return type.symbols[0]
    if (type.kind === 'record') {
      if (type.isDecimal) return '0'
      return objectOf(
        type.fields.map(({ name, type }) => ({ name, value: generate(type, sampling), isRequired: true })),
      )
    }
    if (type.logical !== null) return logicalValue(type.logical, sampling)
    if (type.kind === 'fixed') return type.size === 0 || type.size > LENGTH_MAX ? '' : `0x${'00'.repeat(type.size)}`
    return type.temporal === undefined ? PRIMITIVES[type.kind] : temporalValue(type.temporal, sampling)
  })
}

/** Prefers a branch other than null, because it shows the field's type. */
function unionValue({ branches, names }: UnionType, sampling: Sampling): unknown {
  const isNullable = branches.some(({ kind }) => kind === 'null')
  for (const [index, branch] of branches.entries()) {
    if (branch.kind === 'null') continue
    const value = isNullable ? sampling.optional(() => generate(branch, sampling)) : generate(branch, sampling)
    const name = names[index]!
    if (value !== undefined) return name === null ? value : { [name]: value }
  }
  return isNullable ? null : undefined
}

function logicalValue(logical: Logical, { times }: Sampling): string {
  return logical.as === 'time' ? times[logical.time.of] : logical.as === 'uuid' ? NIL_UUID : '0'
}

function temporalValue(temporal: Temporal, { times }: Sampling): unknown {
  return { ...times, 'zoned-clock': `${times.clock}Z`, interval: 'P0Y0M0DT0H0M0S', microseconds: 0 }[temporal]
}
