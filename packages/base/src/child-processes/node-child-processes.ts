/**
 * Implements ChildProcesses with `node:child_process`. This file contains both the parent's side and the child's side.
 */
import { fork } from 'node:child_process'
import { assert } from '../assert.ts'
import type { ChildProcess, ChildProcesses, ParentChannel } from './child-processes.ts'

/** The file descriptor of standard error. */
const STDERR = 2

class NodeChildProcesses implements ChildProcesses {
  start(module: URL, label: string): ChildProcess {
    // Suppress the warning that `node:ffi` is experimental, which Node prints on every startup.
    const execArgv = [...process.execArgv, '--disable-warning=ExperimentalWarning']
    const child = fork(module, [label], { execArgv, stdio: ['ignore', STDERR, STDERR, 'ipc'] })
    const ended = new Promise<string>((resolve) => {
      const end = (how: string): void => {
        // The child's last messages may arrive after its exit event.
        if (child.connected) child.once('disconnect', () => resolve(how))
        else resolve(how)
      }
      child.once('exit', (code, signal) => end(signal ?? `exit code ${code}`))
      child.on('error', (error) => child.pid === undefined && resolve(error.message))
    })
    return {
      pid: child.pid,
      channel: {
        post: (message) => void (child.connected && child.send(message as object, () => {})),
        listen: (onMessage) => void child.on('message', onMessage),
      },
      ended,
      kill: () => void child.kill('SIGKILL'),
    }
  }
}

export const nodeChildProcesses: ChildProcesses = new NodeChildProcesses()

/**
 * Returns the channel to the parent process. Called by the child's module. If the parent exits for any reason, the
 * child is killed, so that it is never orphaned.
 */
export function parentChannel(): ParentChannel {
  const sendNow = process.send?.bind(process)
  assert(sendNow !== undefined, 'This module must run in a child process')
  const die = (): void => void process.kill(process.pid, 'SIGKILL')
  const send = (message: unknown, sent: () => void): void => {
    if (process.connected) sendNow(message, undefined, undefined, sent)
  }
  process.once('disconnect', die)
  return {
    post: (message) => send(message, () => {}),
    listen: (onMessage) => void process.on('message', onMessage),
    end: (message) => {
      process.off('disconnect', die)
      send(message, () => process.disconnect?.())
    },
  }
}
