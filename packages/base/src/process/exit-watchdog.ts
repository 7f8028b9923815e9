/**
 * The entry point of the process that watches its parent's shutdown (exit-deadline.ts). It logs a step that takes long,
 * kills the parent if the step exceeds its limit, and exits as soon as the parent is gone.
 */
import { deferred } from '../deferred.ts'
import { NodeLogger } from '../logging/node-logger.ts'
import { fs } from '../node-modules.ts'
import { systemClock } from '../time/clock.ts'
import { systemTimers } from '../time/node-timers.ts'
import type { WatchedStep } from './exit-deadline.ts'

const PARENT_STDERR = 3
const POLL_MS = 10
/** How long the kill waits for its log line to be written. */
const WRITE_MS_MAX = 2_000
/** A longer gap between two polls counts as this long, so that a pause of the whole machine kills no process. */
const GAP_MS_MAX = 1_000
/** The interval of the warnings. They name the step even if a service manager kills the parent first. */
const WARNING_MS = 20_000

interface Wait extends WatchedStep {
  waitedMs: number
  warnings: number
}

async function watch(parent: number): Promise<void> {
  let wait = null as Wait | null
  process.on('message', (step) => {
    wait = { ...(step as WatchedStep), waitedMs: 0, warnings: 0 }
  })
  // A closed channel does not mean that the parent is gone: Node closes it before the last stages of its exit.
  for (let gapMs = 0; isRunning(parent);) {
    if (wait !== null && isOverdue(wait, gapMs)) return await kill(parent, wait)
    const startMs = systemClock.monotonicMs()
    await systemTimers.sleep(POLL_MS)
    gapMs = Math.min(systemClock.monotonicMs() - startMs, GAP_MS_MAX)
  }
}

/** The parent's id changes as soon as it has exited, but not on Windows, and not in every runtime. */
function isRunning(parent: number): boolean {
  try {
    return process.ppid === parent && process.kill(parent, 0)
  } catch {
    return false
  }
}

/** Adds to the time of the step, and warns if that is due. */
function isOverdue(wait: Wait, gapMs: number): boolean {
  wait.waitedMs += gapMs
  if (wait.waitedMs >= (wait.warnings + 1) * WARNING_MS) {
    wait.warnings++
    loggerOf(wait).warn(`The shutdown is still waiting for ${wait.what}; no action is needed yet`, {
      event: 'shutdown.waiting',
    })
  }
  return wait.waitedMs >= wait.killAfterMs
}

/** Logs first, because a container or a systemd service ends with its main process. */
async function kill(parent: number, wait: Wait): Promise<void> {
  const written = deferred<void>()
  loggerOf(wait, written.resolve).error(
    `The process is blocked while waiting for ${wait.what}; killing it. Check the disks, and report this if they are healthy`,
    { event: 'shutdown.killed' },
  )
  await Promise.race([written.promise, systemTimers.sleep(WRITE_MS_MAX)])
  if (isRunning(parent)) process.kill(parent, 'SIGKILL')
}

/** The logger writes asynchronously, because a full pipe may be the very thing that blocks the parent. */
function loggerOf({ log: { level, format, fields }, waitedMs }: Wait, onWritten = (): void => {}): NodeLogger {
  const write = (line: string): void => fs.write(PARENT_STDERR, line, () => onWritten())
  return new NodeLogger({ clock: systemClock, level, format, write }, { ...fields, waitedMs: Math.round(waitedMs) })
}

// An ordinary exit would wait for a blocked write.
void watch(Number(process.argv[2])).finally(() => process.kill(process.pid, 'SIGKILL'))
