import assert from 'node:assert/strict'
import { test } from 'node:test'
import { run } from '../testing/cli-fixture.ts'

async function withFile(text: string, line: string, bootstrapVariable?: string) {
  const before = process.env['OTTLA_BOOTSTRAP']
  const set = (value: string | undefined): void => {
    if (value === undefined) delete process.env['OTTLA_BOOTSTRAP']
    else process.env['OTTLA_BOOTSTRAP'] = value
  }
  set(bootstrapVariable)
  try {
    return await run([...line.split(' '), '--command-config', '/home/a'], { '/home/a': Buffer.from(text) })
  } finally {
    set(before)
  }
}

test("a command connects to the file's bootstrap.servers unless -b is given", async () => {
  for (const [text, line, variable, address] of [
    ['bootstrap.servers=file:1', 'topic delete t', undefined, 'file:1'],
    ['\ufeffbootstrap.servers = file:1 \r\n', 'cluster', undefined, 'file:1'],
    ['metadata.broker.list=SASL_SSL://a:1,b', 'consume t', undefined, 'a:1,b'],
    ['bootstrap.servers=file:1', 'topic list -b given:1', 'other:1', 'given:1'],
    ['bootstrap.servers=file:1', '-b given:1 topic list', undefined, 'given:1'],
    ['bootstrap.servers=a:1,localhost:9092', 'topic list', '127.0.0.1', '127.0.0.1'],
    ['bootstrap.servers=file:1', 'topic list', '', 'file:1'],
    ['', 'topic list', 'other:1', 'other:1'],
    ['# none\r\n\r\n', 'topic list', 'other:1', 'other:1'],
    ['security.protocol=PLAINTEXT\nsasl.mechanism=PLAIN', 'topic list', 'other:1', 'other:1'],
    ['linger.ms=5\nmetadata.recovery.rebootstrap.trigger.ms=1', 'topic list', 'other:1', 'other:1'],
    ['bootstrap.servers=a:1,b:1\nmetadata.broker.list=B:1\nproducer.bootstrap.servers=a:1', 'cluster', '', 'a:1,b:1'],
    ['spring.kafka.bootstrap-servers=file:1', 'topic list -b given:1', undefined, 'given:1'],
    ['bootstrap.servers=\nmetadata.broker.list=\nbootstrap.servers=file:1', 'topic list', undefined, 'file:1'],
    ['broker.address.family=v4\nschema.registry.url=http://kafka:8081', 'topic list', 'other:1', 'other:1'],
    ['spring.cloud.bootstrap.enabled=false\nbootstrap.servers=file:1', 'topic list', undefined, 'file:1'],
    [`bootstrap.servers=file:1\nspring.kafka.bootstrap-servers=\${bootstrap.servers}`, 'cluster', 'file:1', 'file:1'],
    ['bootstrap.servers=file:1\nconsumer.bootstrap.servers=other:1', 'topic list', undefined, 'file:1'],
    ['client.id=a', 'topic list', undefined, '127.0.0.1:9092'],
  ] as const) {
    const { err } = await withFile(text, line, variable)
    assert.equal(err.split('\n')[0], `ottla: Cannot reach any broker (${address})`, `${text}, ${line}`)
  }
})

test('a file that may name a cluster in a way that is not understood is rejected, with its line', async () => {
  for (const [text, message] of [
    ['acks=1\nspring.kafka.bootstrap-servers=file:1', /Line 2 of .* spring.kafka.bootstrap-servers is not a client/],
    ['{\n  "bootstrap.servers": "file:1"\n}', /Line 2 of/],
    ['{"password":"secret","brokers":["file:1"]}', /has no Kafka client setting: line 1/],
    ['KAFKA_BOOTSTRAP_SERVERS=file:1', /Line 1 of/],
    ['client.id=a\nexport KAFKA_BROKERS=file:1', /Line 2 of .* KAFKA_BROKERS is not/],
    ['kafka:\n  acks: all\n  brokers:\n    - file:1', /Line 3 of/],
    ['client.id=a\nbootstrap.server=file:1', /Line 2 of/],
    ['client.id=a\r\nbootstrap.servers=\r\n', /bootstrap.servers in line 2 of \/home\/a is empty/],
    ['[a]\nbootstrap.servers=file:1\n[b]\nbootstrap.servers=other:1', /Lines 2 and 4 of .* different clusters/],
    ['metadata.broker.list=file:1\nbootstrap.servers=other:1', /Lines 1 and 2 of/],
    ['broker.url=file:1', /Line 1 of .* broker.url is not/],
    ['security.protocol=PLAINTEXT\nkafka.servers=SSL://file:1,b:1', /Line 2 of/],
    ['client.id=a\nexport KAFKA_URL="file:1"', /Line 2 of .* KAFKA_URL is not/],
    ['# shop\nqueue=file:1', /has no Kafka client setting: line 2/],
  ] as const) {
    for (const variable of [undefined, 'other:1']) {
      const { code, err } = await withFile(text, 'topic delete t', variable)
      assert.equal(code, 2, text)
      assert.match(err, message)
      assert.match(err, /choose the cluster with --bootstrap/)
      assert.doesNotMatch(err, /secret/)
    }
  }
})

test('an address that is empty after its reference is resolved is rejected', async () => {
  const provider = 'config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider'
  const text = `config.providers=file\n${provider}\nunset=\nbootstrap.servers=\${file:/home/a:unset}`
  assert.match((await withFile(text, 'topic delete t')).err, /bootstrap.servers in line 4 of \/home\/a is empty/)
})

test('a file and an environment that name different clusters are rejected', async () => {
  const { code, err } = await withFile('bootstrap.servers=file:1', 'topic delete t', 'other:1')
  assert.equal(code, 2)
  assert.match(err, /OTTLA_BOOTSTRAP is other:1, but bootstrap.servers in \/home\/a is file:1/)
})

test('a setting that an option replaces gets a warning, unless that option is given or the two agree', async () => {
  const text = 'group.id=shop\nisolation.level=read_uncommitted\nacks=all\ncompression.codec=lz4'
  const warned = async (line: string) =>
    Array.from((await withFile(text, line)).err.matchAll(/pass (--\w+)/g), ([, name]) => name)
  assert.deepEqual(await warned('consume t'), ['--group', '--isolation'])
  assert.deepEqual(await warned('consume t --group g'), ['--isolation'])
  assert.deepEqual(await warned('produce t'), ['--compression'])
  assert.deepEqual(await warned('topic list'), [])
})
