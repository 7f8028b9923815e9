/**
 * Compares the history of transactional producers with the committed records in the final logs. Each transaction,
 * including its offsets, is applied atomically and at most once. Readers with read_committed read exactly these
 * records. Pure.
 */
import type { Reading } from '../workloads/produce-and-read.ts'
import type { RecordedTransaction } from '../workloads/transaction-history.ts'
import { isAt, nameOf } from '../workloads/workload.ts'
import type { CommittedLog } from './committed-records.ts'

/** The maximum number of reported anomalies per kind. */
const REPORTED_MAX = 3

export function checkTransactions(
  logs: readonly CommittedLog[],
  transactions: readonly RecordedTransaction[],
  readings: readonly Reading[],
): string[] {
  const topicPartitions = new Map<string, string[]>()
  for (const log of logs) {
    for (const { value, offset } of log.records) {
      topicPartitions.set(value, [...(topicPartitions.get(value) ?? []), `${nameOf(log)} at ${offset}`])
    }
  }
  const wrong = transactions.flatMap((transaction) => wrongIn(transaction, topicPartitions))
  const read = logs.flatMap((log) => readings.filter(isAt(log)).flatMap((reading) => wrongRead(log, reading)))
  return [...logs.flatMap(hanging), ...wrong.slice(0, REPORTED_MAX), ...read]
}

/**
 * Returns the number of the last committed transaction of this transactional id that included offsets, or 0 if there is
 * none.
 */
export function lastCommitted(
  transactionalId: string,
  { logs, transactions }: { logs: readonly CommittedLog[]; transactions: readonly RecordedTransaction[] },
): number {
  const values = new Set(logs.flatMap(({ records }) => records.map(({ value }) => value)))
  const committed = transactions.filter(
    (one) =>
      one.transactionalId === transactionalId && one.hasOffsets && one.records.some((row) => values.has(row.value)),
  )
  return committed.at(-1)?.number ?? 0
}

function hanging({ open, ...topicPartition }: CommittedLog): string[] {
  return open.length === 0
    ? []
    : [`hanging: ${nameOf(topicPartition)} has a transaction without a marker at offset ${open[0]!.offset}`]
}

function wrongIn(
  { records, outcome, ...one }: RecordedTransaction,
  topicPartitions: ReadonlyMap<string, string[]>,
): string[] {
  const name = `transaction ${one.number} of ${one.transactionalId}`
  const doubled = records.map(({ value }) => topicPartitions.get(value) ?? []).find((found) => found.length > 1)
  if (doubled !== undefined) return [`duplicate: a record of ${name} is in ${doubled.join(' and ')}`]
  const seen = records.filter(({ value }) => topicPartitions.has(value))
  const first = seen[0] === undefined ? '' : topicPartitions.get(seen[0].value)![0]!
  if ((outcome === 'open' || outcome === 'aborted') && seen.length > 0) {
    return [`aborted read: ${name} is ${outcome}, but has committed records in ${first}`]
  }
  if (seen.length > 0 && seen.length < records.length) {
    return [`torn: ${seen.length} of ${records.length} records of ${name} are committed, first in ${first}`]
  }
  return outcome === 'committed' && seen.length === 0 && records.length > 0
    ? [`lost: ${name} was committed, but none of its records is visible`]
    : []
}

function wrongRead(
  { records, ...topicPartition }: CommittedLog,
  { consumer, error, records: read }: Reading,
): string[] {
  const name = `${consumer} of ${nameOf(topicPartition)}`
  if (error !== null) return [`ended: ${name}: ${error.message}`]
  const values = new Map(records.map(({ offset, value }) => [offset, value]))
  const extra = read.find(({ offset, value }) => values.get(offset) !== value)
  if (extra !== undefined) return [`aborted read: ${name} read "${extra.value.trimEnd()}" at ${extra.offset}`]
  const at = records.findIndex(({ offset }, i) => read[i]?.offset !== offset)
  if (at >= 0) return [`unread: ${name} read ${read[at]?.offset ?? 'nothing'} instead of offset ${records[at]!.offset}`]
  return read.length > records.length ? [`duplicate: ${name} read ${read[records.length]!.offset} again`] : []
}
