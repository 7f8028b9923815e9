/** Lets the other threads of the process have the processor first, if both want it. */
import { fs, os } from '../node-modules.ts'

/** As `nice -n 10`. */
const LOWER = 10

/**
 * Called inside the thread that steps back. Only Linux has priorities of single threads, and tells a thread its number. Elsewhere nothing
 * happens.
 */
export function stepBack(): void {
  try {
    const threadId = Number(fs.readlinkSync('/proc/thread-self').split('/').at(-1))
    if (threadId !== process.pid) os.setPriority(threadId, LOWER)
  } catch {
    // The thread works as well with the usual priority.
  }
}
