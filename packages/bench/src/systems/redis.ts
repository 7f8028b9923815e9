/** Runs one Redis server with an append-only file. It comes from conda-forge, whose release is newer than Debian's. */
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { assert } from '@ottla/base'
import { Child } from '../../../../tests/support/child.ts'
import { installOnce, installProjectOnce } from '../../../../tests/support/install-once.ts'
import { reservePort } from '../../../../tests/support/ports.ts'
import { runCommand } from '../child.ts'
import { CACHE } from '../paths.ts'
import { REDIS } from '../row.ts'
import { RUN_MS_MAX, type Workbench } from '../workbench.ts'
import type { StoreOptions, StoreServers, StreamStore } from './stream-store.ts'

const SERVER_VERSION = '8.8.0'
const CLIENTS = ['redis@6.4.0', 'ioredis@6.2.0']
const HOST = '127.0.0.1'
const INSTALL_MS_MAX = 600_000

export function redisStore(bench: Workbench): StreamStore {
  const install = () => bench.once(REDIS, () => installRedis(bench))
  return {
    name: REDIS,
    clients: ['node-redis', 'ioredis'],
    install: async () => (await install()).modules,
    start: async (stack, options) => await start(bench, stack, { ...options, ...(await install()) }),
  }
}

async function installRedis(bench: Workbench): Promise<{ programs: string; modules: string }> {
  const directory = await installOnce(join(CACHE, 'rivals', `redis-server-${SERVER_VERSION}`), (place) =>
    runCommand(
      'micromamba',
      ['create', '--yes', '--prefix', join(place, 'prefix'), '-c', 'conda-forge', `redis-server=${SERVER_VERSION}`],
      { timeoutMs: INSTALL_MS_MAX },
    ),
  )
  const modules = await installProjectOnce(join(CACHE, 'rivals', CLIENTS.join('+')), CLIENTS)
  bench.noteVersion(REDIS, `${SERVER_VERSION} with ${CLIENTS.join(' and ').replaceAll('@', ' ')}`)
  return { programs: join(directory, 'prefix/bin'), modules }
}

async function start(
  bench: Workbench,
  stack: AsyncDisposableStack,
  { replicas, durability, programs }: StoreOptions & { programs: string },
): Promise<StoreServers> {
  assert(replicas === 1, 'Redis acknowledges a write before it is replicated, so it has no rows with replicas')
  const dir = bench.newPath()
  mkdirSync(dir)
  stack.defer(() => rmSync(dir, { recursive: true, force: true }))
  const port = await reservePort()
  const settings = {
    bind: HOST,
    port,
    dir,
    appendonly: 'yes',
    appendfsync: durability === 'synced' ? 'always' : 'everysec',
    // No snapshot and no rewrite may slow down a round.
    save: '',
    'auto-aof-rewrite-percentage': 0,
  }
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`])
  const server = stack.use(new Child([join(programs, 'redis-server'), ...args]))
  await server.untilPrinted(/Ready to accept connections/)
  const call = (...words: string[]): Promise<string> =>
    runCommand(join(programs, 'redis-cli'), ['-e', '-h', HOST, '-p', port, ...words], { timeoutMs: RUN_MS_MAX })
  // The first XADD creates the stream.
  const create = async (name: string) => ({
    address: `${HOST}:${port}`,
    count: async () => Number(await call('XLEN', name)),
    [Symbol.asyncDispose]: async () => {
      await call('DEL', name)
      await call('BGREWRITEAOF')
    },
  })
  return { pids: [server.pid], create }
}
