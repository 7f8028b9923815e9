/**
 * Generates JSON that shows the fields of a schema, as a starting point for a record. The encoders accept it, unless a
 * JSON Schema has a constraint such as a pattern. The parser of each schema type is loaded on first use.
 */
import type { RegisteredSchema } from '../schema-kind.ts'
import { Sampling } from './sampling.ts'

export interface Sample {
  /** Indented JSON. Empty if the schema has no value of a reasonable size. */
  readonly text: string
  /** The full name of the sample's Protobuf message. */
  readonly message: string | null
  /** The full names of all messages of a Protobuf schema. */
  readonly messages: readonly string[]
}

export interface SampleOptions {
  /** Null for the first Protobuf message. */
  readonly message: string | null
  /** The value of the sample's times. */
  readonly nowMs: number
}

/** Throws if the schema is invalid, or has no such message. */
export async function sampleOf(schema: RegisteredSchema, { message, nowMs }: SampleOptions): Promise<Sample> {
  const sampling = new Sampling(nowMs)
  const textOf = (value: unknown): string => JSON.stringify(value, null, 2) ?? ''
  if (schema.type === 'PROTOBUF') {
    const { value, ...names } = (await import('./protobuf-sample.ts')).protobufSample(schema, message, sampling)
    return { text: textOf(value), ...names }
  }
  const value =
    schema.type === 'JSON'
      ? (await import('./json-sample.ts')).jsonSample(schema, sampling)
      : (await import('./avro-sample.ts')).avroSample(schema, sampling)
  return { text: textOf(value), message: null, messages: [] }
}
