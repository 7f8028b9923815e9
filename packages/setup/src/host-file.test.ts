import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bootstrapOf, type HostFile, isHostName, PLAIN_HOST, parseCluster, parseHostFile } from './host-file.ts'

const HOST = {
  name: 'a',
  nodeId: 1,
  rack: null,
  names: ['b'],
  outside: { name: 'c', port: 1 },
  settings: ['c=3'],
  formerNames: ['d'],
}
const FILE: HostFile = {
  cluster: {
    format: 2,
    id: 'id',
    hosts: [HOST, { ...PLAIN_HOST, name: '10.0.0.5', nodeId: 2, rack: 'x' }],
    etcdMembers: ['a', '10.0.0.5'],
    postgres: { url: 'postgres://db', files: { sslkey: 'key', sslcert: 'certificate' } },
    hasCompanyCa: false,
    settings: ['a=1', 'b=2'],
    passwords: { admin: 'hunter2', broker: 'hunter3' },
    brokerUser: 'broker2',
    formerBrokerUsers: ['broker'],
    history: [{ id: 'a', earlierSettings: ['a=0'] }],
    origin: null,
  },
  host: HOST,
  listener: { ca: 'ca', identity: 'identity' },
  etcd: { ca: 'ca', identity: 'identity' },
}

/** Yields a copy for each value at any depth, in which that value is replaced. */
function* damaged(value: unknown, by: unknown): Generator<unknown> {
  yield by
  if (typeof value !== 'object' || value === null) return
  for (const [key, inner] of Object.entries(value))
    for (const other of damaged(inner, by)) yield Object.assign(structuredClone(value), { [key]: other })
}

test('a complete file is read, with or without PostgreSQL and a CA for etcd', () => {
  for (const file of [FILE, { ...FILE, etcd: null, cluster: { ...FILE.cluster, postgres: null } }]) {
    assert.deepEqual(parseHostFile(JSON.stringify(file), 'a.host'), file)
    assert.deepEqual(parseCluster(JSON.stringify(file.cluster), 'cluster.json'), file.cluster)
  }
  assert.equal(bootstrapOf(FILE.cluster), 'a:9093,10.0.0.5:9093')
})

test('a file with any wrong value is rejected, and none of it is quoted', () => {
  const { cluster } = FILE
  const unknownOption = { ...cluster, postgres: { url: '', files: { sslkey: '', constructor: '' } } }
  const others = [unknownOption, { ...cluster, etcdMembers: ['a', '../b'] }, { ...cluster, format: 3 }]
  const texts = [...damaged(FILE, 1.5), ...others.map((one) => ({ ...FILE, cluster: one }))].map((one) =>
    JSON.stringify(one),
  )
  const message = /^a\.host is not a complete host file[^{]*$/
  for (const text of [...texts, JSON.stringify(FILE).slice(0, -1), JSON.stringify(cluster), '', 'null'])
    assert.throws(() => parseHostFile(text, 'a.host'), { code: 'invalid', message }, text)
  assert.throws(() => parseCluster(JSON.stringify(FILE), 'cluster.json'), /cluster.json is damaged/)
})

test('a host has a DNS name or an IPv4 address', () => {
  const long = `${'a'.repeat(63)}.`.repeat(3)
  const good = ['a', '1a', 'a1', '1.a', 'a.1', 'a-b.c-d', long + 'a'.repeat(48), '255.249.199.99', '10.0.0.5']
  const bad = ['', 'A', '-a', 'a-', 'a.', 'a..b', 'a_b', '../a', 'a:1', '::1', 'a'.repeat(64), long + 'a'.repeat(49)]
  const addresses = ['256.0.0.1', '10.0.0.256', '10.0.0', '10.0.0.1.2', '10.0.0.05', '1', 1, ['a']]
  assert.deepEqual([...good, ...bad, ...addresses].filter(isHostName), good)
})

test('the description that a cluster comes from is read, and checked as well', () => {
  const withOrigin = (origin: object) => JSON.stringify({ ...FILE.cluster, origin })
  assert.deepEqual(parseCluster(withOrigin(FILE.cluster), 'cluster.json').origin, FILE.cluster)
  assert.throws(() => parseCluster(withOrigin({}), 'cluster.json'), /is damaged/)
})
