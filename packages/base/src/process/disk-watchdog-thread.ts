/**
 * The entry point of the thread of disk-watchdog.ts. It logs a blocked call, and has the probes answered while that
 * lasts.
 */
import type { ChildProcess } from 'node:child_process'
import { resolve, sep } from 'node:path'
import { BlockingCalls } from '../disk/blocking-calls.ts'
import { NodeLogger } from '../logging/node-logger.ts'
import { serveBackgroundThread } from '../threads/node-background-thread.ts'
import { systemClock } from '../time/clock.ts'
import { BLOCKED_MS_MAX, BlockedCall, CHECK_INTERVAL_MS } from './blocked-call.ts'
import type { WatchdogData, WatchedBroker } from './disk-watchdog.ts'

serveBackgroundThread((host) => {
  const { memory, log } = host.data as WatchdogData
  const logger = new NodeLogger({ clock: systemClock, ...log }, log.fields)
  let brokers: readonly WatchedBroker[] = []
  host.onMessage = (message) => {
    brokers = message as WatchedBroker[]
  }
  const onBlocked = (given: string) => {
    const path = resolve(given)
    const directory = brokers
      .flatMap((one) => one.directories)
      .find((one) => (path + sep).startsWith(resolve(one) + sep))
    // This comes first, because the log may be on the same disk.
    const responders = brokers.map(({ probeDescriptor }) => startResponder(probeDescriptor, directory ?? path))
    logger.error(
      'A disk blocks this broker, so it serves none of its partitions, and other in-sync replicas take over. Check whether the file system is frozen, or the disk hangs; the broker recovers automatically when the disk responds',
      { event: 'log-directory.hung', directory, path, timeoutMs: BLOCKED_MS_MAX },
    )
    return (blockedMs: number): void => {
      for (const responder of responders) responder?.kill('SIGKILL')
      logger.info('The disk of a log directory responds again', {
        event: 'log-directory.responsive',
        directory,
        blockedMs,
      })
    }
  }
  const call = new BlockedCall({ calls: new BlockingCalls(memory), onBlocked })
  setInterval(() => call.check(), CHECK_INTERVAL_MS)
})

/** A thread could not stop accepting without closing the broker's socket. A process has its own descriptor for it. */
function startResponder(descriptor: number | null, directory: string): ChildProcess | null {
  if (descriptor === null) return null
  try {
    const { fork } = process.getBuiltinModule('node:child_process')
    return fork(new URL('./probe-responder.ts', import.meta.url), [directory], {
      // The responder must not run the agents or the inspector of this process, or write a compile cache to the disk.
      execArgv: [],
      env: { ...process.env, NODE_OPTIONS: '', NODE_DISABLE_COMPILE_CACHE: '1' },
      stdio: ['ignore', 'ignore', 'ignore', descriptor, 'ipc'],
    }).on('error', () => {})
  } catch {
    return null
  }
}
