import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpError } from '@ottla/service'
import { accessCheck } from './route-access.ts'
import { ACKNOWLEDGE_JOBS, READ_RECORDS, TAKE_JOBS, WRITE_RECORDS } from './routes.ts'

const ROUTES = [['read', READ_RECORDS], ['write', WRITE_RECORDS], ['take', TAKE_JOBS], ...ACKNOWLEDGE_JOBS] as const
const WORK = ['take', ...[...ACKNOWLEDGE_JOBS].map(([type]) => type)]
const ALL = ['read', 'write', ...WORK]

for (const [rule, settings, scope, expected] of [
  ['a caller without a signed token may use every route', {}, null, ALL],
  ['the scope read permits only reading', {}, ['read:orders'], ['read']],
  ['the scope write permits only writing', {}, ['write:orders'], ['write']],
  ['the scope work permits only taking and acknowledging jobs', {}, ['work:orders'], WORK],
  ['the scope of another name permits nothing', {}, ['read:a', 'write:a', 'work:a'], []],
  ['a read-only gateway permits only reading', { 'read.only': 'true' }, null, ['read']],
  ['a token does not open a read-only gateway', { 'read.only': 'true' }, ['write:*', 'work:*'], []],
  ['the gateway is read-only if the console is', { 'console.read.only': 'true' }, null, ['read']],
  ['its own setting overrides that of the console', { 'console.read.only': 'true', 'read.only': 'false' }, null, ALL],
] as const) {
  test(rule, () => {
    const text = (name: string) => new Map<string, string>(Object.entries(settings)).get(name) ?? null
    const check = accessCheck({ text, boolean: (name) => text(name) === 'true' })
    const allowed = ROUTES.flatMap(([name, route]) => {
      try {
        check(route, { name: 'orders', grant: scope && { scope, expiresMs: Infinity, holder: 'sub ann' } })
        return [name]
      } catch (error) {
        assert.ok(error instanceof HttpError && error.status === 403)
        return []
      }
    })
    assert.deepEqual(allowed, expected)
  })
}
