/**
 * Compares Ottla with Apache Avro's Java library on random pairs of schemas: the validity and printed text of both
 * schemas, and their compatibility in both directions. Prints the shortest differences, and exits with 1 if there are
 * any.
 */
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { InvalidSchemaError, parseDefinition, type SchemaDefinition } from '@ottla/schemas/definition'
import { assertAtLeast } from '../../support/least-work.ts'
import { succeed } from '../../support/processes.ts'
import { mavenProgram } from '../foreign/toolchains.ts'
import { AvroSamples } from './avro-samples.ts'

type Pair = readonly [string, string]

interface Parsed {
  readonly text?: string
  readonly error?: string
}

interface JavaResult {
  readonly first: Parsed
  readonly second: Parsed
  /** Null if Java throws instead of returning a result. Absent if a schema is invalid. */
  readonly backward?: boolean | null
  readonly forward?: boolean | null
}

const JAVA_MS_MAX = 600_000
const SHOWN_MAX = 10
/** Ottla also rejects the changes after which Java reads other values than were written. */
const OWN_RULES = ['LOGICAL_TYPE_CHANGED', 'VALUES_NARROWED', 'FIELD_ALIAS_REUSED']
/** Java's error for `{"type": "Name"}`, which Ottla accepts because Confluent's registry does. */
const WRAPPED_NAME = /"type" MUST be a primitive type/

async function runJava(pairs: readonly Pair[]): Promise<JavaResult[]> {
  const [program, ...args] = await mavenProgram('avro', 'AvroVerdicts.java', [])
  using directory = mkdtempDisposableSync(join(tmpdir(), 'ottla-avro-'))
  const [input, output] = [join(directory.path, 'pairs.json'), join(directory.path, 'verdicts.json')]
  writeFileSync(input, JSON.stringify(pairs))
  await succeed(program, [...args, input, output], { timeoutMs: JAVA_MS_MAX })
  return JSON.parse(readFileSync(output, 'utf8'))
}

function parse(text: string): Parsed & { readonly definition?: SchemaDefinition } {
  try {
    const definition = parseDefinition('AVRO', text)
    return { text: definition.text, definition }
  } catch (error) {
    if (error instanceof InvalidSchemaError) return { error: error.message }
    throw error
  }
}

function canRead(reader?: SchemaDefinition, writer?: SchemaDefinition): boolean {
  if (reader === undefined || writer === undefined) return false
  return reader.checkCanRead(writer, { policy: 'STRICT' }).every(({ rule }) => OWN_RULES.includes(rule))
}

function differenceOf(pair: Pair, java: JavaResult): string | null {
  const [first, second] = [parse(pair[0]), parse(pair[1])]
  for (const [index, [ours, theirs]] of [[first, java.first] as const, [second, java.second] as const].entries()) {
    if (ours.text === theirs.text) continue
    if (ours.text !== undefined && WRAPPED_NAME.test(theirs.error ?? '')) return null
    const schema = pair[index]!.replaceAll(/\n */g, '')
    return `${schema}\n  Ottla: ${ours.text ?? ours.error}\n  Java:  ${theirs.text ?? theirs.error}`
  }
  const backward = canRead(second.definition, first.definition)
  const forward = canRead(first.definition, second.definition)
  if (backward === (java.backward ?? backward) && forward === (java.forward ?? forward)) return null
  return `${first.text}\n${second.text}\n  backward, forward: Ottla ${backward}, ${forward}; Java ${java.backward}, ${java.forward}`
}

const { values } = parseArgs({
  options: { pairs: { type: 'string', default: '10000' }, seed: { type: 'string', default: '1' } },
})
const samples = new AvroSamples(seededRandom(values.seed))
const pairs = Array.from({ length: Number(values.pairs) }, () => samples.pair())
const javaResults = await runJava(pairs)
const differences = pairs.flatMap((pair, index) => differenceOf(pair, javaResults[index]!) ?? [])
const valid = javaResults.filter(({ first, second }) => first.text !== undefined && second.text !== undefined)
const checks = valid.flatMap(({ backward, forward }) => [backward, forward])
const count = (outcome: boolean | null): number => checks.filter((one) => one === outcome).length
for (const text of differences.toSorted((a, b) => a.length - b.length).slice(0, SHOWN_MAX)) console.log(`${text}\n`)
console.log(`${pairs.length} pairs, of which ${valid.length} have two valid schemas`)
console.log(`${count(true)} checks are compatible, ${count(false)} are not, and Java throws in ${count(null)}`)
const unjudged = pairs.flatMap(([first, second], index) => {
  const { backward, forward } = javaResults[index]!
  return [...(backward === null ? [[second, first]] : []), ...(forward === null ? [[first, second]] : [])]
})
const accepted = unjudged.filter(([reader, writer]) => canRead(parse(reader!).definition, parse(writer!).definition))
console.log(`Of the checks in which Java throws, Ottla reports ${accepted.length} as compatible`)
console.log(`${differences.length} pairs differ from Java`)
process.exitCode = differences.length === 0 ? 0 : 1
assertAtLeast(pairs.length / 20, { 'compatible checks': count(true), 'incompatible checks': count(false) })
