/** Runs the programs in tests/compat/foreign that write and read records with third-party serializers. */

import { parseDefinition } from '@ottla/schemas/definition'
import { succeed } from '../../support/processes.ts'
import type { Step } from '../../support/transcript.ts'
import { type Command, goProgram, npmProgram, pythonProgram } from '../foreign/toolchains.ts'
import type { SchemaCase } from './cases.ts'

/** The bytes of a record, hex-encoded. */
export interface RecordedBytes {
  readonly bytes: string
  /** The header with the schema id, if any. */
  readonly header: string | null
}

export interface ForeignWork {
  readonly write: readonly { readonly topic: string; readonly inHeaders: boolean; readonly of: SchemaCase }[]
  readonly read: readonly ({ readonly topic: string; readonly of: SchemaCase } & RecordedBytes)[]
}

export interface ForeignResult {
  readonly written: readonly RecordedBytes[]
  readonly read: readonly unknown[]
}

export interface ForeignSerializer {
  readonly name: string
  readonly ready: (steps: Step[]) => Promise<Command>
  /**
   * Whether this is a Confluent package. Such packages also support a schema id in a header, and their bytes are
   * recorded.
   */
  readonly isConfluent: boolean
  /** The cases that the package does not support with any registry. */
  readonly skips?: readonly string[]
}

export const FOREIGN_SERIALIZERS: readonly ForeignSerializer[] = [
  { name: 'python confluent-kafka', isConfluent: true, ready: (steps) => pythonProgram('schemas.py', steps) },
  {
    name: 'javascript @confluentinc/schemaregistry',
    isConfluent: true,
    ready: (steps) => npmProgram('schemaregistry', 'schemas.js', { steps, env: {} }),
  },
  {
    name: 'kafkajs @kafkajs/confluent-schema-registry',
    isConfluent: false,
    // This package accepts only named Avro schemas, uses only the first message of a file, and cannot resolve a
    // well-known import.
    skips: ['avro-text', 'protobuf', 'protobuf-nested', 'protobuf-well-known'],
    ready: (steps) => npmProgram('kafkajs-registry', 'schemas.js', { steps, env: {} }),
  },
  { name: 'go franz-go/pkg/sr', isConfluent: false, ready: (steps) => goProgram('go-sr', steps) },
]

export async function runForeign(
  [program, ...args]: readonly [string, ...string[]],
  url: string,
  { write, read }: ForeignWork,
): Promise<ForeignResult> {
  const flat = <T extends { readonly of: SchemaCase }>({ of, ...rest }: T): object => {
    const { imports = [] } = of
    const descriptorOf = (text: string, references: typeof imports): string | null =>
      of.type === 'PROTOBUF' ? parseDefinition('PROTOBUF', text, references).format('serialized') : null
    const described = imports.map((one) => ({ ...one, descriptor: descriptorOf(one.text, []) }))
    return { ...of, descriptor: descriptorOf(of.schema, imports), imports: described, ...rest }
  }
  const input = JSON.stringify({ write: write.map(flat), read: read.map(flat) })
  const { output } = await succeed(program, [...args, url], { input })
  return JSON.parse(output.toString()) as ForeignResult
}
