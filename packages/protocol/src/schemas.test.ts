import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { fingerprintOf, linesOfTables } from './testing/schema.ts'

test('every message definition matches Kafka’s schema in field order, versions, tags, nullability and defaults', () => {
  const kafka = new Set(
    readFileSync(new URL('./testing/schemas.txt', import.meta.url), 'utf8')
      .trim()
      .split('\n'),
  )
  const tables = Array.from(linesOfTables(), ([name, lines]) => `${name} ${fingerprintOf(lines)}`)
  const others = tables.filter((line) => !kafka.has(line))
  assert.deepEqual(others, [], 'run scripts/kafka-schemas.ts to see the differences')
})
