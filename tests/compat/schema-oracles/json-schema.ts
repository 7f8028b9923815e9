/**
 * Runs the soundness test of the JSON Schema check with many pairs, and the test of `$ref` resolution. Prints the
 * shortest counterexamples, and exits with 1 if there are any.
 */
import { parseArgs } from 'node:util'
import { checkResolution } from '@ottla/schemas/testing/json-references.ts'
import { checkSoundness } from '@ottla/schemas/testing/json-soundness.ts'
import { assertAtLeast } from '../../support/least-work.ts'

const SHOWN_MAX = 10

const { values } = parseArgs({
  options: { pairs: { type: 'string', default: '10000' }, seed: { type: 'string', default: '1' } },
})
const { checks, confirmed, documents, counterexamples } = checkSoundness(Number(values.pairs), values.seed)
const resolution = checkResolution(Math.ceil(Number(values.pairs) / 5), values.seed)
counterexamples.push(...resolution.counterexamples)
for (const text of counterexamples.toSorted((a, b) => a.length - b.length).slice(0, SHOWN_MAX)) console.log(`${text}\n`)
console.log(`${checks.compatible} checks are compatible; ajv validated ${documents} documents for them`)
console.log(`${checks.warned} are compatible with a warning; ajv rejected a document in ${confirmed.warned}`)
console.log(`${checks.incompatible} are incompatible; ajv rejected a document in ${confirmed.incompatible}`)
console.log(`${resolution.counts.compared} schemas with references were compared with the client's validation`)
console.log(`${counterexamples.length} counterexamples`)
process.exitCode = counterexamples.length === 0 ? 0 : 1
assertAtLeast(Number(values.pairs) / 100, {
  'compatible checks': checks.compatible,
  'validated documents': documents,
  'confirmed incompatibilities': confirmed.incompatible,
  'compared schemas with references': resolution.counts.compared,
})
