/** Shared helpers for the command-line tests, which run a command in the test's own process with in-memory files. */

import assert from 'node:assert/strict'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import type { MemoryNetwork } from '@ottla/base/network'
import type { Stdio } from '@ottla/base/terminal'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { systemClock } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { BrokersUnreachableError } from '@ottla/client/errors'
import type { CommandContext } from '../context.ts'
import { runCommand } from '../run.ts'

/**
 * A record batch encoded by Kafka's Java code: three records at 2023-11-14T22:13:20Z, the first with key k1 and value
 * v1.
 */
export const BATCH_HEX =
  '00000000000000000000006affffffff021b1467820000000000020000018bcfe568000000018bcfe56805ffffffffffffffffffffffffffff00' +
  '00000322000000046b310476310402680278026e013a000a02012e68656c6c6f2068656c6c6f2068656c6c6f2068656c6c6f0010001304046b33' +
  '0100'

/**
 * Returns fake standard streams. The input is empty and the output is discarded, unless `given` overrides these
 * members.
 */
export function fakeStreams(given: Partial<Stdio>): Stdio {
  return {
    input: async function* () {},
    file: async function* () {},
    isRegularFile: async () => true,
    wholeFile: async () => Buffer.alloc(0),
    write: () => null,
    drained: async () => {},
    writeError: () => {},
    inputIsTerminal: false,
    outputIsTerminal: false,
    errorIsTerminal: false,
    outputClosed: new AbortController().signal,
    ...given,
  }
}

/** Runs a command in this process. The command cannot reach any broker, and its disk contains only the given files. */
export async function run(args: readonly string[], files: Readonly<Record<string, Buffer>> = {}) {
  const out: Buffer[] = []
  const err: string[] = []
  const disk = diskWith(files)
  const streams = fakeStreams({
    file: async function* (path) {
      yield disk.readFile(path)
    },
    wholeFile: async (path) => disk.readFile(path),
    write: (bytes) => {
      out.push(Buffer.from(bytes as string))
      return null
    },
    writeError: (text) => void err.push(text),
  })
  const failToConnect = async (bootstrap: string): Promise<never> => {
    throw new BrokersUnreachableError(`Cannot reach any broker (${bootstrap})`)
  }
  const { signal } = new AbortController()
  const code = await runCommand(args, { streams, clock: systemClock, disk, signal, openClient: failToConnect })
  return { code, out: Buffer.concat(out).toString(), err: err.join('') }
}

interface InMemory {
  readonly time: FakeTime
  readonly network: MemoryNetwork
  /** Interrupts the command. */
  readonly signal?: AbortSignal
  /** Whether `text` includes the line in which a destructive command names its cluster. Default: false. */
  readonly showsCluster?: boolean
  readonly runShell?: CommandContext['runShell']
  /** Aborted when the reader of the output leaves. */
  readonly outputClosed?: AbortSignal
  readonly errorIsTerminal?: boolean
  /** Whether each write to standard output rejects. */
  readonly isOutputBroken?: boolean
}

/** Runs a command against the broker named `own` on an in-memory network. `text` contains both output streams. */
export function runInMemory(cluster: InMemory, args: readonly string[], disk?: MemoryDisk) {
  return cluster.time.until(startInMemory(cluster, args, disk))
}

/**
 * Returns a command line for a cluster whose time advances by itself. A command must exit with `code`. Spaces in its
 * output are squeezed.
 */
export function commandLine(cluster: InMemory) {
  return async (line: string, { code = 0, file = '' } = {}): Promise<string> => {
    const disk = new MemoryDisk()
    disk.replaceFile('/file', Buffer.from(file))
    const outcome = await startInMemory(cluster, line.split(' '), disk)
    assert.equal(outcome.code, code, `${line}: ${outcome.text}`)
    return outcome.text.replaceAll(/ +/g, ' ').replaceAll(/^ | $/gm, '')
  }
}

async function startInMemory(
  {
    time,
    network,
    runShell,
    outputClosed = new AbortController().signal,
    showsCluster = false,
    errorIsTerminal = false,
    isOutputBroken = false,
    signal = new AbortController().signal,
  }: InMemory,
  args: readonly string[],
  disk = new MemoryDisk(),
): Promise<{ code: number; text: string }> {
  let text = ''
  const write = (more: string | Uint8Array): null => {
    if (showsCluster || more !== 'Cluster: own:9092\n') text += String(more)
    return null
  }
  const ports = { network: network.join('operator'), clock: time, timers: time, random: seededRandom(1) }
  const context = {
    streams: fakeStreams({
      write: isOutputBroken ? () => Promise.reject(new Error('Broken')) : write,
      writeError: write,
      outputClosed,
      errorIsTerminal,
      wholeFile: async (path) => disk.readFile(path),
    }),
    clock: time,
    disk,
    signal,
    ...(runShell && { runShell }),
    openClient: (bootstrap: string) => openClient({ bootstrap, ports }),
  }
  const option = args[0] === 'kafka-script' ? '--bootstrap-server' : '--bootstrap'
  const code = await runCommand([...args, option, 'own:9092'], context)
  return { code, text }
}

function diskWith(files: Readonly<Record<string, Buffer>>): MemoryDisk {
  const disk = new MemoryDisk()
  for (const [path, bytes] of Object.entries(files)) {
    disk.makeDirectory(path.slice(0, path.lastIndexOf('/')))
    disk.replaceFile(path, bytes)
  }
  return disk
}
