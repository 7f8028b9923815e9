/**
 * Records what `ottla bucket attach` has copied from a partition, so that a later run can tell whether the source has
 * more. Pure.
 */
import type { OffsetRange, RecoveredPartition } from './segment-chain.ts'

export interface AttachedPartition extends Pick<RecoveredPartition, 'startOffset' | 'endOffset' | 'lost'> {
  /** The leader epoch of the last copied record. */
  readonly lastEpoch?: number
}

export function attachedPartition({ startOffset, endOffset, lost, segments }: RecoveredPartition): AttachedPartition {
  return { startOffset, endOffset, lost, lastEpoch: segments.at(-1)?.epochs.at(-1)?.epoch ?? -1 }
}

/** Returns offsets at which the source has records that the copy lacks, or null if there are none. */
export function unattachedRange(source: RecoveredPartition, copy: AttachedPartition | undefined): OffsetRange | null {
  const { startOffset = 0, endOffset = 0, lost = [], lastEpoch = Number.POSITIVE_INFINITY } = copy ?? {}
  if (source.endOffset > endOffset) return { startOffset: endOffset, endOffset: source.endOffset }
  const omitted = [{ startOffset: 0, endOffset: startOffset }, ...lost]
  const found = source.segments.find((one) => {
    const isRestored = omitted.some((gap) => gap.startOffset < one.endOffset && one.startOffset < gap.endOffset)
    // After an unclean election, the source can have new records without a higher end offset.
    const isReplaced = one.epochs.some(({ epoch }) => epoch > lastEpoch)
    // A filler, which a rebuild may have added to the source since, has no timestamp.
    return one.maxTimestamp >= 0 && (isRestored || isReplaced)
  })
  return found ?? null
}
