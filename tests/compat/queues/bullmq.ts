/**
 * BullMQ on Debian's `redis-server`, as a process with its own data and port. BullMQ is installed into a cache outside
 * the repository.
 */
import { Child } from '../../support/child.ts'
import { installedModule } from '../../support/installed-module.ts'
import { reservePort } from '../../support/ports.ts'
import type { JobClient, JobServer } from './job-clients.ts'

export const BULLMQ_VERSION = '6.9.0'
export const IOREDIS = 'ioredis@5'

/** The part of BullMQ's API that the comparison uses. */
interface BullMq {
  Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: object): Promise<unknown>
    addBulk(jobs: readonly object[]): Promise<unknown>
    close(): Promise<void>
  }
  Worker: new (
    name: string,
    handler: (job: { data: never }) => Promise<unknown>,
    options: object,
  ) => { close(): Promise<void> }
}

/**
 * If `synced` is set, Redis fsyncs before each response. Otherwise Redis takes a snapshot every few minutes, as it does
 * by default.
 */
export async function startBullMq(directory: string, { synced }: { synced: boolean }): Promise<JobServer> {
  const { Queue, Worker } = await installedModule<BullMq>('bullmq', { version: BULLMQ_VERSION, peers: [IOREDIS] })
  const port = await reservePort()
  const redis = await startRedis(directory, { port, synced })
  const connection = { host: '127.0.0.1', port }
  const connect = (name: string): JobClient => {
    const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } })
    const parts: { close(): Promise<void> }[] = [queue]
    return {
      add: (job) => queue.add('job', job),
      addAll: (jobs) => queue.addBulk(jobs.map((data) => ({ name: 'job', data }))),
      work: (handler, { concurrency }) =>
        void parts.unshift(new Worker(name, async ({ data }) => handler(data), { connection, concurrency })),
      close: async () => {
        for (const part of parts) await part.close()
      },
    }
  }
  return { connect, [Symbol.asyncDispose]: () => redis[Symbol.asyncDispose]() }
}

/** Disposing the server kills it. */
export async function startRedis(
  directory: string,
  { port, synced }: { port: number; synced: boolean },
): Promise<AsyncDisposable> {
  const durability = synced ? ['--appendonly', 'yes', '--appendfsync', 'always'] : []
  const args = ['--bind', '127.0.0.1', '--port', String(port), '--dir', directory, ...durability]
  const child = new Child(['redis-server', ...args], { stderr: 'inherit' })
  await child.untilPrinted(/Ready to accept connections/)
  return child
}
