import assert from 'node:assert/strict'
import { test } from 'node:test'
import { run } from '../testing/cli-fixture.ts'

test('a value that fits the meaning of an option in kcat or rpk gets a warning', async () => {
  for (const [line, warning] of [
    ['produce t -k user1', /-k splits each line at "user1".*use --key/],
    ['produce t -k42', /use --key/],
    ['produce t -f %k,%v', /-f names the input file/],
    ['consume t -f %k:%s', /"%k:%s" is not a topic.*use -F/],
    ['consume t -f json', /-f means --follow.*--json/],
    ['consume t -F kcat.conf', /no placeholder.*--command-config/],
    ['consume t -F %v{hex}', /modifiers/],
    ['consume t -s value=avro', /use --decode/],
    ['consume t -s >i', /use --decode/],
    ['consume t -n 0', /reads no record/],
  ] as const)
    assert.match((await run(line.split(' '))).err, warning, line)
})

test('the ordinary use of these options gets no warning', async () => {
  for (const line of [
    'produce t -k :',
    'produce t -k \\t',
    'produce t -k \\x1f',
    'produce t -K SEP',
    'produce t --key-separator SEP --key user1',
    'consume json -f',
    'consume t -s workers',
    'consume t --share s',
    'consume t -F {"key":"%k"}',
  ])
    assert.match((await run(line.split(' '))).err, /^ottla: Cannot reach/, line)
})

test('the error for an option of another tool names its counterpart', async () => {
  for (const [line, advice] of [
    ['consume t --bootstrap-server=h:1', /unknown option.*\nUse --bootstrap\n/],
    ['consume t -e', /--until end/],
    ['consume t -c5', /Use --count/],
    ['produce --topic t', /as an argument/],
    ['topic alter t --partitions 3', /add-partitions/],
    ['consume t --folow', /Did you mean --follow/],
  ] as const) {
    const { code, err } = await run(line.split(' '))
    assert.equal(code, 2, line)
    assert.match(err, advice, line)
  }
})
