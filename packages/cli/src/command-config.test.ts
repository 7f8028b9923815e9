import assert from 'node:assert/strict'
import { test } from 'node:test'
import { run } from './testing/cli-fixture.ts'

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
    ['bootstrap.servers=', 'topic list', 'other:1', 'other:1'],
    ['client.id=a', 'topic list', undefined, '127.0.0.1:9092'],
  ] as const) {
    const { err } = await withFile(text, line, variable)
    assert.equal(err.split('\n')[0], `ottla: Cannot reach any broker (${address})`, `${text}, ${line}`)
  }
})

test('a file and an environment that name different clusters are rejected', async () => {
  const { code, err } = await withFile('bootstrap.servers=file:1', 'topic delete t', 'other:1')
  assert.equal(code, 2)
  assert.match(err, /OTTLA_BOOTSTRAP is other:1, but bootstrap.servers in \/home\/a is file:1/)
})

test('a setting that an option replaces gets a warning, unless that option is given or the two agree', async () => {
  const text = 'group.id=shop\nisolation.level=read_committed\nacks=all\ncompression.codec=lz4'
  const warned = async (line: string) =>
    Array.from((await withFile(text, line)).err.matchAll(/pass (--\w+)/g), ([, name]) => name)
  assert.deepEqual(await warned('consume t'), ['--group', '--isolation'])
  assert.deepEqual(await warned('consume t --group g'), ['--isolation'])
  assert.deepEqual(await warned('produce t'), ['--compression'])
  assert.deepEqual(await warned('topic list'), [])
})
