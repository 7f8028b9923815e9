/**
 * Detects that another build was installed while this process runs. The names of the package's files end with a build
 * id (packages/ottla/build.ts), so a process never loads code of another build. It fails to load the code that it has
 * not needed before.
 */
import { fs } from './node-modules.ts'

const FILE_OF_BUILD = /-[0-9a-f]{8}\d*\.cjs$/

export const RESTART_ADVICE =
  'Another version of Ottla was installed while this process was running, so it must be restarted'

/**
 * Whether the file that this code was loaded from is gone. Always false for the sources, and for an application's
 * bundle.
 */
export function isInstallationReplaced(moduleUrl = import.meta.url): boolean {
  return FILE_OF_BUILD.test(moduleUrl) && !fs.existsSync(new URL(moduleUrl))
}
