import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PLAIN_HOST } from './host-file.ts'
import { type ClusterOptions, hostsOf, newCluster } from './new-cluster.ts'
import { ROOT } from './testing/company.ts'
import { FakeSite } from './testing/fake-hosts.ts'

function clusterOf(options: ClusterOptions, names = 'a,b,c') {
  const { operator } = new FakeSite()
  operator.files
    .set('/my ca', ROOT.key + ROOT.chain)
    .set('/password', 'hunter2\n')
    .set('/blank', ' \n')
  return newCluster(operator, names, options)
}

const set = (name: string, value: string): ClusterOptions => ({ set: [[name, value]] })
const database = (query: string): ClusterOptions => ({ postgres: `postgres://me@db/app?${query}` })

for (const [names, options, told] of [
  ['a,b', {}, /at least 3 hosts/],
  ['a,b,A', {}, /a is listed twice/],
  ['a,b,c:9093', {}, /"c:9093" is not a host name/],
  ['a,b,localhost', {}, /cannot reach a host at localhost/],
  ['a,b,0.0.0.0', {}, /cannot reach/],
  ['a,b,c', { racks: 'x,y' }, /one name for each/],
  ['a,b,c', { racks: 'x, ,y' }, /one name for each/],
  ['a,b,c', set('node.id', '7'), /cannot change node.id/],
  ['a,b,c', set('node.id ', '7'), /cannot change node.id/],
  ['a,b,c', set('node.id:7 ', ''), /name of one setting/],
  ['a,b,c', set('node.id 7', ''), /name of one setting/],
  ['a,b,c', set('node\\.id', '7'), /name of one setting/],
  ['a,b,c', set('#num.partitions', '7'), /name of one setting/],
  ['a,b,c', set('log.dirs', '/a'), /cannot change log.dirs/],
  ['a,b,c', set('log.dir', '/a'), /cannot change log.dir/],
  ['a,b,c', set('cluster.id.file', '/a'), /cannot change cluster.id.file/],
  ['a,b,c', set('num.partitons', '7'), /num.partitons/],
  ['a,b,c', set('num.partitions', 'many'), /num.partitions.*settings of a\)/],
  ['a,b,c', set('num.io.threads', '8'), /would ignore num.io.threads/],
  ['a,b,c', set('ssl.key.password ', 'hunter2'), /can see a secret in --set/],
  ['a,b,c', { postgres: 'etcd://postgres:2379' }, /expected postgres/],
  ['a,b,c', database('sslmode=maybe'), /^Invalid --postgres: .*sslmode/],
  ['a,b,c', { postgres: 'postgres://me:hunter2@db/app' }, /password-file/],
  ['a,b,c', database('password-file=/blank'), /blank is empty or invalid/],
  ['a,b,c', database('sslmode=verify-full&sslrootcert=/password'), /password is empty or invalid/],
] as const) {
  test(`${names} with ${JSON.stringify(options)} is rejected`, () => {
    const isTold = ({ name, message }: Error) => name === 'SetupError' && told.test(message) && !/hunter2/.test(message)
    assert.throws(() => clusterOf(options, names), isTold)
  })
}

test('each cluster has its own id and passwords', () => {
  const values = [clusterOf({}), clusterOf({})].flatMap(({ id, passwords }) => [id, passwords.admin, passwords.broker])
  assert.equal(new Set(values).size, 6)
  assert.match(values.join(), /^([\da-f]{16},[\da-f]{48},[\da-f]{48},?){2}$/)
})

test('hosts are numbered up to 999, because further brokers of a host have the ids above', () => {
  assert.deepEqual(hostsOf('A, b', { racks: 'X, y', firstId: 998 }), [
    { ...PLAIN_HOST, name: 'a', nodeId: 998, rack: 'X' },
    { ...PLAIN_HOST, name: 'b', nodeId: 999, rack: 'y' },
  ])
  assert.throws(() => hostsOf('a,b', { racks: undefined, firstId: 999 }), /at most 999 hosts/)
})

test('etcd runs on three hosts, in as many racks as there are', () => {
  const membersOf = (options: ClusterOptions) => clusterOf(options, 'a,b,c,d,e').etcdMembers.join()
  assert.equal(membersOf({}), 'a,b,c')
  assert.equal(membersOf({ racks: 'x,x,y,y,z' }), 'a,c,e')
  assert.equal(membersOf({ racks: 'x,x,x,x,y' }), 'a,e,b')
})

test('settings are kept as lines of a properties file', () => {
  const pairs = [
    ['brokers.per.host', '2'],
    [' broker.rack ', 'zoné'],
  ] as const
  assert.deepEqual(clusterOf({ set: pairs }).settings, ['brokers.per.host=2', 'broker.rack=zon\\u00e9'])
})

test("PostgreSQL's files are read without a CA's key, and get their paths on a host", () => {
  const query = 'sslmode=verify-full&sslrootcert=/my%20ca&password-file=/password&schema=a'
  const { postgres, etcdMembers } = clusterOf(database(query))
  assert.deepEqual(etcdMembers, [])
  assert.deepEqual(postgres, {
    url: database(query.replace('/my%20ca', '/etc/ottla/db-ca.pem').replace('=/password', '=/etc/ottla/db-password'))
      .postgres,
    files: { sslrootcert: ROOT.chain, 'password-file': 'hunter2\n' },
  })
  const url = 'postgresql://me@db/app?sslmode=verify-full&sslrootcert=system'
  assert.deepEqual(clusterOf({ postgres: url }).postgres, { url, files: {} })
  assert.throws(() => clusterOf(database('password-file=/none')), {
    code: 'missing-file',
    message: /none does not/,
  })
})
