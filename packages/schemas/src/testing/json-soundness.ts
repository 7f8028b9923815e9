/**
 * Tests the JSON Schema check against ajv: if a check has no findings, the reader must accept each document that the
 * writer accepts.
 */
import { seededRandom } from '@ottla/base'
import { Ajv, type ValidateFunction } from 'ajv'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { type Finding, InvalidSchemaError, parseDefinition } from '../parse-definition.ts'
import { DRAFT_2020, JsonSamples, type SampleSchema, subschemasOf } from './json-samples.ts'

export interface SoundnessReport {
  /**
   * The number of checks without findings, with only warnings, and with errors. Each pair is checked in both
   * directions.
   */
  readonly checks: { compatible: number; warned: number; incompatible: number }
  /**
   * The number of checks with warnings, and with errors, for which the reader rejected a document that the writer
   * accepts.
   */
  readonly confirmed: { warned: number; incompatible: number }
  /** The number of the writer's documents that were validated with a compatible reader. */
  documents: number
  readonly counterexamples: string[]
}

const DOCUMENTS_PER_CHECK = 200

export function checkSoundness(pairCount: number, seed: string): SoundnessReport {
  const samples = new JsonSamples(seededRandom(seed))
  const report: SoundnessReport = {
    checks: { compatible: 0, warned: 0, incompatible: 0 },
    confirmed: { warned: 0, incompatible: 0 },
    documents: 0,
    counterexamples: [],
  }
  for (let done = 0; done < pairCount;) {
    const [first, second] = samples.pair()
    if (JSON.stringify(first) === JSON.stringify(second) || ![first, second].every(isUsable)) continue
    const [one, other] = [withValidator(first), withValidator(second)]
    checkDirection({ reader: one, writer: other, samples }, report)
    checkDirection({ reader: other, writer: one, samples }, report)
    done++
  }
  return report
}

interface Side {
  readonly schema: SampleSchema
  readonly validate: ValidateFunction
}

interface Direction {
  readonly reader: Side
  readonly writer: Side
  readonly samples: JsonSamples
}

function checkDirection({ reader, writer, samples }: Direction, report: SoundnessReport): void {
  const [readerText, writerText] = [JSON.stringify(reader.schema), JSON.stringify(writer.schema)]
  const findings = parseDefinition('JSON', readerText).checkCanRead(parseDefinition('JSON', writerText), {
    policy: 'STRICT',
  })
  const outcome = outcomeOf(findings)
  const generated = Array.from({ length: DOCUMENTS_PER_CHECK }, () => samples.document(writer.schema, writer.schema))
  const documents = generated.filter((document) => writer.validate(document))
  const rejected = documents.find((document) => !reader.validate(document))
  report.checks[outcome]++
  if (outcome === 'compatible') report.documents += documents.length
  if (rejected === undefined) return
  if (outcome !== 'compatible') report.confirmed[outcome]++
  else report.counterexamples.push(`writer ${writerText}\nreader ${readerText}\ndocument ${JSON.stringify(rejected)}`)
}

function outcomeOf(findings: readonly Finding[]): keyof SoundnessReport['checks'] {
  if (findings.length === 0) return 'compatible'
  return findings.some(({ severity }) => severity === 'error') ? 'incompatible' : 'warned'
}

/**
 * Excludes cycles of `$ref` that do not descend into the document, and `contains` next to a tuple, where ajv wrongly
 * accepts `[]`.
 */
function isUsable(schema: SampleSchema): boolean {
  if (subschemasOf(schema).some((one) => one['contains'] && (one['prefixItems'] || Array.isArray(one['items']))))
    return false
  try {
    parseDefinition('JSON', JSON.stringify(schema))
    return true
  } catch (error) {
    if (error instanceof InvalidSchemaError && error.message.includes('forms a cycle')) return false
    throw error
  }
}

function withValidator(schema: SampleSchema): Side {
  const options = { strict: false, meta: false, validateSchema: false, code: { optimize: false } }
  const ajv = schema['$schema'] === DRAFT_2020 ? new Ajv2020(options) : new Ajv(options)
  return { schema, validate: ajv.compile(schema) }
}
