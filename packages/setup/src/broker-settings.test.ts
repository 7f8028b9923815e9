import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkSettingsOf, comparable, isFixed } from './broker-settings.ts'
import { newCluster } from './new-cluster.ts'
import { FakeSite } from './testing/fake-hosts.ts'

const CLUSTER = newCluster(new FakeSite().operator, 'a,b,c', {})
const HOST = { ...CLUSTER.hosts[0]!, outside: { name: 'd', port: 9094 } }

// biome-ignore format: a table
const SPELLINGS: [name: string, one: string | undefined, other: string, isSame: boolean][] = [
  ['audit.enable', undefined, ' FALSE ', true],
  ['audit.enable', undefined, 'true', false],
  ['sasl.enabled.mechanisms', 'PLAIN,SCRAM-SHA-256', 'SCRAM-SHA-256, PLAIN,PLAIN', true],
  ['audit.access.topics', 'a,b', 'ab', false],
  ['audit.access.topics', 'a,b', 'a;b', false],
  ['super.users', 'User:a;User:b', 'User:b;; User:a;', true],
  ['super.users', 'User:a', 'User:b', false],
  ['of.a.plugin', undefined, ' ', true],
  ['of.a.plugin', 'a,b', 'b,a', false],
]

for (const [name, one, other, isSame] of SPELLINGS) {
  test(`${name}=${other} ${isSame ? 'is the same as' : 'differs from'} ${one ?? 'no value'}`, () =>
    assert.equal(comparable(name, one) === comparable(name, other), isSame))
}

test("the installation's lists and min.insync.replicas can be changed, and its other settings cannot", () => {
  const lists = ['listeners', 'advertised.listeners', 'listener.security.protocol.map', 'sasl.enabled.mechanisms']
  const names = [...lists, 'super.users', 'min.insync.replicas', 'num.partitions', 'metadata.store']
  assert.deepEqual(
    names.filter((name) => isFixed(name, { cluster: CLUSTER, host: HOST })),
    ['metadata.store'],
  )
})

test('a list may grow, but must keep each item of the installation', () => {
  const check = (line: string) => checkSettingsOf({ cluster: { ...CLUSTER, settings: [line] }, host: HOST }, [])
  check('super.users=User:bob;User:admin')
  assert.throws(() => check('super.users='), /On a, super.users must keep User:admin$/)
  assert.throws(() => check('listeners=SASL_SSL://:9093,OUTSIDE://:9095'), /must keep OUTSIDE:..:9094$/)
})
