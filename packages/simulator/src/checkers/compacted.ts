/**
 * Checks one replica of a compacted topic. The latest record of each key must exist at its offset, and every reader
 * that reached the end must have read all remaining records. Pure.
 */
import type { Reading, Sent } from '../workloads/produce-and-read.ts'
import { type FinalLog, isAt, nameOf, type Seen } from '../workloads/workload.ts'

/** The maximum number of reported anomalies per kind. */
const REPORTED_MAX = 3

export interface Known {
  readonly sent: readonly Sent[]
  readonly readings: readonly Reading[]
}

export function checkCompacted(log: FinalLog, { sent, readings }: Known): string[] {
  const here = sent.filter(isAt(log))
  const readers = readings.filter(isAt(log))
  const checks = [lost(log, here, readers), misplaced(log, here), ...readers.map((reading) => misread(log, reading))]
  return checks.flatMap((found) => found.slice(0, REPORTED_MAX)).map((text) => `${text} (${nameOf(log)})`)
}

function lost(log: FinalLog, sent: readonly Sent[], readings: readonly Reading[]): string[] {
  const newest = new Map<string, Seen>()
  const acknowledged = sent.flatMap(({ key, value, offset }) =>
    key === null || offset === null ? [] : [{ key, value, offset }],
  )
  for (const one of [...acknowledged, ...log.records, ...readings.flatMap(({ records }) => records)]) {
    const known = newest.get(one.key ?? '')
    if (known === undefined || known.offset < one.offset) newest.set(one.key ?? '', one)
  }
  const left = new Map(log.records.map(({ offset, value }) => [offset, value]))
  return [...newest].flatMap(([key, { offset, value }]) => {
    return left.get(offset) === value
      ? []
      : [`compaction loss: the latest record of key "${key}", at offset ${offset}, is missing`]
  })
}

/**
 * Checks that every retained record was sent, occurs once, has the acknowledged offset, and is in its producer's order.
 */
function misplaced({ records }: FinalLog, sent: readonly Sent[]): string[] {
  const byValue = new Map(sent.map((one) => [one.value, one]))
  const last = new Map<string, number>()
  return records.flatMap(({ offset, value, key }) => {
    const one = byValue.get(value)
    if (one === undefined || one.key !== (key ?? null))
      return [`unknown: no producer sent the record at offset ${offset}`]
    if (one.offset !== null && one.offset !== offset)
      return [`moved: a record was acknowledged at offset ${one.offset} but is stored at ${offset}`]
    const before = last.get(one.producer) ?? -1
    last.set(one.producer, one.number)
    if (one.number === before)
      return [`duplicate: record ${one.number} of ${one.producer} occurs again at offset ${offset}`]
    return one.number < before
      ? [`reordered: record ${one.number} of ${one.producer} follows record ${before}, at offset ${offset}`]
      : []
  })
}

function misread(log: FinalLog, { consumer, records, error, position }: Reading): string[] {
  if (error !== null) return [`ended: ${consumer}: ${error.message}`]
  const back = records.find(({ offset }, i) => i > 0 && offset <= records[i - 1]!.offset)
  if (back !== undefined) return [`poll back: ${consumer} read offset ${back.offset} again`]
  const read = new Map(records.map(({ offset, value }) => [offset, value]))
  const passed = log.records.filter(({ offset }) => offset < position())
  const newest = new Map(passed.map(({ key, offset }) => [key, offset]))
  // Each replica is compacted separately. If a key has a newer record, another replica may have removed the older
  // records.
  const unlike = passed.filter(({ key, offset, value }) => {
    return read.has(offset) ? read.get(offset) !== value : newest.get(key) === offset
  })
  return unlike.map(({ offset }) => {
    return read.has(offset)
      ? `read ahead: ${consumer} read a different record at offset ${offset}`
      : `unseen: ${consumer} skipped offset ${offset}`
  })
}
