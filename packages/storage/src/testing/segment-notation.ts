/** A short notation for uploaded segments in tables of cases. */
import { type ObjectKind, objectName, segmentName, writerOf } from '../remote/object-names.ts'
import type { RemoteSegment } from '../remote/remote-segments.ts'

const SIZES = { log: 100, offsetIndex: 8, timeIndex: 12, aborted: 0, producers: 40 }

/**
 * Parses segments such as `0-4 by 2`: offsets 0 to 3, uploaded in leader epoch 2. Their records have that epoch, unless
 * another one follows: `0-4 by 2 of 1`. Each segment is a group of its own, unless the start of its group follows:
 * `4-8 by 2 with 0`.
 */
export function segmentsOf(text: string, fields: Partial<RemoteSegment> = {}): RemoteSegment[] {
  return Array.from(text.matchAll(/(\d+)-(\d+) by (\d+)(?: of (\d+))?(?: with (\d+))?/g), (match) => {
    const [, start, end, writer, epoch = writer, group = start] = match
    const [startOffset, endOffset] = [Number(start), Number(end)]
    const offsets = { baseOffset: startOffset, startOffset, endOffset, epochs: [{ epoch: Number(epoch), startOffset }] }
    const entry = { ...offsets, maxTimestamp: 7, retentionTimeMs: 7, sizes: SIZES, ...fields }
    return { ...entry, name: segmentName(entry, { leaderEpoch: Number(writer), random: group!.padStart(22, 'a') }) }
  })
}

export function namesOf(text: string, fields: Partial<RemoteSegment> = {}): string[] {
  return segmentsOf(text, fields).map(({ name }) => name)
}

/** A name that contains no manifest entry, like the segment names of earlier releases. */
export function plainName(kind: ObjectKind, { from, by }: { readonly from: number; readonly by: number }): string {
  return objectName({ firstOffset: from, leaderEpoch: by, random: 'a', kind })
}

export function textOf(segments: readonly RemoteSegment[]): string {
  return segments.map((one) => `${one.startOffset}-${one.endOffset} by ${writerOf(one.name)}`).join(', ')
}
