/** Runs the packed package of this clone, or of the last release, with `ottla start`. */
import { readFileSync, rmSync } from 'node:fs'
import { systemClock, systemTimers } from '@ottla/base/time'
import { untilServing } from '../../../../tests/support/apache-kafka.ts'
import { BrokerProcess } from '../../../../tests/support/broker-process.ts'
import { reserveAddress } from '../../../../tests/support/ports.ts'
import { CommandError } from '../child.ts'
import { OTTLA, type RELEASE } from '../row.ts'
import type { Workbench } from '../workbench.ts'
import { installClone, installLastRelease } from './packed.ts'
import { COMMON_SETTINGS, type LiveBroker, type StartOptions, type System } from './system.ts'
import { interBrokerTlsSettings, tlsSettings } from './tls.ts'

const HOST = '127.0.0.1'
const STOP_MS_MAX = 120_000
/** The number of broker log lines included in error messages. The log contains only warnings and errors. */
const LOG_LINES_SHOWN = 40
/** A replica that has left the ISR would flatter the figures, and no load of the bench may cause that. */
const SICK_DISK = /log-directory\.(slow|hung)\b/
const LONGEST_TURN = /^ottla_event_loop_turn_max_milliseconds (\S+)$/m

export interface OttlaSystem extends System {
  /** Resolves with the path of the `ottla` command. */
  install(): Promise<string>
}

export function ottlaSystem(bench: Workbench, name: typeof OTTLA | typeof RELEASE): OttlaSystem {
  const install = async (): Promise<string> => {
    const { command, origin } = await (name === OTTLA ? installClone() : installLastRelease())
    bench.noteVersion(name, `${origin} on Node ${process.versions.node}`)
    return command
  }
  const system = {
    name,
    topicSettings: { default: {}, synced: {}, cached: { 'write.caching': 'true' } },
    install: () => bench.once(name, install),
    start: async (options: StartOptions = {}): Promise<LiveBroker> =>
      await startOttla(bench, { ...options, system, command: await system.install() }),
  }
  return system
}

/** Returns the longest turn of the broker's event loop since the previous call, in ms. */
export async function takeLongestTurnMs(httpUrl: string): Promise<number> {
  const found = LONGEST_TURN.exec(await (await fetch(`${httpUrl}/metrics`)).text())
  if (found === null) throw new CommandError('The metrics do not have the longest turn of the event loop')
  return Number(found[1])
}

/** `wrapper` is a prefix of the command line. */
export async function startOttla(
  bench: Workbench,
  options: StartOptions & { system: System; command: string; wrapper?: readonly string[] },
): Promise<LiveBroker> {
  const { directory = bench.newPath(), isComplete = false, brokers = 1, system, wrapper = [] } = options
  const tlsAddress = isComplete ? await reserveAddress() : null
  const secured = isComplete
    ? { ...(await tlsSettings(bench)), listeners: `PLAINTEXT://${HOST}:0,SSL://${tlsAddress}` }
    : {}
  const interBroker = options.replicatesOverTls === true ? await interBrokerTlsSettings(bench) : {}
  const args = [
    ...['--log-level', 'warn'],
    ...(isComplete ? ['--http', `${HOST}:0`] : []),
    ...(brokers === 1 ? [] : ['--brokers', `${brokers}`]),
    ...Object.entries({ ...COMMON_SETTINGS, ...secured, ...interBroker, ...options.settings }).flatMap(
      ([key, value]) => ['--set', `${key}=${value}`],
    ),
  ]
  const startedMs = systemClock.monotonicMs()
  const broker = await BrokerProcess.start({
    dataDir: directory,
    ottla: options.command,
    wrapper,
    args,
    ...(isComplete ? { listen: null } : {}),
  })
  const log = (): string => broker.logLines.slice(-LOG_LINES_SHOWN).join('\n')
  const port = Number(broker.bootstrap.split(',')[0]!.split(':')[1])
  if (!(await untilServing({ host: HOST, port }, () => broker.isRunning))) {
    await broker.kill()
    throw new CommandError(`The broker does not respond. ${log()}`)
  }
  return {
    system,
    readyMs: systemClock.monotonicMs() - startedMs,
    pids: brokers === 1 ? [broker.pid] : childrenOf(broker.pid),
    bootstrap: broker.bootstrap,
    tlsAddress,
    httpUrl: isComplete ? broker.httpUrl : null,
    logDirectory: directory,
    failureOutput: () => (broker.isRunning && !broker.logLines.some((line) => SICK_DISK.test(line)) ? null : log()),
    signal: (name) => broker.signal(name),
    [Symbol.asyncDispose]: async () => {
      await stop(broker)
      if (options.keepsData !== true) rmSync(directory, { recursive: true, force: true })
    },
  }
}

function childrenOf(pid: number): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ').map(Number)
}

async function stop(broker: BrokerProcess): Promise<void> {
  const killing = systemTimers.after(STOP_MS_MAX, () => broker.signal('SIGKILL'))
  // A paused process handles SIGTERM only after it has been resumed.
  broker.signal('SIGCONT')
  await broker.stop()
  killing.cancel()
}
