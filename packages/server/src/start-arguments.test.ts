import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configFor } from '@ottla/broker/options'
import { isConfigured, parse, startOptions } from './start-arguments.ts'

test('ottla start accepts --set and --config, and later values override earlier ones', () => {
  const argv = ['--set', 'a=1', '--config', 'a=2', '--config=b=1', '--set', 'b=2']
  assert.deepEqual(startOptions(parse(argv)).settings, { a: '2', b: '2' })
  assert.throws(() => startOptions(parse(['--config', 'a'])), /Invalid --config "a"/)
})

test('only a start that names no directory, address or setting counts as a first try', () => {
  const lines = [
    [],
    ['--topic', 'a'],
    ['--data', '/mnt/data'],
    ['--listen', '0.0.0.0:9092'],
    ['--set', 'log.dirs=/mnt'],
  ]
  assert.deepEqual(
    lines.map((argv) => isConfigured(startOptions(parse(argv)))),
    [false, false, true, true, true],
  )
})

test('--topic takes a name, a partition count and a replication factor, repeated or in a list', () => {
  const topicsOf = (...texts: string[]) =>
    startOptions(parse(texts.flatMap((text) => ['--topic', text]))).initialTopics!.topics
  assert.deepEqual(topicsOf('a', 'b:3, c:2:1', 'b:3'), [
    { name: 'a' },
    { name: 'b', partitions: 3 },
    { name: 'c', partitions: 2, replicationFactor: 1 },
  ])
  for (const text of ['a:0', 'a:', 'a:x', 'a:-1', 'a:1:1:compact', 'a:1.5'])
    assert.throws(() => topicsOf(text), /Invalid --topic .* expected NAME\[:PARTITIONS/)
  for (const text of ['', ':3', 'a b', 'a=3', '..']) assert.throws(() => topicsOf(text), /Invalid --topic/)
  assert.throws(() => topicsOf('a:1', 'a:2'), /listed twice/)
})

test("the user's settings override the defaults of --memory, which cannot be combined with --data", () => {
  const name = 'group.initial.rebalance.delay.ms'
  const options = startOptions(parse(['--memory']))
  assert.equal(configFor(options).config.text(name), '0')
  assert.equal(configFor({ ...options, files: [{ name: 'f', text: `${name}=7` }] }).config.text(name), '7')
  assert.throws(() => startOptions(parse(['--memory', '--data', 'd'])), /--memory together with --data/)
})
