/** Tests `ottla apply` against an in-process broker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '@ottla/broker'
import { type Expected, ottlaAt } from '../../../../tests/support/ottla-command.ts'

const AUTHORIZER = { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' }
const SHOP = `
topics:
  - { name: orders, partitions: 2, settings: { retention.ms: 9223372036854775807, cleanup.policy: [compact, delete] } }
  - name: 007
users:
  - { name: shop, passwordFile: shop.txt }
acls:
  - { principal: User:shop, allow: [read, write], topic: ord, prefix: true }
  - { principal: User:shop, deny: write, topic: ordinals, host: 10.0.0.0/8 }
`

async function cluster(settings: Record<string, string> = { ...AUTHORIZER, 'super.users': 'User:ANONYMOUS' }) {
  const broker = await Broker.start({ storage: 'memory', port: 0, settings })
  const ottla = ottlaAt(broker.bootstrap)
  const apply = (file: string | Buffer, args: readonly string[] = [], expected: Expected = {}) =>
    ottla(['apply', '/c.yaml', ...args], { files: { '/c.yaml': file, '/shop.txt': 'secret\r\n' }, ...expected })
  const state = async () =>
    (await ottla(['topic', 'list'])) + (await ottla(['user', 'list'])) + (await ottla(['acl', 'list']))
  return { ottla, apply, state, [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose]() }
}

/** The rows of a plan, with single spaces. */
function rows(output: string): string[] {
  const lines = output.split('\n').filter((line) => /^(create|alter|delete) /.test(line))
  return lines.map((line) => line.replaceAll(/ +/g, ' '))
}

test('shows the plan, changes nothing without --execute, and afterwards has only passwords to set', async () => {
  await using shop = await cluster()
  const empty = await shop.state()
  const plan = await shop.apply(SHOP)
  assert.deepEqual(rows(plan), [
    'create acl User:shop deny write on topic ordinals from 10.0.0.0/8',
    'create acl User:shop allow read on topic ord…',
    'create acl User:shop allow write on topic ord…',
    'create topic orders 2 partitions, replication factor 1, retention.ms=9223372036854775807, cleanup.policy=compact,delete',
    'create topic 007 1 partition, replication factor 1',
    'create user shop SCRAM-SHA-256',
  ])
  assert.match(plan, /Nothing was changed: add --execute to make 6 changes/)
  assert.equal(await shop.state(), empty)
  assert.match(await shop.apply(SHOP, ['--execute']), /Made 6 changes/)
  const again = await shop.apply(SHOP, ['--prune', 'topics,settings,users,acls'])
  assert.deepEqual(rows(again), ['alter user shop SCRAM-SHA-256; the password is set, whether or not it differs'])
  assert.equal(await shop.apply(SHOP.replace(', passwordFile: shop.txt', '')), 'Nothing to change.\n')
})

test('alters settings and adds partitions, and deletes only the kinds that --prune names', async () => {
  await using shop = await cluster()
  await shop.apply(SHOP, ['--execute'])
  await shop.ottla(['topic', 'create', '_service'])
  const less = 'topics: [{ name: orders, partitions: 3, settings: { retention.ms: 5000 } }]\nusers: []\nacls: []'
  const execute = async (...args: string[]) => rows(await shop.apply(less, ['--execute', ...args]))
  assert.match(
    await shop.apply(less),
    /Warning: retention\.ms of topic "orders" .* to 5000, which shortens the retention/,
  )
  assert.deepEqual(await execute(), [
    'alter topic orders retention.ms: 9223372036854775807 -> 5000',
    'alter topic orders partitions: 2 -> 3; keys will map to other partitions',
  ])
  assert.deepEqual(await execute(), [])
  assert.deepEqual(await execute('--prune', 'settings'), [
    'alter topic orders cleanup.policy: compact,delete -> (default)',
  ])
  assert.deepEqual(await execute('--prune', 'users', '--prune', 'topics'), [
    'delete topic 007 with all its records',
    'delete user shop SCRAM-SHA-256',
  ])
  const acls = await execute('--prune', 'acls')
  assert.deepEqual(
    acls.map((row) => row.split(' ')[3]),
    ['allow', 'allow', 'deny'],
  )
  assert.deepEqual(await execute('--prune', 'topics,settings,users,acls'), [])
  assert.match(await shop.ottla(['topic', 'describe', '_service']), /_service/)
})

