import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from './host-file.ts'
import { type Credentials, obstaclesOf, without } from './rotation-rules.ts'
import { alone, COMPANY, ISSUING, OTHER_COMPANY, ROOT } from './testing/company.ts'

const change = { before: ROOT.chain, after: OTHER_COMPANY.files['/other/ca.pem']! }
const [OLD, NEW] = [COMPANY.files['/company/kafka1.pem']!, OTHER_COMPANY.files['/other/kafka1.pem']!]
const BOTH = change.before + change.after
const DONE = { user: 'u', chain: NEW, trusted: change.after, storeChain: NEW, storeTrusted: change.after }
const CLUSTER = { hosts: [{ name: 'a', nodeId: 1 }] } as unknown as Cluster

function found(step: 1 | 2 | 3, brokers: Record<number, Partial<Credentials> | null>): string {
  const states = Object.entries(brokers).map(([id, own]) => ({
    nodeId: Number(id),
    host: 'other',
    credentials: own && { ...DONE, ...own },
  }))
  const obstacles = obstaclesOf(CLUSTER, states, { step, listener: change, etcd: change, users: ['u'] })
  return obstacles.map(({ host, problem }) => `${host} ${problem?.split('. ')[0] ?? 'is silent'}`).join('; ')
}

// biome-ignore format: a table
const CASES: [step: 1 | 2 | 3, brokers: Parameters<typeof found>[1], obstacles: string][] = [
  [1, { 1: { chain: OLD, storeChain: OLD, trusted: BOTH, storeTrusted: BOTH } }, ''],
  [1, { 1: { trusted: change.before } }, 'a does not trust the new CA'],
  [1, { 1: { storeTrusted: change.before } }, 'a does not trust the new CA'],
  [1, { 1: { user: '' } }, 'a runs a release before 2.0'],
  [2, { 1: { trusted: BOTH, storeTrusted: BOTH } }, ''],
  [2, { 1: { storeChain: OLD } }, 'a has no certificate of the new CA'],
  [3, { 1: { chain: OLD } }, 'a has no certificate of the new CA'],
  [3, { 1: { storeTrusted: BOTH } }, 'a still trusts the old CA'],
  [3, { 1: {}, 1001: { user: 'old' } }, 'a still logs in as old'],
  [3, { 1: {}, 1001: null }, 'a is silent'],
  [3, { 1: null, 1001: { user: 'old' } }, 'a still logs in as old'],
  [3, { 2: null }, 'a is silent; other is silent'],
]

for (const [index, [step, brokers, obstacles]] of CASES.entries()) {
  test(`case ${index}, after step ${step}: ${obstacles || 'no obstacle'}`, () =>
    assert.equal(found(step, brokers), obstacles))
}

test('the certificates that another file lacks are again a file of certificates', () => {
  assert.equal(without(BOTH + alone(ISSUING), change.after), change.before + alone(ISSUING))
})
