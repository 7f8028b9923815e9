/** The job queue interface that the comparison uses. kafka-queue.ts and rabbitmq-queue.ts implement it. */
export interface JobQueue extends AsyncDisposable {
  /** Adds `count` identical jobs. Resolves when the server has confirmed all of them. */
  add(count: number, job: Buffer): Promise<void>
  /** Starts the workers. Each processes one job at a time, and acknowledges it when `onJob` returns. */
  work(workers: number, onJob: () => void): Promise<void>
}

/** A server with queues. */
export interface QueueServer extends AsyncDisposable {
  readonly pid: number
  /** Creates an empty queue. */
  queue(name: string): Promise<JobQueue>
}
