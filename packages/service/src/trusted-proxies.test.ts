import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TrustedProxies } from './trusted-proxies.ts'

test('the caller is the last address that a trusted proxy has named, and no other header counts', () => {
  const proxies = new TrustedProxies(['10.0.0.0/24', '::1'])
  const cases = [
    ['10.0.0.5', '192.0.2.7', '192.0.2.7'],
    ['10.0.0.5', '127.0.0.1, 192.0.2.7, 10.0.0.9', '192.0.2.7'],
    ['10.0.0.5', '10.0.0.8,10.0.0.9', '10.0.0.8'],
    ['10.0.0.5', '192.0.2.7:4711', '192.0.2.7'],
    ['10.0.0.5', '::ffff:192.0.2.7', '192.0.2.7'],
    ['0:0:0:0:0:0:0:1', '[2001:db8::7]:4711', '2001:db8::7'],
    ['10.0.0.5', '[2001:db8::7]', '2001:db8::7'],
    ['10.0.0.5', '2001:0db8::7:1', '2001:0db8::7:1'],
    ['10.0.0.5', '2001:db8::ffff:192.0.2.7', '2001:db8::ffff:192.0.2.7'],
    ['10.0.0.5', '::ffff:c000:207', '::ffff:c000:207'],
    ['::ffff:10.0.0.5', '2001:db8::7', '2001:db8::7'],
    ['10.0.0.5', '192.0.2.7, unknown', '10.0.0.5'],
    ['10.0.0.5', undefined, '10.0.0.5'],
    ['10.0.1.5', '192.0.2.7', '10.0.1.5'],
  ] as const
  for (const [peer, header, caller] of cases) assert.equal(proxies.callerOf(peer, header), caller, `${peer} ${header}`)
  assert.equal(new TrustedProxies([]).callerOf('127.0.0.1', '192.0.2.7'), '127.0.0.1')
})
