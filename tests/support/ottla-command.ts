/** Runs `ottla` commands in the test's process, against the test's broker. */
import assert from 'node:assert/strict'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { type Client, openClient } from '@ottla/client'
import type { BrokerConnection } from '@ottla/client/connection'
import { ConnectionClosedError } from '@ottla/client/errors'
import { hastyPorts } from './instant-timers.ts'

export interface Expected {
  /** The expected exit code. Default: 0. */
  readonly code?: number
  /** The content of every file that the command reads, and of standard input. */
  readonly file?: string
  /** Whether the client's sleeps return immediately, so that a long wait takes little test time. */
  readonly isHasty?: boolean
  /** Whether to drop the response to the first change after the brokers have applied it. */
  readonly dropsResponse?: boolean
  /** A file that the command can open, by its path. */
  readonly files?: Readonly<Record<string, string | Buffer>>
  /** Called with the command's accumulated output. */
  readonly onOutput?: (text: string) => void
}

/** Returns the command's output, including errors. The command must end with the expected exit code. */
export type OttlaCommand = (args: readonly string[], expected?: Expected) => Promise<string>

/** Creates a command runner for a broker. `bootstrap` is null for commands that need no broker. */
export function ottlaAt(bootstrap: string | null): OttlaCommand {
  return async (
    args,
    { code: expectedCode = 0, file = '', isHasty = false, dropsResponse = false, files = {}, onOutput = () => {} } = {},
  ) => {
    const out: Buffer[] = []
    const streams = fakeStreams({
      wholeFile: async (path) => {
        // If no default content (`file`) is given, only the paths in `files` can be read.
        return file === '' && Object.keys(files).length > 0 ? disk.readFile(path) : Buffer.from(file)
      },
      file: async function* (path) {
        yield disk.readFile(path)
      },
      input: async function* () {
        yield Buffer.from(file)
      },
      write: (bytes) => {
        out.push(Buffer.from(bytes as string))
        onOutput(Buffer.concat(out).toString())
        return null
      },
      writeError: (text) => {
        // A destructive command names its cluster, whose address differs in each run.
        if (/^(Cluster|Registry): \S+:\d+\S*\n$/.test(text)) return
        out.push(Buffer.from(text))
        onOutput(Buffer.concat(out).toString())
      },
    })
    const { signal } = new AbortController()
    const ports = isHasty ? hastyPorts() : {}
    const open = async (at: string) => {
      const client = await openClient({ bootstrap: at, ports })
      if (dropsResponse) loseFirstChange(client)
      return client
    }
    const disk = new MemoryDisk()
    for (const [path, text] of Object.entries(files)) disk.replaceFile(path, Buffer.from(text))
    const context = { streams, clock: systemClock, disk, signal, openClient: open }
    const code = await runCommand(bootstrap === null ? args : [...args, '--bootstrap', bootstrap], context)
    const text = Buffer.concat(out).toString()
    assert.equal(code, expectedCode, `ottla ${args.join(' ')}: ${text}`)
    return text
  }
}

function loseFirstChange({ connections }: Client): void {
  const { any, to } = connections
  let isLost = false
  const losing = (connection: BrokerConnection): BrokerConnection => {
    const request = async (...values: Parameters<BrokerConnection['request']>): Promise<unknown> => {
      const response = await connection.request(...values)
      if (isLost) return response
      isLost = true
      throw new ConnectionClosedError('The response was lost')
    }
    return new Proxy(connection, { get: (target, name) => (name === 'request' ? request : Reflect.get(target, name)) })
  }
  Object.assign(connections, {
    any: async (options: Parameters<typeof any>[0]) => {
      const connection = await any.call(connections, options)
      return options?.lane === 'change' ? losing(connection) : connection
    },
    to: async (...[nodeId, lane, abort]: Parameters<typeof to>) => {
      const connection = await to.call(connections, nodeId, lane, abort)
      return lane === 'change' ? losing(connection) : connection
    },
  })
}
