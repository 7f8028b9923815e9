import assert from 'node:assert/strict'
import { test } from 'node:test'
import { problemOf } from './host-survey.ts'

const GOOD = { versionNumber: 140_000, isStandby: false, isReadOnly: false, mayCreate: true, isInstalled: false }
const TARGET = { schema: 's', user: 'u', database: 'd' }

for (const [facts, reason, isMisconfigured] of [
  [{ versionNumber: 130_020 }, /has version 13, but Ottla needs 14 or later/, true],
  [{ isStandby: true, isReadOnly: true, mayCreate: null }, /is a standby/, false],
  [{ isReadOnly: true }, /is read-only/, false],
  [{ mayCreate: null }, /CREATE SCHEMA "s" AUTHORIZATION "u"/, true],
  [{ mayCreate: false }, /ALTER SCHEMA "s" OWNER TO "u"/, true],
] as const) {
  test(`a server with ${JSON.stringify(facts)} is refused`, () => {
    const problem = problemOf({ ...GOOD, ...facts }, TARGET)!
    assert.match(problem.reason, reason)
    assert.equal(problem.isMisconfigured, isMisconfigured)
  })
}

test('a role needs the CREATE privilege only until the tables exist', () => {
  assert.equal(problemOf(GOOD, TARGET), null)
  assert.equal(problemOf({ ...GOOD, mayCreate: false, isInstalled: true }, TARGET), null)
})
