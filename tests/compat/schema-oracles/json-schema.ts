/** Runs the soundness test of the JSON Schema check with many pairs. Prints the shortest counterexamples, and exits with 1 if there is any. */
import { parseArgs } from 'node:util'
import { checkSoundness } from '@ottla/schemas/testing/json-soundness.ts'

const SHOWN_MAX = 10

const { values } = parseArgs({
  options: { pairs: { type: 'string', default: '10000' }, seed: { type: 'string', default: '1' } },
})
const { checks, confirmed, documents, counterexamples } = checkSoundness(Number(values.pairs), values.seed)
for (const text of counterexamples.toSorted((a, b) => a.length - b.length).slice(0, SHOWN_MAX)) console.log(`${text}\n`)
console.log(`${checks.compatible} checks are compatible; ajv validated ${documents} documents for them`)
console.log(`${checks.warned} are compatible with a warning; ajv rejected a document in ${confirmed.warned}`)
console.log(`${checks.incompatible} are incompatible; ajv rejected a document in ${confirmed.incompatible}`)
console.log(`${counterexamples.length} counterexamples`)
process.exitCode = counterexamples.length === 0 && documents > 0 ? 0 : 1
