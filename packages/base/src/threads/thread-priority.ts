/** Lowers the CPU priority of a thread relative to the other threads of the process. */
import { fs, os } from '../node-modules.ts'

/** The same priority as `nice -n 10`. */
const LOWER = 10

/**
 * Lowers the priority of the calling thread. Only Linux has per-thread priorities and exposes the thread ID; elsewhere this does nothing.
 */
export function lowerThreadPriority(): void {
  try {
    const threadId = Number(fs.readlinkSync('/proc/thread-self').split('/').at(-1))
    if (threadId !== process.pid) os.setPriority(threadId, LOWER)
  } catch {
    // The failure is ignored, because the thread also works at the default priority.
  }
}
