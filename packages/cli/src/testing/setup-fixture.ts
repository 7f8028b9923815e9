/** Runs `ottla setup` on a fake machine. */
import { MemoryDisk } from '@ottla/base/disk'
import type { FakeHost } from '@ottla/setup/testing/fake-hosts.ts'
import type { CommandContext } from '../context.ts'
import { runCommand } from '../run.ts'
import { fakeStreams } from './cli-fixture.ts'

export interface SetupRun extends Partial<CommandContext> {
  /** The chunks of standard input. */
  readonly input?: Iterable<string>
  /** The write of the text that matches fails. */
  readonly failsAt?: RegExp
}

/** `text` has both output streams, with the paths of POSIX. */
export async function setupOn(host: FakeHost, line: string, { input = [], failsAt, ...more }: SetupRun = {}) {
  let text = ''
  const write = (chunk: string | Uint8Array): null => {
    text += chunk
    return null
  }
  async function* bytesOf(chunks: Iterable<string>) {
    for (const chunk of chunks) yield Buffer.from(chunk)
  }
  const code = await runCommand(['setup', ...line.trim().split(' ')], {
    streams: fakeStreams({
      write: (chunk) => (failsAt?.test(`${chunk}`) ? Promise.reject(new Error('ENOSPC')) : write(chunk)),
      writeError: write,
      input: () => bytesOf(input),
      wholeFile: async (path) => Buffer.from(host.read(path)!),
      file: (path) => bytesOf([host.read(path)!]),
    }),
    clock: host.clock,
    disk: new MemoryDisk(),
    signal: new AbortController().signal,
    openClient: () => Promise.reject(new Error('No broker answers')),
    askBroker: host.askBroker,
    openMachine: async () => host,
    ...more,
  })
  return { code, text: text.replaceAll(/\b[A-Z]:\\|\\/g, '/') }
}
