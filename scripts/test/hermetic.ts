/**
 * Enforces that unit tests are hermetic: they start no process and connect to no other host, so they need no installed
 * tool and no download. This guards against mistakes in tests and is not a sandbox: it does not cover worker threads.
 */
import childProcess from 'node:child_process'
import { syncBuiltinESMExports } from 'node:module'
import { Socket } from 'node:net'

const PROCESS_STARTERS = ['spawn', 'spawnSync', 'exec', 'execSync', 'execFile', 'execFileSync', 'fork'] as const
/** The programs of macOS and Windows from which a broker reads the boot id. */
const BOOT_ID_READERS = /^\/usr\/sbin\/sysctl$|\\System32\\reg\.exe$/
/** Marks the process with which a broker in a container tests its system call filter. */
const FILTER_TRIAL = '// ottla: trial of the system call filter'
const LOOPBACK = /^(localhost|127(\.\d+){3}|::1|0\.0\.0\.0|::)$/

/**
 * Makes each violation throw an error. The error is also passed to `onViolation`, because the code under test may catch
 * it.
 */
export function forbidExternalAccess(onViolation: (error: Error) => void): void {
  const forbid = (action: string): never => {
    const error = new Error(`A unit test cannot ${action}. Move its file to another tier in scripts/test/tiers.ts`)
    onViolation(error)
    throw error
  }
  for (const name of PROCESS_STARTERS) {
    const start = childProcess[name]
    Reflect.set(childProcess, name, (command: string, ...rest: unknown[]) =>
      BOOT_ID_READERS.test(command) || `${rest[0]}`.includes(FILTER_TRIAL)
        ? Reflect.apply(start, childProcess, [command, ...rest])
        : forbid(`start "${command}"`),
    )
  }
  syncBuiltinESMExports()

  const { connect } = Socket.prototype
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
    const host = hostOf(args.flat())
    if (!LOOPBACK.test(host)) forbid(`connect to ${host}`)
    return Reflect.apply(connect, this, args)
  }
}

/**
 * Extracts the host from the arguments of `connect`, which may be an options object, a port and a host, or a socket
 * path.
 */
function hostOf([first, second]: readonly unknown[]): string {
  const host = typeof first === 'object' && first !== null && 'host' in first ? first.host : second
  return typeof host === 'string' ? host : 'localhost'
}
