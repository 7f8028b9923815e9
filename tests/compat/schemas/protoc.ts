/**
 * Compares the registry's Protobuf compiler with protoc: `npm run interop -- protoc`. protoc must accept exactly the
 * files without errors or warnings, and produce equal descriptors. The printed text must compile to the same
 * descriptor, and protoc's descriptor must be identified as the same schema as the source text.
 */
import { existsSync, globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import {
  InvalidSchemaError,
  parseDefinition,
  type ReferencedSchema,
  type SchemaDefinition,
} from '@ottla/schemas/definition'
import { mutated, RANDOM_REFERENCES, randomProto } from '@ottla/schemas/testing/random-proto.ts'
import { INVALID_PROTOS, TOLERATED_PROTOS, VALID_PROTOS } from '@ottla/schemas/testing/written-protos.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { succeed } from '../../support/processes.ts'
import { type Command, pythonProgram } from '../foreign/toolchains.ts'

interface Case {
  readonly name: string
  readonly text: string
  readonly references: readonly ReferencedSchema[]
}

interface ProtocResult {
  readonly error: string | null
  readonly difference: string | null
  /** The descriptor with another file name, with source info, and without the options that have source retention. */
  readonly generated: string | null
}

const BATCH_SIZE = 200
const BATCH_MS_MAX = 300_000

const { values, positionals } = parseArgs({
  options: {
    count: { type: 'string', default: '2000' },
    seed: { type: 'string', default: '1' },
    show: { type: 'boolean' },
  },
  allowPositionals: true,
})
const protoc = await pythonProgram('protoc_verdicts.py', [])
const written = [...VALID_PROTOS, ...[...INVALID_PROTOS, ...TOLERATED_PROTOS].map(([text]) => text)]
await compare(
  'written',
  written.map((text) => ({ name: text, text, references: RANDOM_REFERENCES })),
  protoc,
)
await compare('generated', generatedCases(false), protoc)
await compare('mutated', generatedCases(true), protoc)
for (const root of positionals) await compare(root, casesIn(root), protoc)

function generatedCases(isMutated: boolean): Case[] {
  return Array.from({ length: Number(values.count) }, (_, index) => {
    const name = `${values.seed}/${isMutated ? 'mutated' : 'generated'}/${index}`
    const random = seededRandom(name)
    const text = randomProto(random)
    return { name, text: isMutated ? mutated(text, random) : text, references: RANDOM_REFERENCES }
  })
}

/** The files below an import root. A file's imports from that root become its schema references. */
function casesIn(root: string): Case[] {
  const read = (name: string): string => readFileSync(join(root, name), 'utf8')
  const importsOf = (text: string): string[] =>
    Array.from(text.matchAll(/^import\s+(?:\w+\s+)?"(.+?)"/gm), (match) => match[1]!)
  return globSync('**/*.proto', { cwd: root }).map((name) => {
    const names = new Set(importsOf(read(name)))
    const references: ReferencedSchema[] = []
    for (const imported of names) {
      if (imported.startsWith('google/protobuf/') || !existsSync(join(root, imported))) continue
      references.push({ name: imported, text: read(imported) })
      for (const next of importsOf(read(imported))) names.add(next)
    }
    return { name, text: read(name), references }
  })
}

async function compare(title: string, cases: readonly Case[], [program, ...args]: Command): Promise<void> {
  const counts = { equal: 0, rejected: 0, different: 0 }
  for (let start = 0; start < cases.length; start += BATCH_SIZE) {
    const batch = cases.slice(start, start + BATCH_SIZE).map((one) => ({ one, ours: parsed(one.text, one) }))
    const input = batch.map(({ one, ours }) => ({
      ...one,
      descriptor: typeof ours === 'string' ? null : ours.format('serialized'),
    }))
    const { output } = await succeed(program, args, { input: JSON.stringify(input), timeoutMs: BATCH_MS_MAX })
    for (const [index, result] of (JSON.parse(output.toString()) as ProtocResult[]).entries()) {
      const { one, ours } = batch[index]!
      const fault =
        mismatchOf(ours, result) ?? (typeof ours === 'string' ? null : roundTripFault(ours, { ...one, ...result }))
      counts[fault !== null ? 'different' : typeof ours === 'string' ? 'rejected' : 'equal']++
      if (fault !== null) console.log(`${one.name}: ${fault}${values.show ? `\n${one.text}` : ''}`)
    }
  }
  console.log(
    `${title}: ${counts.equal} equal descriptors, ${counts.rejected} files rejected by both, ${counts.different} differences`,
  )
  if (counts.different > 0) process.exitCode = 1
  assertAtLeast(cases.length / 50, { [`equal descriptors in "${title}"`]: counts.equal })
}

/** Returns the error or the first warning for a file that protoc should reject. */
function parsed(text: string, { references }: Case): SchemaDefinition | string {
  try {
    const schema = parseDefinition('PROTOBUF', text, references)
    return schema.warnings[0] ?? schema
  } catch (error) {
    if (error instanceof InvalidSchemaError) return error.message
    throw error
  }
}

function mismatchOf(ours: SchemaDefinition | string, { error, difference }: ProtocResult): string | null {
  if (typeof ours === 'string') return error === null ? `only Ottla rejects the file: ${ours}` : null
  return error === null ? difference : `only protoc rejects the file: ${error}`
}

function roundTripFault(ours: SchemaDefinition, one: Case & ProtocResult): string | null {
  const descriptor = ours.format('serialized')
  const forms = { 'the printed text': ours.text, 'the descriptor': descriptor, "protoc's descriptor": one.generated! }
  for (const [form, text] of Object.entries(forms)) {
    const again = parsed(text, one)
    if (typeof again === 'string') return `${form} is rejected: ${again}`
    if (again.identity() !== ours.identity()) return `${form} has another identity`
    if (text !== one.generated && again.format('serialized') !== descriptor)
      return `${form} compiles to another descriptor`
  }
  const normalized = parsed(ours.normalizedText(), one)
  if (typeof normalized === 'string') return `the normalized text is rejected: ${normalized}`
  return normalized.normalizedText() === normalized.text ? null : 'normalizing twice changes the text'
}
