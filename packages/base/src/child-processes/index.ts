/** The interface for starting child processes. */
export type { ChildProcess, ChildProcesses } from './child-processes.ts'
export { isDebugged } from './debugger.ts'
export { nodeChildProcesses, parentChannel } from './node-child-processes.ts'
export { runShellCommand } from './shell-command.ts'
