/**
 * The servers that Ottla is compared with besides Kafka, from Debian's packages. Each keeps its data in the given directory and
 * listens on free ports of 127.0.0.1. None depends on the system service that its package installs.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { NodeNetwork } from '@ottla/base/network'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { freePorts } from '../../../../tests/support/etcd-process.ts'
import { CommandError, runCommand } from '../child.ts'
import { OTTLA, startOttla } from '../systems/ottla.ts'
import type { BenchPorts, Durability } from '../systems/system-under-test.ts'

export type SystemName = 'ottla' | 'nats' | 'redis' | 'rabbitmq'

export interface PeerSystem {
  readonly name: SystemName
  /** Returns the server version. Rejects with CommandError if the system cannot run on this machine. */
  describe(): Promise<string>
  /** Returns why the system does not support this durability level, or null if it does. */
  readonly obstacle: (durability: Durability) => string | null
  /** Whether the system's client can read the records back. */
  readonly reads: boolean
  start(resources: ServerResources, durability: Durability): Promise<Server>
}

export interface ServerResources {
  readonly ports: BenchPorts
  /** The data directory. It must exist, and the caller removes it afterwards. */
  readonly directory: string
}

export interface Server extends AsyncDisposable {
  /** The server's address, as HOST:PORT. */
  readonly address: string
  readonly pid: number
}

/** The streams that are written and read. For Ottla they are created as topics; the other systems' clients create them. */
export const STREAMS = ['warm', 'small', 'large', 'single'] as const

const HOST = '127.0.0.1'
const READY_MS_MAX = 60_000
const STOP_MS_MAX = 20_000
const RETRY_MS = 50
const VERSION_MS_MAX = 20_000
const INSTALL = 'apt-get install --no-install-recommends nats-server redis-server rabbitmq-server'

export const SYSTEMS: readonly PeerSystem[] = [
  { name: 'ottla', describe: () => OTTLA.describe(), obstacle: () => null, reads: true, start: startOwn },
  {
    name: 'nats',
    describe: async () => await version('nats-server', ['--version']),
    obstacle: (durability) => (durability === 'cached' ? null : 'Debian’s version has no sync_interval: always'),
    reads: true,
    start: startNats,
  },
  {
    name: 'redis',
    describe: async () => await version('redis-server', ['--version']),
    obstacle: () => null,
    reads: true,
    start: startRedis,
  },
  {
    name: 'rabbitmq',
    describe: async () => `RabbitMQ ${await version('dpkg-query', ['-f', '$' + '{Version}', '-W', 'rabbitmq-server'])}`,
    obstacle: (durability) => (durability === 'cached' ? null : 'its streams do not sync'),
    // Reads are skipped, because Debian's version 3.10.8 stalls before it has delivered 5,000 records over its stream protocol.
    reads: false,
    start: startRabbit,
  },
]

async function version(command: string, argv: readonly string[]): Promise<string> {
  try {
    return (await runCommand(command, argv, { timeoutMs: VERSION_MS_MAX })).trim()
  } catch (error) {
    throw new CommandError(`${(error as Error).message.trim()}. Install it: ${INSTALL}`, { cause: error })
  }
}

async function startOwn({ ports, directory }: ServerResources, durability: Durability): Promise<Server> {
  const broker = await startOttla({ ...ports, dataDirectory: `${directory}/data`, watchesLoop: false })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const configs = OTTLA.topicConfigs[durability]
  const topics = STREAMS.map((name) => ({ name, partitions: 1, replicationFactor: 1, configs }))
  for (const { error } of await createTopics(client, topics)) if (error !== null) throw error
  return {
    address: broker.bootstrap,
    pid: broker.pid,
    [Symbol.asyncDispose]: async () => await broker[Symbol.asyncDispose](),
  }
}

async function startNats({ ports, directory }: ServerResources): Promise<Server> {
  const [port] = await freePorts(1)
  const config = `host: ${HOST}\nport: ${port}\njetstream { store_dir: "${directory}/data" }\n`
  ports.disk.replaceFile(`${directory}/nats.conf`, Buffer.from(config))
  return await launch(ports, { port: port!, command: ['nats-server', '-c', `${directory}/nats.conf`] })
}

