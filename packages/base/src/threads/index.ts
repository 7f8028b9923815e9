/** The interfaces for jobs in worker threads, and for long-lived background threads. */
export type {
  BackgroundThread,
  BackgroundThreadHost,
  BackgroundThreadOptions,
  BackgroundThreads,
} from './background-thread.ts'
export { EventLoopThreads } from './event-loop-threads.ts'
export { nodeBackgroundThreads, serveBackgroundThread } from './node-background-thread.ts'
export { NodeThreads } from './node-threads.ts'
export { collectGarbage, heapBytesMax } from './thread-heap.ts'
export { lowerThreadPriority } from './thread-priority.ts'
export {
  JobError,
  type JobPorts,
  type JobStep,
  JobStoppedError,
  type RunOptions,
  type ThreadJob,
  type Threads,
} from './threads.ts'
