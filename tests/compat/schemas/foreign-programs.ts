/**
 * Runs the programs that write and read records with third-party serializers (tests/compat/foreign/python/schemas.py,
 * foreign/schemaregistry/).
 */

import { parseDefinition } from '@ottla/schemas/definition'
import { succeed } from '../../support/processes.ts'
import type { Step } from '../../support/transcript.ts'
import { npmProgram, pythonProgram } from '../foreign/toolchains.ts'
import type { SchemaCase } from './cases.ts'

/** In hexadecimal digits. */
export interface RecordedBytes {
  readonly bytes: string
  /** The header with the id of the schema, if it is there. */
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

export const FOREIGN_SERIALIZERS = [
  { name: 'python confluent-kafka', ready: (steps: Step[]) => pythonProgram('schemas.py', steps) },
  {
    name: 'javascript @confluentinc/schemaregistry',
    ready: (steps: Step[]) => npmProgram('schemaregistry', 'schemas.js', { steps, env: {} }),
  },
] as const

export async function runForeign(
  [program, ...args]: readonly [string, ...string[]],
  url: string,
  { write, read }: ForeignWork,
): Promise<ForeignResult> {
  const flat = <T extends { readonly of: SchemaCase }>({ of, ...rest }: T): object => {
    const descriptor =
      of.type === 'PROTOBUF' ? { descriptor: parseDefinition('PROTOBUF', of.schema).format('serialized') } : {}
    return { ...of, ...descriptor, ...rest }
  }
  const input = JSON.stringify({ write: write.map(flat), read: read.map(flat) })
  const { output } = await succeed(program, [...args, url], { input })
  return JSON.parse(output.toString()) as ForeignResult
}