/** Starts Redis so that every write goes to the append-only file before the response. AOF rewrites and snapshots are disabled. */
async function startRedis({ ports, directory }: ServerResources, durability: Durability): Promise<Server> {
  const [port] = await freePorts(1)
  const settings = {
    bind: HOST,
    port: `${port}`,
    dir: directory,
    save: '',
    appendonly: 'yes',
    appendfsync: durability === 'synced' ? 'always' : 'no',
    'auto-aof-rewrite-percentage': '0',
  }
  const argv = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
  return await launch(ports, { port: port!, command: ['redis-server', ...argv] })
}

/** Starts RabbitMQ with its own epmd (Erlang's port mapper). Otherwise epmd would listen on all addresses and outlive the benchmark. */
async function startRabbit({ ports, directory }: ServerResources): Promise<Server> {
  const [port, amqp, epmd, distribution] = await freePorts(4)
  const listeners = [`listeners.tcp.1 = ${HOST}:${amqp}`, `stream.listeners.tcp.1 = ${HOST}:${port}`]
  const advertised = [`stream.advertised_host = ${HOST}`, `stream.advertised_port = ${port}`]
  ports.disk.replaceFile(`${directory}/rabbitmq.conf`, Buffer.from([...listeners, ...advertised, ''].join('\n')))
  ports.disk.replaceFile(`${directory}/plugins`, Buffer.from('[rabbitmq_stream].\n'))
  const names = await launch(ports, { port: epmd!, command: ['epmd', '-address', HOST, '-port', `${epmd}`] })
  const environment = {
    HOME: directory,
    ERL_EPMD_PORT: `${epmd}`,
    RABBITMQ_NODENAME: 'bench@localhost',
    RABBITMQ_MNESIA_BASE: `${directory}/data`,
    RABBITMQ_LOG_BASE: `${directory}/log`,
    RABBITMQ_PID_FILE: `${directory}/pid`,
    RABBITMQ_CONFIG_FILE: `${directory}/rabbitmq`,
    RABBITMQ_ENABLED_PLUGINS_FILE: `${directory}/plugins`,
    RABBITMQ_DIST_PORT: `${distribution}`,
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-kernel inet_dist_use_interface {127,0,0,1}',
  }
  const command = ['/usr/lib/rabbitmq/bin/rabbitmq-server']
  const server = await launch(ports, { port: port!, command, environment })
  return {
    address: server.address,
    // Read the server's pid from its pid file, because the launched process is only a wrapper script.
    pid: Number(ports.disk.readFile(`${directory}/pid`).toString()),
    [Symbol.asyncDispose]: async () => {
      await server[Symbol.asyncDispose]()
      await names[Symbol.asyncDispose]()
    },
  }
}

interface Launch {
  readonly port: number
  readonly command: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
}

/** Starts a server process, and resolves when its port accepts connections. */
async function launch({ timers, clock }: BenchPorts, { port, command, environment = {} }: Launch): Promise<Server> {
  const [file, ...argv] = command
  const child = spawn(file!, argv, { stdio: 'ignore', env: { ...process.env, ...environment } })
  const kill = (): void => void child.kill('SIGKILL')
  process.once('exit', kill)
  const server = {
    address: `${HOST}:${port}`,
    pid: child.pid!,
    [Symbol.asyncDispose]: async () => {
      process.off('exit', kill)
      if (hasEnded(child)) return
      const killTimer = timers.after(STOP_MS_MAX, kill)
      child.kill('SIGTERM')
      await once(child, 'exit')
      killTimer.cancel()
    },
  }
  const endMs = clock.monotonicMs() + READY_MS_MAX
  while (!(await accepts(port))) {
    if (hasEnded(child) || clock.monotonicMs() > endMs) {
      await server[Symbol.asyncDispose]()
      throw new CommandError(`${file} does not serve`)
    }
    await timers.sleep(RETRY_MS)
  }
  return server
}

function hasEnded({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null
}

async function accepts(port: number): Promise<boolean> {
  try {
    const connection = await new NodeNetwork().connect({ host: HOST, port, timeoutMs: VERSION_MS_MAX })
    connection.handlers = { onData: () => {}, onClose: () => {} }
    connection.destroy()
    return true
  } catch {
    return false
  }
}
