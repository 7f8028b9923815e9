/** Decides where syncfs(2) can stand in for fsyncs, and when it is cheaper. */

/**
 * Linux reports failed writebacks to syncfs from 5.8 on, and a failure of the file system's own commit from 5.17 on.
 * gVisor reports an older version.
 */
const KERNEL_MIN = { major: 5, minor: 17 }

/**
 * The types in statfs(2) of ext4 and XFS. Others are not known to be safe: FUSE need not pass the call to its server,
 * and an overlay's writeback errors belong to the file system below it.
 */
const TRUSTED_TYPES = [0xef53, 0x58465342]

const MEBIBYTE = 1024 * 1024
/** A disk writes about `bytesPerFile` in the time of one fsync. */
const DIRTY = { bytesMin: 64 * MEBIBYTE, bytesPerFile: MEBIBYTE / 2, bytesMax: 1024 * MEBIBYTE }

/** Returns why a successful syncfs would prove nothing with this kernel release and type of file system, or null. */
export function syncfsObjection(release: string, type: number): string | null {
  const [major = 0, minor = 0] = release.split('.').map((part) => Number.parseInt(part, 10))
  const isRecent = major > KERNEL_MIN.major || (major === KERNEL_MIN.major && minor >= KERNEL_MIN.minor)
  if (!isRecent) return `it needs Linux ${KERNEL_MIN.major}.${KERNEL_MIN.minor} to report all errors`
  return TRUSTED_TYPES.includes(type) ? null : 'it needs ext4 or XFS'
}

/**
 * The call writes all dirty pages of the file system, whoever wrote them. `meminfo` is the text of /proc/meminfo, which
 * counts those of all file systems, and so gives an upper bound.
 */
export function isSyncfsCheaper(meminfo: string, fileCount: number): boolean {
  const bytesOf = (pattern: RegExp): number => Number(pattern.exec(meminfo)?.[1]) * 1024
  const dirtyBytes = bytesOf(/^Dirty: +(\d+) kB/m) + bytesOf(/^Writeback: +(\d+) kB/m)
  return dirtyBytes <= Math.min(DIRTY.bytesMin + fileCount * DIRTY.bytesPerFile, DIRTY.bytesMax)
}
