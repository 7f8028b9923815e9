/**
 * Compares the client history with the final log. No acknowledged record is lost, moved, duplicated or reordered
 * relative to other records of the same producer.
 * Consumers read exactly the records of the log, without gaps. Pure.
 */
import type { Reading, Sent } from '../workloads/produce-and-read.ts'
import type { FinalLog } from '../workloads/workload.ts'

/** The maximum number of reported anomalies per kind. */
const REPORTED_MAX = 3

export function checkProduced(log: FinalLog, sent: readonly Sent[]): string[] {
  const byValue = new Map<string, number[]>()
  for (const { offset, value } of log.records) byValue.set(value, [...(byValue.get(value) ?? []), offset])
  const here = sent.filter(({ topic, partition }) => topic === log.topic && partition === log.partition)
  const partitionName = `${log.topic}-${log.partition}`
  const anomalies = here
    .filter(({ acks }) => acks === 'all')
    .flatMap((one) => {
      const name = `"${one.value.slice(0, 20).trimEnd()}" of ${partitionName}`
      const offsets = byValue.get(one.value) ?? []
      if (offsets.length > 1) return [`duplicate: ${name} is stored at offsets ${offsets.join(' and ')}`]
      if (one.offset === null) return []
      if (offsets.length === 0) return [`lost: ${name} was acknowledged at offset ${one.offset} but is not in the log`]
      return offsets[0] === one.offset
        ? []
        : [`moved: ${name} was acknowledged at offset ${one.offset} but is stored at ${offsets[0]}`]
    })
  return [...anomalies.slice(0, REPORTED_MAX), ...unknown(log, here), ...reordered(log, here)]
}

/**
 * A single broker writes a record with acks=1 before acknowledging it. So only a power failure after the
 * acknowledgement, at or before `lostPowerMs`, can lose the record. A process crash cannot.
 */
export function checkWritten(log: FinalLog, sent: readonly Sent[], lostPowerMs: number): string[] {
  const values = new Map(log.records.map(({ offset, value }) => [offset, value]))
  const lost = sent.filter(({ topic, partition, acks, offset, ackedMs, value }) => {
    const isWritten = acks === 1 && offset !== null && ackedMs! > lostPowerMs
    return isWritten && topic === log.topic && partition === log.partition && values.get(offset) !== value
  })
  return lost
    .slice(0, REPORTED_MAX)
    .map(
      ({ offset }) =>
        `lost: offset ${offset} of ${log.topic}-${log.partition} was written but is missing, without a power failure`,
    )
}

/** Reports records in the log that no producer has sent. */
function unknown({ topic, partition, records }: FinalLog, sent: readonly Sent[]): string[] {
  const values = new Set(sent.map(({ value }) => value))
  const found = records.filter(({ value }) => !values.has(value))
  return found
    .slice(0, REPORTED_MAX)
    .map(({ offset }) => `unknown: no producer sent the record of ${topic}-${partition} at offset ${offset}`)
}

function reordered({ topic, partition, records }: FinalLog, sent: readonly Sent[]): string[] {
  const byValue = new Map(sent.filter(({ acks }) => acks === 'all').map((one) => [one.value, one]))
  const last = new Map<string, number>()
  for (const { offset, value } of records) {
    const one = byValue.get(value)
    if (one === undefined) continue
    const before = last.get(one.producer) ?? -1
    if (one.number < before) {
      return [
        `reordered: in ${topic}-${partition}, record ${one.number} of ${one.producer} follows record ${before}, at offset ${offset}`,
      ]
    }
    last.set(one.producer, one.number)
  }
  return []
}

/** Checks that a reader read consecutive offsets, and exactly the records of the log. */
export function checkConsumed(log: FinalLog, reading: Reading): string[] {
  const name = `${reading.consumer} of ${log.topic}-${log.partition}`
  if (reading.error !== null) return [`ended: ${name}: ${reading.error.message}`]
  const skip = reading.records.findIndex(({ offset }, i) => offset !== i)
  if (skip >= 0) return [`skip: ${name} read offset ${reading.records[skip]!.offset} instead of ${skip}`]
  const wrong = reading.records.findIndex(({ value }, i) => log.records[i]?.value !== value)
  if (wrong >= 0) return [`read ahead: ${name} read a record at offset ${wrong} that is not in the final log`]
  if (reading.records.length < log.records.length) {
    return [`unread: ${name} has read ${reading.records.length} of ${log.records.length} records`]
  }
  return []
}

/**
 * For topics where records with acks=1 may be lost: a record with acks=all that a reader has seen must still be at the
 * same offset.
 */
export function checkSeen(log: FinalLog, reading: Reading, sent: readonly Sent[]): string[] {
  const name = `${reading.consumer} of ${log.topic}-${log.partition}`
  const values = new Map(log.records.map(({ offset, value }) => [offset, value]))
  const here = sent.filter(({ topic, partition }) => topic === log.topic && partition === log.partition)
  const safe = new Set(here.filter(({ acks }) => acks === 'all').map(({ value }) => value))
  const gone = reading.records.filter(({ offset, value }) => safe.has(value) && values.get(offset) !== value)
  return gone
    .slice(0, REPORTED_MAX)
    .map(({ offset }) => `read ahead: ${name} read a record at offset ${offset} that is no longer in the log`)
}
