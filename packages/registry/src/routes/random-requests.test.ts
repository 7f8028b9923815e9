import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RegistryModel } from '../testing/registry-model.ts'

test('random requests, races, restarts and compaction preserve ids, references and compatibility levels', async () => {
  const outcomes = new Set<string>()
  for (let seed = 0; seed < 8; seed++) {
    const model = new RegistryModel(`${seed}`)
    await model.run(120)
    for (const outcome of model.outcomes.keys()) outcomes.add(outcome)
  }
  assert.ok(outcomes.has('POST /subjects/:subject/versions INCOMPATIBLE_SCHEMA'))
  assert.ok(outcomes.has('DELETE /subjects/:subject REFERENCE_EXISTS'))
})