test('changes nothing if any entry cannot be applied', async () => {
  await using shop = await cluster()
  await shop.ottla(['topic', 'create', 'orders', 'old', '--partitions', '2'])
  const before = await shop.state()
  const cases: [rest: string, code: number, message: RegExp][] = [
    ['{ name: orders, partitions: 1 }]', 1, /has 2 partitions, which cannot be reduced to 1/],
    ['{ name: orders, replicationFactor: 3 }]', 1, /ottla topic alter orders --replication-factor 3 --execute/],
    ['{ name: orders, settings: { retention.ms: soon } }]', 1, /retention\.ms/],
    ['{ name: other, settings: { retension.ms: 1 } }]', 1, /retension\.ms/],
    ['{ name: "a b" }]', 1, /"a b"/],
    [']\nusers: [{ name: ann }]', 4, /"ann".*passwordEnv/],
    [']\nusers: [{ name: ann, passwordEnv: UNSET }]', 2, /the variable UNSET is empty/],
    [']\nusers: [{ name: ann, passwordFile: absent }]', 4, /absent/],
  ]
  for (const [rest, code, message] of cases) {
    assert.match(
      await shop.apply(`topics: [{ name: new }, ${rest}`, ['--execute', '--prune', 'topics'], { code }),
      message,
    )
  }
  assert.equal(await shop.state(), before)
})

test('prunes no topic if one of them is protected', async () => {
  await using shop = await cluster()
  await shop.apply('topics: [{ name: a }, { name: b, settings: { deletion.protection: true } }]', ['--execute'])
  const before = await shop.state()
  const output = await shop.apply('topics: []', ['--prune', 'topics', '--execute'], { code: 1 })
  assert.match(output, /Cannot prune topic "b": it has deletion\.protection=true/)
  assert.equal(await shop.state(), before)
})

test('rejects a malformed file before it connects, and names the place', async () => {
  const cases: [file: string, message: RegExp][] = [
    ['', /expected a mapping with the fields topics, users, acls/],
    ['topics: [', /Cannot read \/c\.yaml: .* at line 1/],
    ['topics: []\ntopics: []', /unique at line 2/],
    ['topics: []\n---\nusers: []', /multiple documents/],
    ['topic: []', /unknown field "topic"/],
    ['topics:', /"topics" must be a list/],
    ['topics: [{ name: a }, { name: b, partitons: 1 }]', /entry 2 of topics: unknown field "partitons"/],
    ['topics: [{ name: a, partitions: 0 }]', /entry 1 of topics: "0" is not a whole number/],
    ['topics: [{ partitions: 1 }]', /"name" is missing/],
    ['topics: [{ name: a }, { name: a }]', /lists the topic "a" twice/],
    ['topics: [{ name: a.b }, { name: a_b }]', /"a\.b" and "a_b" collide/],
    ['{ "topics": [{ "name": null }] }', /"name" needs one value/],
    ['acls: [{ principal: User:a, allow: read, topic: a, group: null }]', /"group" needs a value/],
    ['topics: [{ name: a, settings: { retention.ms: } }]', /"retention\.ms" needs a value/],
    ['users: [{ name: a, password:secret }]', /unknown field "password:…"/],
    ['users: [{ name: a, password: secret }]', /unknown field "password": .*passwordEnv/],
    ['acls: [{ principal: ann, allow: read, topic: a }]', /entry 1 of acls: .*use User:ann/],
    ['acls: [{ principal: User:a, allow: read, topic: "a*" }]', /cannot contain an asterisk/],
    ['acls: [{ principal: User:a, allow: read, topic: a, prefix: yes }]', /"prefix" must be true or false/],
    ['acls: [{ principal: User:a, allow: read, topic: a, host: "" }]', /"host" needs one value/],
    ['users: []', /Cannot prune topics: the file has no "topics" section/],
  ]
  for (const [file, message] of cases) {
    const expected = { code: 2, files: { '/c.yaml': file } }
    assert.match(await ottlaAt(null)(['apply', '/c.yaml', '--execute', '--prune', 'topics'], expected), message)
  }
})

test('JSON, CRLF, a byte order mark and UTF-16 give the same plan', async () => {
  await using shop = await cluster()
  const windows = `\ufeff${SHOP.replaceAll('\n', '\r\n\r\n')}`
  for (const file of [windows, Buffer.from(windows, 'utf16le')])
    assert.equal(await shop.apply(file), await shop.apply(SHOP))
  const plan = await shop.apply(JSON.stringify({ topics: [{ name: 'a', partitions: 2 }] }, null, '\t'), ['--json'])
  assert.deepEqual(JSON.parse(plan.slice(0, plan.lastIndexOf(']') + 1)), [
    { action: 'create', kind: 'topic', name: 'a', detail: '2 partitions, replication factor 1' },
  ])
})

test('a file with only topics needs no authorizer', async () => {
  await using plain = await cluster({})
  assert.match(await plain.apply('topics: [{ name: a }]', ['--execute']), /Made 1 change/)
  assert.match(await plain.apply(SHOP, ['--execute'], { code: 1 }), /authorizer\.class\.name/)
})
