import assert from 'node:assert/strict'
import { test } from 'node:test'
import { complaints } from './kafka-log.ts'
import { toolArgs } from './kafka-tools.ts'

test('passes the bootstrap address at the argument position that each Kafka CLI tool expects', () => {
  assert.deepEqual(toolArgs('kafka-topics', ['--list'], 'h:1'), ['--bootstrap-server', 'h:1', '--list'])
  assert.deepEqual(toolArgs('kafka-cluster', ['cluster-id'], 'h:1'), ['cluster-id', '--bootstrap-server', 'h:1'])
  assert.deepEqual(toolArgs('kafka-dump-log', ['--files', 'x'], 'h:1'), ['--files', 'x'])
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
