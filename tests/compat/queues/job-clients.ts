/** The job queue interface that beside-bullmq.ts uses, and its implementation for Ottla. */
import { formats } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { BrokerProcess } from '../../support/broker-process.ts'

export interface TestJob {
  readonly id: number
  readonly text: string
}

/** A client with its own connections, like a separate application process. */
export interface JobClient {
  add(job: TestJob): Promise<unknown>
  addAll(jobs: readonly TestJob[]): Promise<unknown>
  work(handler: (job: TestJob) => unknown, options: { concurrency: number }): void
  /** Resolves when the outcomes of the handled jobs are stored. */
  close(): Promise<void>
}

export interface JobServer extends AsyncDisposable {
  connect(queue: string): JobClient
}

/** Starts one broker with default settings, so it fsyncs before each response. */
export async function startOttla(dataDir: string): Promise<JobServer> {
  const broker = await BrokerProcess.start({ dataDir })
  const connect = (name: string): JobClient => {
    const kafka = new Kafka({ brokers: broker.bootstrap })
    const queue = kafka.queue(name, { value: formats.json<TestJob>() })
    return {
      add: (job) => queue.add(job),
      addAll: (jobs) => Promise.all(jobs.map((job) => queue.add(job))),
      // The promise is not awaited, so a failure terminates the process as an unhandled rejection.
      work: (handler, options) => void queue.work(({ value }) => handler(value), options),
      close: () => kafka.close(),
    }
  }
  return { connect, [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose]() }
}
