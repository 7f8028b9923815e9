/** Implements the Machine port on the operating system. */
// biome-ignore-all lint/style/noRestrictedImports: This is the adapter, and no other command needs owners, modes or names.
// biome-ignore-all lint/style/noRestrictedGlobals: As above.
import { execFile } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import * as fs from 'node:fs'
import { availableParallelism, networkInterfaces } from 'node:os'
import { dirname } from 'node:path'
import { decodeProperties, deferred, withLineFeeds } from '@ottla/base'
import { NodeDisk } from '@ottla/base/disk'
import { httpRequest } from '@ottla/base/http'
import { systemClock, systemTimers } from '@ottla/base/time'
import { handshakeInMemory } from '@ottla/base/tls/memory-handshake'
import type { Machine, Permissions } from './machine.ts'

const PROGRAM_MS_MAX = 120_000
const PARENT_MODE = 0o755
const DISCARD_PORT = 9

export const nodeMachine: Machine = {
  isRoot: process.getuid?.() === 0,
  cores: availableParallelism(),
  http: httpRequest,
  handshake: handshakeInMemory,
  clock: systemClock,
  timers: systemTimers,
  read: (path) =>
    unlessMissing(() => withLineFeeds(decodeProperties(fs.readFileSync(path), path)).replaceAll('\r\n', '\n')),
  list: (path) => unlessMissing(() => fs.readdirSync(path)) ?? [],
  write,
  makeDirectory,
  rename,
  freeBytes: (path) => new NodeDisk().space(path).usableBytes,
  run(program, args) {
    const { promise, resolve } = deferred<{ isOk: boolean; output: string }>()
    execFile(program, args, { timeout: PROGRAM_MS_MAX }, (error, output, errors) =>
      resolve({ isOk: error === null, output: `${output}${errors}`.trim() || (error?.message ?? '') }),
    )
    return promise
  },
  resolve: async (name) => (await lookup(name, { all: true }).catch(() => [])).map(({ address }) => address),
  addresses: () => Object.values(networkInterfaces()).flatMap((list) => list!.map(({ address }) => address)),
  sourceAddress(destination) {
    const { promise, resolve } = deferred<string | null>()
    const socket = createSocket(destination.includes(':') ? 'udp6' : 'udp4')
    socket.on('error', () => resolve(null))
    socket.connect(DISCARD_PORT, destination, (error?: Error) => resolve(error ? null : socket.address().address))
    return promise.finally(() => socket.close())
  },
}

function unlessMissing<Result>(read: () => Result): Result | null {
  try {
    return read()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

function write(path: string, text: string, { mode, owner }: Permissions): void {
  const temporary = `${path}.setup-tmp`
  fs.rmSync(temporary, { force: true })
  // The flag "x" follows no link that the owner of the directory may have put there.
  const descriptor = fs.openSync(temporary, 'wx', 0o600)
  try {
    fs.writeFileSync(descriptor, text)
    if (owner !== undefined) fs.fchownSync(descriptor, owner.uid, owner.gid)
    fs.fchmodSync(descriptor, mode)
    fs.fsyncSync(descriptor)
  } finally {
    fs.closeSync(descriptor)
  }
  rename(temporary, path)
}

/** The directory gets its name last, so that a killed command leaves none with the wrong mode. */
function makeDirectory(path: string, { mode }: Pick<Permissions, 'mode'>): void {
  if (fs.existsSync(path)) return
  makeDirectory(dirname(path), { mode: PARENT_MODE })
  const temporary = `${path}.setup-tmp`
  fs.mkdirSync(temporary, { recursive: true, mode })
  fs.chmodSync(temporary, mode)
  rename(temporary, path)
}

function rename(from: string, to: string): void {
  fs.renameSync(from, to)
  new NodeDisk().syncDirectory(dirname(to))
}
