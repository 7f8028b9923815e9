import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withHost } from './cluster-changes.ts'
import type { Cluster, Host } from './host-file.ts'
import { newCluster } from './new-cluster.ts'
import { differencesOf } from './revision-differences.ts'
import { FakeSite } from './testing/fake-hosts.ts'

const BEFORE = { ...newCluster(new FakeSite().operator, 'a,b,c', {}), settings: ['x=1', 'y=1'] }
const rowsOf = (after: Cluster, before: Cluster = BEFORE) => differencesOf(before, after).map((row) => row.join(' | '))
const ofAll = (fields: Partial<Cluster>) => ({ ...BEFORE, ...fields })
const ofB = (fields: Partial<Host>) => withHost(BEFORE, 'b', fields)

// biome-ignore format: a table
const CASES: [change: string, after: Cluster, rows: string[]][] = [
  ['nothing', BEFORE, []],
  ['settings', ofAll({ settings: ['y=2', 'z=3'] }), ['all | x | 1 | -', 'all | y | 1 | 2', 'all | z | - | 3']],
  ['a secret setting', ofB({ settings: ['ssl.key.password=hunter2'] }), ['b | ssl.key.password | - | (secret)']],
  ["the brokers' user", ofAll({ brokerUser: 'peer' }), ["all | brokers' user | broker | peer"]],
  ['the passwords', ofAll({ passwords: { admin: '1', broker: '2' } }), ["all | brokers' password | (secret) | (secret)", "all | admin's password | (secret) | (secret)"]],
  ['the list of hosts', ofAll({ hosts: BEFORE.hosts.slice(1) }), ['a | host | a | -']],
  ['the name of a host', ofB({ name: 'd' }), ['d | host | b | d']],
  ['further names', ofB({ names: ['d', 'e'] }), ['b | further names | - | d,e']],
  ['an outside address', ofB({ outside: { name: 'd', port: 19 } }), ['b | outside address | - | d:19']],
]

for (const [change, after, rows] of CASES)
  test(`a revision that changes ${change} is described`, () => assert.deepEqual(rowsOf(after), rows))

test("a database's URL is shown, and its files are not", () => {
  const database = (url: string, sslkey: string) => ofAll({ postgres: { url, files: { sslkey, sslcert: 'same' } } })
  assert.deepEqual(rowsOf(database('postgres://b', 'new'), database('postgres://a', 'old')), [
    'all | database | postgres://a | postgres://b',
    "all | database's sslkey | (secret) | (secret)",
  ])
})
