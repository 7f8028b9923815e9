import assert from 'node:assert/strict'
import { test } from 'node:test'
import { personNameIn } from './person-name.ts'

test('the most readable claim that is text and not blank names the person', () => {
  const claims: Record<string, unknown> = { email: 'e', upn: 'u', preferred_username: 'p', name: 'n', sub: 's' }
  const names = [personNameIn(claims)]
  for (const change of [{ name: ' ' }, { preferred_username: 7 }, { upn: '' }, { email: null }])
    names.push(personNameIn(Object.assign(claims, change)))
  assert.deepEqual(names, ['n', 'p', 'u', 'e', undefined])
})
