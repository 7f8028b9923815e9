/** Words the warnings about records that are missing from the results, with their remedies. Pure. */
import type { MissType, TaskEvent } from '../topology.ts'

export type DroppedType = Exclude<TaskEvent['type'], 'mispartitioned' | 'stalled'> | MissType | 'past-retention'

export interface Dropped {
  readonly type: DroppedType
  readonly source: string
  count: number
  /** How far the records were behind the watermark, at most. Only for late records. */
  behindMsMax: number
  /** Replaces the usual remedy. */
  readonly advice?: string | undefined
}

export function isMiss(type: string): type is MissType {
  return type === 'unread-row' || type === 'past-history' || type === 'late-row' || type === 'replaced-row'
}

const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
] as const

export function describeDropped({ type, source, count, behindMsMax, advice }: Dropped): string {
  const isOne = count === 1
  const counted = (noun: string): string => (isOne ? `A ${noun}` : `${count.toLocaleString('en-US')} ${noun}s`)
  const records = counted('record')
  const [were, have] = isOne ? ['was', 'has'] : ['were', 'have']
  switch (type) {
    case 'late':
      return (
        `${records} ${were} late at "${source}", up to ${roundedUp(behindMsMax)} behind the watermark. If the input is out of order, ` +
        "sort it by event time, or raise grace (a table's history) to that. If a window closed while a partition was empty or idle, " +
        "set partitionWait: 'forever'. If an earlier run with until: 'end' closed it, use until: 'caught-up'. " +
        'To receive late records, consume late()'
      )
    case 'unread-row':
      return (
        `${records} found no row at "${source}", because the table had not read it yet. ` +
        'To join such rows, set loadTableFirst: true on the join. If the row at the event time matters, give the table a history instead'
      )
    case 'late-row':
      return (
        `${counted('change')} reached the table of "${source}" after a later record of the same key was joined, perhaps with an outdated row or none. ` +
        'To wait for all changes that were written before a record, give the table a history, and set loadTableFirst: true on the join'
      )
    case 'replaced-row':
      return (
        `${records} may have found the wrong row or none at "${source}", because the table had replaced or deleted the row of that event time. ` +
        'To join that row, give the table a history. If you want the row that has arrived last, set loadTableFirst: true on the join'
      )
    case 'past-history':
      return `${records} found no row at "${source}", and ${were} older than the history of the table. Raise its option history, or give it a time function if its rows were written after they became valid`
    case 'skipped':
      return (
        `${records} ${were} skipped at "${source}" for lack of a key or a value. ` +
        'To keep such records, give each a key with keyBy() or groupBy(), or read the stream with tombstones: true'
      )
    case 'failed':
      return `${records} ${have} failed at "${source}", and ${were} sent to failed()`
    case 'undecodable':
      return `${records} ${were} undecodable at "${source}". Check the formats and the time function of that input`
    case 'future':
      return (
        `${records} of "${source}" ${have} an event time far in the future, and ${were} processed without advancing event time. ` +
        'To divert such records, consume failed() or undecodable() of the input. To accept them, raise futureTolerance'
      )
    case 'past-retention':
      return `${counted('result')} for "${source}" ${have} an event time that is older than the topic's retention, so the broker may delete ${isOne ? 'it' : 'them'} at once. ${advice}`
  }
}

/** Returns a `Duration` that is not shorter. */
function roundedUp(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, one]) => ms >= 2 * one) ?? ['s', 1000]
  return `${Math.ceil(ms / unitMs)}${unit}`
}
