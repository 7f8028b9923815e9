/**
 * Totals over the spans of a share partition. They are computed only once after each change, because there may be
 * thousands of spans.
 */
import type { RecordSpan, RecordSpans } from './record-spans.ts'

export interface SpanTotals {
  /** The version of the spans from which the totals were computed. */
  readonly version: number
  /** The number of in-flight (non-idle) records. */
  readonly inFlight: number
  /** In-flight records that a consumer has acquired. */
  readonly locked: number
  /** In-flight records that wait for their dead letter. */
  readonly archiving: number
  readonly spansInFlight: number
  /** The spans of available records, in ascending order. */
  readonly available: readonly RecordSpan[]
  /** Whether any span has unsaved state. */
  readonly isUnsaved: boolean
}

export function totalsOf({ all, version }: RecordSpans): SpanTotals {
  let [inFlight, locked, archiving, spansInFlight, isUnsaved] = [0, 0, 0, 0, false]
  const available: RecordSpan[] = []
  for (const span of all) {
    const { first, last, state, storing } = span
    if (state === 'idle') continue
    const size = last - first + 1
    inFlight += size
    spansInFlight++
    if (storing === 'due') isUnsaved = true
    if (state === 'acquired') locked += size
    else if (state === 'available') available.push(span)
    else archiving += size
  }
  return { version, inFlight, locked, archiving, spansInFlight, available, isUnsaved }
}
