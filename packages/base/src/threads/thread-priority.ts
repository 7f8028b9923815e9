/** Lowers the CPU priority of a thread relative to the other threads of the process. */
import { fs, os } from '../node-modules.ts'

/** What each kind of thread adds to the nice value of its process. */
const NICE = {
  /**
   * Compaction and uploads must keep up with the writes, or the disk fills. They get up to a third of a core that
   * requests keep busy.
   */
  backgroundWork: 3,
  /** The console and similar services get a tenth. */
  service: 10,
}
const NICE_MAX = 19

/**
 * Lowers the priority of the calling thread. Only Linux has per-thread priorities and exposes the thread ID; elsewhere
 * this does nothing.
 */
export function lowerThreadPriority(kind: keyof typeof NICE): void {
  try {
    const threadId = Number(fs.readlinkSync('/proc/thread-self').split('/').at(-1))
    if (threadId !== process.pid) os.setPriority(threadId, Math.min(os.getPriority(process.pid) + NICE[kind], NICE_MAX))
  } catch {
    // The failure is ignored, because the thread also works at the default priority.
  }
}
