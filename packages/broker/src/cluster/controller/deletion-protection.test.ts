import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkProtectedRetention } from './deletion-protection.ts'

test('tiered storage can be enabled but not disabled on a topic with deletion protection', () => {
  const local = new Map([['deletion.protection', 'true']])
  const tiered = new Map([...local, ['remote.storage.enable', 'true']])
  const disabled = new Map([...local, ['remote.log.delete.on.disable', 'true']])
  checkProtectedRetention({ configs: local }, tiered)
  assert.throws(() => checkProtectedRetention({ configs: tiered }, disabled), { error: 'POLICY_VIOLATION' })
})

const ON = { 'deletion.protection': 'true' }
const TIERED = { 'remote.storage.enable': 'true' }
type Settings = { readonly [name: string]: string }

const CHANGES: readonly [rule: string, before: Settings, after: Settings, rejected: RegExp | null][] = [
  ['the cleanup policy is protected', ON, { ...ON, 'cleanup.policy': 'compact' }, /change cleanup\.policy/],
  [
    'the retention time is protected',
    { ...ON, 'retention.ms': '9' },
    { ...ON, 'retention.ms': '8' },
    /change retention\.ms/,
  ],
  [
    'the retention size is protected from being unset',
    { ...ON, 'retention.bytes': '-1' },
    ON,
    /change retention\.bytes/,
  ],
  [
    'the basis of the retention time is protected',
    ON,
    { ...ON, 'retention.time.basis': 'timestamp' },
    /change retention\.time\.basis/,
  ],
  ['a request that also removes the protection is rejected', ON, { 'retention.ms': '8' }, /deletion\.protection=true/],
  [
    'the setting is read regardless of case and spaces',
    { 'deletion.protection': ' TRUE ' },
    { 'retention.ms': '8' },
    /change/,
  ],
  ['the protection alone can be removed', { ...ON, 'retention.ms': '9' }, { 'retention.ms': '9' }, null],
  ['a request that adds the protection may change the retention', {}, { ...ON, 'retention.ms': '8' }, null],
  [
    'a topic whose protection is false is not protected',
    { 'deletion.protection': 'false', ...TIERED },
    { 'retention.ms': '8' },
    null,
  ],
  ['other settings of a protected topic can change', ON, { ...ON, 'segment.ms': '8' }, null],
  ['a protected topic can stay tiered', { ...ON, ...TIERED }, { ...ON, ...TIERED, 'segment.ms': '8' }, null],
]
for (const [rule, before, after, message] of CHANGES) {
  test(rule, () => {
    const check = () =>
      checkProtectedRetention({ configs: new Map(Object.entries(before)) }, new Map(Object.entries(after)))
    if (message === null) assert.doesNotThrow(check)
    else assert.throws(check, { error: 'POLICY_VIOLATION', message })
  })
}
