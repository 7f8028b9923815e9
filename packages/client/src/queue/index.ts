/** Job queues on share groups. */
export { deadLetterHeader } from './dead-job.ts'
export { countJobs, deadRanges, type JobCounts } from './job-counts.ts'
export { type AddOptions, Queue, type QueueOptions } from './queue.ts'
export { groupSettings, joinQueue } from './queue-setup.ts'
export { type RetriedJobs, type RetryDeadOptions, retryDeadJobs } from './retry-dead-jobs.ts'
export type { Job, WorkOptions } from './worker.ts'
