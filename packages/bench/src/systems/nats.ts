/** Runs NATS JetStream. Go builds it, because Debian's release lacks batches and `sync_interval`. */
import { rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { errorMessageOf } from '@ottla/base'
import { Child } from '../../../../tests/support/child.ts'
import { installOnce, installProjectOnce } from '../../../../tests/support/install-once.ts'
import { reserveAddress } from '../../../../tests/support/ports.ts'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { runCommand } from '../child.ts'
import type { NatsConnection, NatsTransport } from '../load/race/nats.ts'
import { CACHE } from '../paths.ts'
import { NATS } from '../row.ts'
import type { Workbench } from '../workbench.ts'
import type { StoreOptions, StoreServers, StreamStore } from './stream-store.ts'

interface StreamInfo {
  readonly cluster?: { readonly leader?: string }
  readonly state: { readonly messages: number }
}

interface Streams {
  add(config: object): Promise<StreamInfo>
  info(name: string): Promise<StreamInfo>
  delete(name: string): Promise<unknown>
}

interface JetStreamModule {
  jetstreamManager(connection: NatsConnection, options: object): Promise<{ streams: Streams }>
}

interface Node {
  readonly name: string
  readonly address: string
  readonly route: string
}

/** The figures in the README were measured with these versions. */
const SERVER_VERSION = '2.15.3'
const CLIENT_VERSION = '3.4.0'
const BUILD_MS_MAX = 1_200_000

export function natsStore(bench: Workbench): StreamStore {
  const install = () => bench.once(NATS, () => installNats(bench))
  return {
    name: NATS,
    clients: ['nats'],
    batchClients: ['nats-atomic', 'nats-fast-ingest'],
    install: async () => (await install()).modules,
    start: async (stack, options) => await start(bench, stack, { ...options, ...(await install()) }),
  }
}

async function installNats(bench: Workbench): Promise<{ command: string; modules: string }> {
  const directory = await installOnce(join(CACHE, 'rivals', `nats-server-${SERVER_VERSION}`), (GOBIN) =>
    runCommand('go', ['install', `github.com/nats-io/nats-server/v2@v${SERVER_VERSION}`], {
      timeoutMs: BUILD_MS_MAX,
      environment: { GOBIN, CGO_ENABLED: '0' },
    }),
  )
  const packages = ['transport-node', 'jetstream'].map((name) => `@nats-io/${name}@${CLIENT_VERSION}`)
  const modules = await installProjectOnce(join(CACHE, 'rivals', `nats-client-${CLIENT_VERSION}`), packages)
  bench.noteVersion(NATS, `${SERVER_VERSION} with nats.js ${CLIENT_VERSION}`)
  return { command: join(directory, 'nats-server'), modules }
}

async function start(
  bench: Workbench,
  stack: AsyncDisposableStack,
  { replicas, durability, command, modules }: StoreOptions & { command: string; modules: string },
): Promise<StoreServers> {
  const directory = bench.newPath()
  stack.defer(() => rmSync(directory, { recursive: true, force: true }))
  const nodes: Node[] = []
  while (nodes.length < replicas)
    nodes.push({ name: `n${nodes.length}`, address: await reserveAddress(), route: await reserveAddress() })
  const servers = nodes.map((node) =>
    stack.use(new Child([command, '--config', bench.write(configOf(node, { nodes, directory, durability }))])),
  )
  for (const server of servers) await server.untilPrinted(/Server is ready/)
  const load = createRequire(join(modules, 'package.json'))
  const connection = await (load('@nats-io/transport-node') as NatsTransport).connect({ servers: nodes[0]!.address })
  stack.defer(() => connection.close())
  const { jetstreamManager } = load('@nats-io/jetstream') as JetStreamModule
  const { streams } = await jetstreamManager(connection, { checkAPI: false })
  const create = async (name: string) => {
    const config = { name, subjects: [name], num_replicas: replicas, allow_atomic: true, allow_batched: true }
    // A new cluster rejects this until it has elected its leader.
    const { cluster } = await waitUntil<StreamInfo>(`the stream ${name}`, () =>
      streams.add(config).then(
        (found) => ({ found }),
        (error) => ({ missing: errorMessageOf(error) }),
      ),
    )
    return {
      // Any other server would forward each message to the leader.
      address: nodes.find((node) => replicas === 1 || node.name === cluster?.leader)!.address,
      count: async () => (await streams.info(name)).state.messages,
      [Symbol.asyncDispose]: async () => void (await streams.delete(name)),
    }
  }
  return { pids: servers.map(({ pid }) => pid), create }
}

/** JSON is a subset of the format of NATS's configuration. */
function configOf(
  { name, address, route }: Node,
  { nodes, directory, durability }: Pick<StoreOptions, 'durability'> & { nodes: readonly Node[]; directory: string },
): string {
  const cluster = { name: 'bench', listen: route, routes: nodes.map((node) => `nats://${node.route}`) }
  return JSON.stringify({
    server_name: name,
    listen: address,
    jetstream: { store_dir: join(directory, name), ...(durability === 'synced' ? { sync_interval: 'always' } : {}) },
    ...(nodes.length === 1 ? {} : { cluster }),
  })
}
