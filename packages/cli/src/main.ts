/** The entry point of the command-line tool, which handles the process's arguments, signals and exit code. */
// biome-ignore-all lint/style/noRestrictedGlobals: A program handles its arguments, signals and exit code.
import { NodeDisk } from '@ottla/base/disk'
import { NodeNetwork } from '@ottla/base/network'
import { ExitDeadline, endProcess, onTerminationSignal } from '@ottla/base/process'
import { holdProcess, processStdio } from '@ottla/base/terminal'
import { systemClock, systemTimers } from '@ottla/base/time'
import { securedNetwork } from '@ottla/base/tls'
import { readClustersFile } from './connection/named-clusters.ts'
import type { CommandContext } from './context.ts'
import { runCommand } from './run.ts'

const disk = new NodeDisk()
const streams = processStdio()
const hold = holdProcess()
const interrupt = new AbortController()

onTerminationSignal(() => interrupt.abort(new Error('Interrupted')), { process, timers: systemTimers })

const openTerminal: CommandContext['openTerminal'] = async (listener) =>
  (await import('@ottla/base/terminal')).openTerminal(listener)

const readSecretLine: CommandContext['readSecretLine'] = async () =>
  (await import('@ottla/base/terminal')).readSecretLine(interrupt.signal)

const openPrompt: CommandContext['openPrompt'] = async (onInterrupt) =>
  (await import('@ottla/base/terminal')).openPrompt(onInterrupt)

const running = runCommand(process.argv.slice(2), {
  streams,
  clock: systemClock,
  disk,
  signal: AbortSignal.any([interrupt.signal, streams.outputClosed]),
  openClient: async (bootstrap, { tls, ...settings } = {}) => {
    const { openClient } = await import('@ottla/client')
    const options = { bootstrap, clientId: 'ottla-cli', ...settings }
    const secured = tls === undefined ? {} : { ports: { network: securedNetwork(new NodeNetwork(), tls) } }
    return await openClient({ ...options, ...secured }, { signal: interrupt.signal })
  },
  clustersFile: () => readClustersFile(disk, process.env),
  environment: process.env,
  runShell: async (command, variables) => {
    const { runShellCommand } = await import('@ottla/base/child-processes')
    return await runShellCommand(command, variables)
  },
  openMachine: async () => (await import('@ottla/setup')).nodeMachine,
  exitDeadline: (options) => new ExitDeadline(options),
  ...(streams.inputIsTerminal ? { readSecretLine, openPrompt } : {}),
  ...(streams.inputIsTerminal && streams.outputIsTerminal ? { openTerminal } : {}),
})
void running.then((exitCode) => {
  hold.release()
  endProcess(exitCode)
})
