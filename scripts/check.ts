/** `npm run check`: runs the checks in parallel: types, Biome, and tidy/, which enforces this project's own rules. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { ROOT } from './test/tiers.ts'

/** The names of the checks' npm scripts. */
export const CHECK_SCRIPTS = ['check:types', 'check:tidy', 'check:lint']

/** Returns the command that runs an npm script. On Windows `npm` is a batch file, which only the shell can start. */
export function npmScript(name: string): [string, ...string[]] {
  const command: [string, ...string[]] = ['npm', 'run', '--silent', name]
  return process.platform === 'win32' ? ['cmd', '/d', '/c', ...command] : command
}

if (import.meta.main) {
  const exits = CHECK_SCRIPTS.map(npmScript).map(([command, ...args]) =>
    once(spawn(command, args, { cwd: ROOT, stdio: 'inherit' }), 'exit'),
  )
  process.exitCode = (await Promise.all(exits)).every(([code]) => code === 0) ? 0 : 1
}
