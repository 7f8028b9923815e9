import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BatchBuilder, buildEndTransactionBatch } from '@ottla/protocol/records'
import type { Reading } from '../workloads/produce-and-read.ts'
import type { RecordedTransaction } from '../workloads/transaction-history.ts'
import { type CommittedLog, committedIn } from './committed-records.ts'
import { checkTransactions, lastCommitted } from './transactions.ts'

const [LEFT, RIGHT] = [0, 1].map((partition) => ({ topic: 't', partition })) as [TopicPartition, TopicPartition]
type TopicPartition = { topic: string; partition: number }

function logOf(topicPartition: TopicPartition, values: readonly string[], open: readonly string[] = []): CommittedLog {
  const seen = (value: string, offset: number) => ({ offset, value })
  return { ...topicPartition, records: values.map(seen), open: open.map(seen) }
}

function recorded(number: number, outcome: RecordedTransaction['outcome'], hasOffsets = true): RecordedTransaction {
  const records = [
    { ...LEFT, value: `${number} left` },
    { ...RIGHT, value: `${number} right` },
  ]
  return { transactionalId: 'id', number, records, hasOffsets, outcome }
}

function reading(log: CommittedLog): Reading {
  const { topic, partition } = log
  return { topic, partition, consumer: 'reader', records: [...log.records], error: null, position: () => 0 }
}

test('accepts a fully committed transaction, and allows a transaction to be absent if its commit was not acknowledged', () => {
  const logs = [logOf(LEFT, ['1 left', '3 left']), logOf(RIGHT, ['1 right', '3 right'])]
  const transactions = [
    recorded(1, 'committed'),
    recorded(2, 'aborted'),
    recorded(3, 'unknown'),
    recorded(4, 'unknown'),
    recorded(5, 'open'),
  ]
  assert.deepEqual(checkTransactions(logs, transactions, logs.map(reading)), [])
  assert.equal(lastCommitted('id', { logs, transactions }), 3)
  assert.equal(lastCommitted('other', { logs, transactions }), 0)
})

test('reports transactions that are partial, lost, duplicated, committed despite an abort, or hanging', () => {
  const kinds = (logs: CommittedLog[], transaction: RecordedTransaction): string[] =>
    checkTransactions(logs, [transaction], []).map((text) => text.split(':')[0]!)
  const whole = [logOf(LEFT, ['1 left']), logOf(RIGHT, ['1 right'])]
  assert.deepEqual(kinds([logOf(LEFT, ['1 left']), logOf(RIGHT, [])], recorded(1, 'unknown')), ['torn'])
  assert.deepEqual(kinds([logOf(LEFT, []), logOf(RIGHT, [])], recorded(1, 'committed')), ['lost'])
  assert.deepEqual(kinds([logOf(LEFT, ['1 left', '1 left']), whole[1]!], recorded(1, 'committed')), ['duplicate'])
  assert.deepEqual(kinds(whole, recorded(1, 'aborted')), ['aborted read'])
  assert.deepEqual(kinds(whole, recorded(1, 'open')), ['aborted read'])
  assert.deepEqual(kinds([logOf(LEFT, [], ['1 left']), logOf(RIGHT, [])], recorded(1, 'open')), ['hanging'])
})

test('reports a read_committed consumer whose records differ from the committed records', () => {
  const log = logOf(LEFT, ['a', 'b'])
  const kinds = (read: Reading): string[] => checkTransactions([log], [], [read]).map((text) => text.split(':')[0]!)
  assert.deepEqual(kinds(reading(log)), [])
  assert.deepEqual(kinds(reading(logOf(LEFT, ['a', 'b', 'c']))), ['aborted read'])
  assert.deepEqual(kinds(reading(logOf(LEFT, ['a']))), ['unread'])
  assert.deepEqual(kinds({ ...reading(log), records: [...log.records, log.records[1]!] }), ['duplicate'])
  assert.deepEqual(kinds({ ...reading(log), error: new Error('no') }), ['ended'])
})

test('derives the committed records, in offset order, from the markers in the log', () => {
  let baseOffset = 0
  const data = (producerId: number, value: string): Buffer => {
    const builder = new BatchBuilder()
    builder.append({ timestampMs: 1, key: null, value })
    return Buffer.from(builder.build({ baseOffset: baseOffset++, producerId, baseSequence: 0, transactional: true }))
  }
  const end = (producerId: number, commit: boolean): Buffer => {
    const marker = { commit, producerId, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 1 }
    const batch = Buffer.from(buildEndTransactionBatch(marker))
    batch.writeBigInt64BE(BigInt(baseOffset++), 0)
    return batch
  }
  const batches = [data(1, 'a'), data(2, 'b'), data(3, 'c'), end(2, true), data(2, 'd'), end(1, true), end(3, false)]
  const { records, open } = committedIn(Buffer.concat(batches), LEFT)
  assert.deepEqual(records, [
    { offset: 0, value: 'a' },
    { offset: 1, value: 'b' },
  ])
  assert.deepEqual(open, [{ offset: 4, value: 'd' }])
})
