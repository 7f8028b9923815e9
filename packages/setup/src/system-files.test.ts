import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Cluster, type HostFile, PLAIN_HOST } from './host-file.ts'
import { saslUserIn, systemFiles, withBootstrap } from './system-files.ts'

function filesOf(cluster: Partial<Cluster>, more: Partial<HostFile> = {}) {
  const host = { ...PLAIN_HOST, name: 'a', nodeId: 4, rack: null }
  const files = systemFiles({
    cluster: {
      format: 2,
      brokerUser: 'broker',
      formerBrokerUsers: [],
      history: [],
      origin: null,
      id: 'ours',
      hosts: [host],
      etcdMembers: ['a', 'b'],
      postgres: null,
      hasCompanyCa: false,
      settings: ['x=1', 'y=2'],
      passwords: { admin: 'one', broker: 'two' },
      ...cluster,
    },
    host,
    listener: { ca: 'CA', identity: 'KEY' },
    etcd: null,
    ...more,
  })
  return Object.fromEntries(files.map(({ path, text, reader }) => [path, [reader, text] as const]))
}

const PROPERTIES = `# Change these settings with "ottla setup update", so that added and replaced hosts get them too.
node.id=4
advertised.listeners=SASL_SSL://a:9093
metadata.store=etcds://a:2379,b:2379/ottla?ca=/etc/ottla/ca.pem&cert=/etc/ottla/broker.pem&key=/etc/ottla/broker.pem
min.insync.replicas=2
listeners=SASL_SSL://:9093
inter.broker.listener.name=SASL_SSL
ssl.keystore.type=PEM
ssl.keystore.location=/etc/ottla/broker.pem
ssl.truststore.type=PEM
ssl.truststore.location=/etc/ottla/ca.pem
sasl.enabled.mechanisms=SCRAM-SHA-256
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=ScramLoginModule required username="broker" password="two";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
x=1
y=2
`

const ETCD = `ETCD_NAME=a
ETCD_ADVERTISE_CLIENT_URLS=https://a:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://a:2380
ETCD_DATA_DIR=/var/lib/etcd/ottla
ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379
ETCD_LISTEN_PEER_URLS=https://0.0.0.0:2380
ETCD_CERT_FILE=/etc/etcd/broker.pem
ETCD_KEY_FILE=/etc/etcd/broker.pem
ETCD_TRUSTED_CA_FILE=/etc/etcd/ca.pem
ETCD_CLIENT_CERT_AUTH=true
ETCD_PEER_CERT_FILE=/etc/etcd/broker.pem
ETCD_PEER_KEY_FILE=/etc/etcd/broker.pem
ETCD_PEER_TRUSTED_CA_FILE=/etc/etcd/ca.pem
ETCD_PEER_CLIENT_CERT_AUTH=true
ETCD_AUTO_COMPACTION_MODE=revision
ETCD_AUTO_COMPACTION_RETENTION=10000
ETCD_INITIAL_CLUSTER=a=https://a:2380,b=https://b:2380
ETCD_INITIAL_CLUSTER_STATE=new
`

test('a member of etcd gets these files, the marker first', () => {
  assert.deepEqual(Object.entries(filesOf({})), [
    ['/etc/ottla/setup.id', [null, 'ours a\n']],
    ['/etc/ottla/ca.pem', ['ottla', 'CA']],
    ['/etc/ottla/broker.pem', ['ottla', 'KEY']],
    [
      '/etc/ottla/users.scram',
      ['ottla', 'SCRAM-SHA-256=[name=admin,password=one]\nSCRAM-SHA-256=[name=broker,password=two]\n'],
    ],
    ['/etc/ottla/server.properties', ['ottla', PROPERTIES]],
    [
      '/etc/systemd/system/ottla.service.d/override.conf',
      [null, '[Service]\nEnvironment="OTTLA_OPTIONS=--http 0.0.0.0:9644 --add-scram /etc/ottla/users.scram"\n'],
    ],
    ['/etc/etcd/ca.pem', ['etcd', 'CA']],
    ['/etc/etcd/broker.pem', ['etcd', 'KEY']],
    ['/etc/default/etcd', [null, ETCD]],
  ])
})

test("with a company's CA, etcd and the broker's connection to it have other certificates", () => {
  const files = filesOf({ hasCompanyCa: true }, { etcd: { ca: 'ETCD CA', identity: 'ETCD KEY' } })
  const paths = /ca=(.*)&cert=(.*)&key=(.*)/.exec(files['/etc/ottla/server.properties']![1])!.slice(1)
  assert.deepEqual(
    [...paths, '/etc/etcd/ca.pem', '/etc/etcd/broker.pem', '/etc/ottla/broker.pem'].map((path) => files[path]!.join()),
    ['ottla,ETCD CA', 'ottla,ETCD KEY', 'ottla,ETCD KEY', 'etcd,ETCD CA', 'etcd,ETCD KEY', 'ottla,KEY'],
  )
})

test("a host with PostgreSQL gets the database's files, and none of etcd", () => {
  const postgres = {
    url: 'postgres://db',
    files: { 'password-file': '1', sslrootcert: '2', sslcert: '3', sslkey: '4' },
  }
  const files = filesOf({ postgres, etcdMembers: [] }, { host: { ...PLAIN_HOST, name: 'a', nodeId: 4, rack: 'x' } })
  assert.deepEqual(
    ['password', 'ca.pem', 'client.pem', 'client.key'].map((name) => files[`/etc/ottla/db-${name}`]!.join()),
    ['ottla,1', 'ottla,2', 'ottla,3', 'ottla,4'],
  )
  assert.match(files['/etc/ottla/server.properties']![1], /^broker\.rack=x$.*^metadata\.store=postgres:\/\/db$/ms)
  assert.doesNotMatch(Object.keys(files).join(), /etcd/)
})

test('a new bootstrap replaces only its own two variables', () => {
  const kept = ' A=1\n#ETCD_INITIAL_CLUSTER=a\nETCD_INITIAL_CLUSTER_TOKEN=t\n'
  assert.equal(
    withBootstrap(`${kept}  ETCD_INITIAL_CLUSTER=a\nETCD_INITIAL_CLUSTER_STATE=new\n`, {
      state: 'existing',
      members: ['a', 'b'],
    }),
    `${kept}ETCD_INITIAL_CLUSTER=a,b\nETCD_INITIAL_CLUSTER_STATE=existing\n`,
  )
})

test('a password with other characters than letters and digits is quoted', () => {
  assert.equal(
    filesOf({ passwords: { admin: 'a]', broker: ',b' } })['/etc/ottla/users.scram']![1],
    'SCRAM-SHA-256=[name=admin,password="a]"]\nSCRAM-SHA-256=[name=broker,password=",b"]\n',
  )
})

test('credentials need both a user and a password', () => {
  const both = { mechanism: 'SCRAM-SHA-256', username: 'a', password: 'b' }
  assert.deepEqual(saslUserIn('M required password="b" username="a";'), both)
  for (const value of [undefined, 'no entry', 'M required username="a";', 'M required password="b";'])
    assert.equal(saslUserIn(value), null)
})
