import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { consoleSchemas, SCHEMAS_FILE } from './console-schemas.ts'

test('the API schemas match the types (otherwise run scripts/reference/console-schemas.ts)', () => {
  assert.deepEqual(JSON.parse(readFileSync(SCHEMAS_FILE, 'utf8')), JSON.parse(consoleSchemas()))
})
