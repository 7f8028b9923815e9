import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkProtectedRetention } from './deletion-protection.ts'

test('tiered storage can be enabled but not disabled on a topic with deletion protection', () => {
  const local = new Map([['deletion.protection', 'true']])
  const tiered = new Map([...local, ['remote.storage.enable', 'true']])
  const disabled = new Map([...local, ['remote.log.delete.on.disable', 'true']])
  checkProtectedRetention(local, tiered)
  assert.throws(() => checkProtectedRetention(tiered, disabled), { error: 'POLICY_VIOLATION' })
})
