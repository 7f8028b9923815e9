import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isAclHost, looksLikePattern, nameMistake, principalMistake, quotaNameMistake } from './access-mistakes.ts'

const textOf = (mistake: object | null): string => Object.values(mistake ?? {}).join(' ')

test('a principal that can match no client is reported with the one that was meant', () => {
  const cases = {
    'User:CN=Ann Lee,O=a:b': '',
    'User:*': '',
    'Group:ops': '',
    ann: 'form User:ann',
    'User: ann': 'form User:ann',
    'User：ann': 'form User:ann',
    'roles :ops': 'form Group:ops',
    'User:': 'no-name',
    'Group:*': 'group-wildcard',
    'User:a, User:b': 'several',
  }
  for (const [principal, expected] of Object.entries(cases)) assert.equal(textOf(principalMistake(principal)), expected)
  assert.deepEqual(['User:*', 'User:a', 'User:a*'].map(looksLikePattern), [false, false, true])
})

test('a host is an address or a range', () => {
  for (const host of ['*', '10.0.0.255', '10.0.0.0/8', '::1', 'fd00::/64']) assert.ok(isAclHost(host), host)
  for (const host of ['', '10.0.0.256', '10.0.0', 'kafka', 'x::1']) assert.ok(!isAclHost(host), host)
})

test('a name is checked by the rules of its type', () => {
  for (const [type, name, expected] of [
    ['topic', '*', ''],
    ['topic', '', ''],
    ['topic', 'a.b', ''],
    ['topic', 'app-**', 'asterisk app-'],
    ['topic', '.*', 'asterisk '],
    ['topic', '**', 'asterisk '],
    ['topic', 'a,b', 'several'],
    ['topic', 'a b*', 'characters'],
    ['group', 'a b*', 'asterisk a b'],
    ['group', 'a,b', ''],
  ] as const)
    assert.equal(textOf(nameMistake(name, { type, isPrefix: false })), expected, name)
  assert.equal(textOf(nameMistake('*', { type: 'group', isPrefix: true })), 'prefix-wildcard')
  const ofUsers = ['*', '<default>', 'User:a', 'a'].map((name) => quotaNameMistake(name, 'user'))
  assert.deepEqual(
    [...ofUsers, quotaNameMistake('User:a', 'client-id')],
    ['default', 'default', 'principal', null, null],
  )
})
