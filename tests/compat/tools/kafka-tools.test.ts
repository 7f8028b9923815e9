import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { REPOSITORY } from '../../support/processes.ts'
import { ACTIONS } from './actions.ts'
import { complaints } from './kafka-log.ts'
import { KAFKA_TOOLS, toolArgs } from './kafka-tools.ts'
import { TABLE_HEAD, tableOf } from './table.ts'

test('passes the bootstrap address at the argument position that each Kafka CLI tool expects', () => {
  assert.deepEqual(toolArgs('kafka-topics', ['--list'], ['--bootstrap-server', 'h:1']), [
    '--bootstrap-server',
    'h:1',
    '--list',
  ])
  assert.deepEqual(toolArgs('kafka-cluster', ['cluster-id'], ['--bootstrap-server', 'h:1']), [
    'cluster-id',
    '--bootstrap-server',
    'h:1',
  ])
  assert.deepEqual(toolArgs('kafka-dump-log', ['--files', 'x'], ['--bootstrap-server', 'h:1']), ['--files', 'x'])
})

test('extracts only the warnings and errors about a topic’s files from Kafka’s log', () => {
  const log = [
    '[main] INFO kafka.log.LogManager - Loading shared-log-0',
    '[main] WARN kafka.server.KafkaConfig - something about the network',
    '[pool-1] WARN kafka.log.LogLoader - Found file shared-log-0/x, not matching',
    '[pool-1] ERROR org.apache.kafka.storage.internals.log.ProducerStateManager - Failed to load producer snapshot',
    '\tat WARN of a stack trace with shared-log-0',
  ]
  assert.deepEqual(complaints(log.join('\n'), 'shared-log'), log.slice(2, 4))
})

test('the table of differences lists each action that differs, and UPDATE_MANUAL=1 rewrites it', () => {
  const path = `${REPOSITORY}packages/broker/differences.md`
  const page = readFileSync(path, 'utf8')
  const expected = `${page.slice(0, page.indexOf(TABLE_HEAD))}${tableOf(ACTIONS)}\n`
  if (process.env['UPDATE_MANUAL'] === '1') writeFileSync(path, expected)
  else assert.equal(page, expected)
})

test('every tool has an action', () => {
  const listed = new Set(ACTIONS.map(({ script }) => script))
  assert.deepEqual(
    Object.keys(KAFKA_TOOLS).filter((tool) => !listed.has(tool)),
    [],
  )
})
