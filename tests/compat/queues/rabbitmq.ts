/**
 * RabbitMQ on this machine, from Debian's package `rabbitmq-server`, as a process with its own data and ports. Its
 * client for Node is installed into a cache outside the repository.
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from '../../support/child.ts'
import { installedModule } from '../../support/installed-module.ts'
import { reservePorts } from '../../support/ports.ts'
import { run } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import type { JobQueue, QueueServer } from './job-queue.ts'
import { TAKEN_MAX } from './kafka-queue.ts'

/** The wrapper on the PATH is not used, because it switches to another user and hides the server process. */
const SERVER = '/usr/lib/rabbitmq/bin/rabbitmq-server'
const CLIENT = 'amqplib'
const CLIENT_VERSION = '2.4.4'
/** The startup timeout. It only guards against hangs. */
const READY_MS_MAX = 180_000
const UNCONFIRMED_MAX = 10_000

/** The part of amqplib's API that the comparison uses. */
interface Channel {
  assertQueue(name: string, options: object): Promise<unknown>
  prefetch(count: number): Promise<unknown>
  consume(queue: string, onMessage: (message: object | null) => void): Promise<unknown>
  ack(message: object): void
  sendToQueue(queue: string, content: Buffer, options: object): boolean
  waitForConfirms(): Promise<void>
}
interface Connection {
  createChannel(): Promise<Channel>
  createConfirmChannel(): Promise<Channel>
  close(): Promise<void>
}
interface Amqp {
  connect(url: string): Promise<Connection>
}

export type QueueType = 'classic' | 'quorum'

export async function startRabbitMq(directory: string, type: QueueType): Promise<QueueServer> {
  const amqp = await installedModule<Amqp>(CLIENT, { version: CLIENT_VERSION })
  const [port, distributionPort, epmdPort] = await reservePorts(3)
  const data = join(directory, 'rabbitmq')
  mkdirSync(data)
  const child = new Child([SERVER], {
    stdout: 'ignore',
    stderr: 'ignore',
    env: {
      RABBITMQ_NODENAME: `ottla-${process.pid}@localhost`,
      RABBITMQ_NODE_IP_ADDRESS: '127.0.0.1',
      RABBITMQ_NODE_PORT: String(port),
      RABBITMQ_DIST_PORT: String(distributionPort),
      RABBITMQ_MNESIA_BASE: data,
      RABBITMQ_LOG_BASE: data,
      RABBITMQ_ENABLED_PLUGINS_FILE: join(data, 'plugins'),
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-kernel inet_dist_use_interface {127,0,0,1}',
      ERL_EPMD_ADDRESS: '127.0.0.1',
      ERL_EPMD_PORT: String(epmdPort),
      HOME: data,
    },
  })
  const url = `amqp://guest:guest@127.0.0.1:${port}`
  const isServing = async (): Promise<boolean> => {
    const first = await amqp.connect(url).catch(() => null)
    await first?.close()
    return first !== null
  }
  await child.until('RabbitMQ to start', isServing, { timeoutMs: READY_MS_MAX })
  return {
    pid: child.pid,
    queue: (name) => rabbitQueue({ amqp, url }, name, type),
    async [Symbol.asyncDispose]() {
      child.signal('SIGTERM')
      await waitUntil('RabbitMQ to stop', () => !child.isRunning)
      // Erlang's port mapper keeps running after its last node has exited.
      await run('epmd', ['-port', String(epmdPort), '-kill'])
    },
  }
}

async function rabbitQueue(
  { amqp, url }: { readonly amqp: Amqp; readonly url: string },
  name: string,
  type: QueueType,
): Promise<JobQueue> {
  const connections = [await amqp.connect(url)]
  const channel = await connections[0]!.createConfirmChannel()
  await channel.assertQueue(name, { durable: true, arguments: { 'x-queue-type': type } })
  return {
    async add(count, job) {
      for (let sent = 0; sent < count; sent++) {
        channel.sendToQueue(name, job, { persistent: true })
        if (sent % UNCONFIRMED_MAX === UNCONFIRMED_MAX - 1) await channel.waitForConfirms()
      }
      await channel.waitForConfirms()
    },
    async work(workers, onJob) {
      for (let i = 0; i < workers; i++) {
        const connection = await amqp.connect(url)
        connections.push(connection)
        const own = await connection.createChannel()
        await own.prefetch(TAKEN_MAX)
        await own.consume(name, (message) => {
          if (message === null) return
          onJob()
          own.ack(message)
        })
      }
    },
    async [Symbol.asyncDispose]() {
      await Promise.all(connections.map((connection) => connection.close()))
    },
  }
}
