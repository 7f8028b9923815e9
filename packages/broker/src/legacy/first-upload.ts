/**
 * Earlier releases wrote a partition's manifest only after its first upload, so a crash could leave a segment without a
 * manifest.
 */
import { parseObjectName, type RemoteSegment, segmentInName } from '@ottla/storage/remote'

interface LocalLog {
  readonly startOffset: number
  readonly endOffset: number
  readonly lacks: (upload: RemoteSegment) => boolean
}

/** Whether all objects are attempts to upload one segment, whose records the log still has. */
export function isInterruptedFirstUpload(names: readonly string[], log: LocalLog): boolean {
  const [offset, ...others] = new Set(names.map((name) => parseObjectName(name)!.firstOffset))
  if (offset === undefined || others.length > 0 || offset < log.startOffset || offset >= log.endOffset) return false
  return names.map(segmentInName).every((upload) => upload === null || !log.lacks(upload))
}
