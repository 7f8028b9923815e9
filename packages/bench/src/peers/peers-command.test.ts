import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UsageError } from '../arguments.ts'
import { parsePeersArguments, renderPeers } from './peers-command.ts'

test('lists page-cache results before fsync results, and shows a dash for a missing measurement', () => {
  const lines = renderPeers([
    { system: 'ottla', durability: 'synced', metrics: { written: 1, read: 5 } },
    { system: 'ottla', durability: 'cached', metrics: { written: 2, read: 6 } },
    { system: 'ottla', durability: 'cached', metrics: { written: 4, read: 6 } },
    { system: 'rabbitmq', durability: 'cached', metrics: { written: 3 } },
  ]).split('\n')
  assert.deepEqual(lines, [
    '|  | ottla, cached | rabbitmq, cached | ottla, synced |',
    '| --- | --- | --- | --- |',
    '| written | 3 | 3 | 1 |',
    '| read | 6 | – | 5 |',
    '',
  ])
})

test('reports a usage error for an unknown system name or an invalid numeric option', () => {
  for (const argv of [['--only', 'pulsar'], ['--repeat', '0'], ['--other']]) {
    assert.throws(() => parsePeersArguments(argv), UsageError)
  }
  assert.deepEqual(
    parsePeersArguments(['--only', 'redis,nats']).systems.map(({ name }) => name),
    ['redis', 'nats'],
  )
})
