/** Reads the limits that the system sets for this process. */
import { fs, os } from '../node-modules.ts'

/**
 * The fallback if the open file limit cannot be determined. Every system that runs Node allows at least this many open
 * files.
 */
const OPEN_FILES_UNKNOWN = 4096

/** How much memory this process may use: the limit of its container, or the machine's total memory. */
export function memoryBytesMax(): number {
  const containerBytes = process.constrainedMemory()
  // Node returns 0 or a huge number if there is no limit.
  return containerBytes > 0 ? Math.min(containerBytes, os.totalmem()) : os.totalmem()
}

/** The limit on open files and sockets. At startup Node raises the soft limit to match the hard limit. */
export function openFilesMax(): number {
  return presentOpenFilesMax() ?? reportedOpenFilesMax()
}

/**
 * The current value of `openFilesMax` on systems where another process can change the limit, such as Linux. Null
 * elsewhere.
 */
export function presentOpenFilesMax(): number | null {
  try {
    const line = /^Max open files +(\d+|unlimited)/m.exec(fs.readFileSync('/proc/self/limits', 'utf8'))
    return line === null ? null : numberOf(line[1])
  } catch {
    return null
  }
}

/**
 * The fallback for reading the open file limit on systems without /proc, such as macOS. It takes a few milliseconds.
 */
export function reportedOpenFilesMax(): number {
  const { userLimits } = process.report.getReport() as { userLimits?: { open_files?: { soft?: unknown } } }
  return numberOf(userLimits?.open_files?.soft)
}

function numberOf(limit: unknown): number {
  if (limit === 'unlimited') return Number.MAX_SAFE_INTEGER
  return limit === undefined ? OPEN_FILES_UNKNOWN : Number(limit)
}
