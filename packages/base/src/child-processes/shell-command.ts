/** Runs an operator's command line in the system's shell, with the standard streams of this process. */
import { spawn } from 'node:child_process'

/** Adds `variables` to the environment. Resolves to null if the command succeeds, and otherwise to how it has ended. */
export function runShellCommand(command: string, variables: Readonly<Record<string, string>>): Promise<string | null> {
  return new Promise((resolve) => {
    const child = spawn(command, { shell: true, stdio: 'inherit', env: { ...process.env, ...variables } })
    child.once('exit', (code, signal) => resolve(code === 0 ? null : (signal ?? `exit code ${code}`)))
    child.once('error', (error) => resolve(error.message))
  })
}
