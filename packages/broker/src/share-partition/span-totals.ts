/**
 * Totals over the spans of a share partition. They are computed only once after each change, because there may be
 * thousands of spans.
 */
import type { RecordSpan, RecordSpans } from './record-spans.ts'
import { REPEATING_RECORDS_MAX } from './repeats.ts'

export interface SpanTotals {
  /** The version of the spans from which the totals were computed. */
  readonly version: number
  /** The number of in-flight (non-idle) records. */
  readonly inFlight: number
  /** In-flight records that count towards `share.partition.max.record.locks`. */
  readonly limited: number
  /** In-flight records that a consumer has acquired. */
  readonly locked: number
  /** In-flight records that wait for their dead letter. */
  readonly archiving: number
  readonly spansInFlight: number
  /** The spans of available records that are not repeating, in ascending order. */
  readonly available: readonly RecordSpan[]
  /** The spans of the other available records. */
  readonly repeating: readonly RecordSpan[]
  /** Whether any span has unsaved state. */
  readonly isUnsaved: boolean
}

export function totalsOf({ all, version }: RecordSpans): SpanTotals {
  let [inFlight, locked, archiving, spansInFlight, isUnsaved] = [0, 0, 0, 0, false]
  const available: RecordSpan[] = []
  const repeating: RecordSpan[] = []
  let repeatingCount = 0
  for (const span of all) {
    const { first, last, state, storing, repeats } = span
    if (state === 'idle') continue
    const size = last - first + 1
    inFlight += size
    spansInFlight++
    if (repeats > 0) repeatingCount += size
    if (storing === 'due') isUnsaved = true
    if (state === 'acquired') locked += size
    else if (state === 'archiving') archiving += size
    else if (repeats > 0) repeating.push(span)
    else available.push(span)
  }
  const limited = inFlight - Math.min(repeatingCount, REPEATING_RECORDS_MAX)
  return { version, inFlight, limited, locked, archiving, spansInFlight, available, repeating, isUnsaved }
}
