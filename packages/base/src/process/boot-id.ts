/**
 * Reads the boot id of the machine, which changes at each boot. If it is unchanged, the machine has not restarted, so
 * data that a killed process had written but not synced is still in the page cache. An id that changes without a boot
 * only costs a cautious recovery; an id that survives a boot could hide lost data.
 */
import { fs, os } from '../node-modules.ts'

const PROGRAM_MS_MAX = 2000
const WINDOWS_KEY = 'HKLM\\SYSTEM\\CurrentControlSet\\Control\\Session Manager\\Memory Management\\PrefetchParameters'

/** The sources of a boot id. */
export interface BootSystem {
  readonly platform: string
  readFile(path: string): string
  /** Returns the output of a program. Throws if it fails. */
  run(program: string, args: readonly string[]): string
  hostName(): string
  /** The wall-clock time of the boot. */
  bootMs(): number
}

/**
 * Returns the boot id, or null if the system has none, or it cannot be read. On macOS and Windows, this waits for a
 * child process.
 */
export function bootId(system: BootSystem = thisSystem()): string | null {
  try {
    if (system.platform === 'win32') return windowsBootId(system)
    if (system.platform === 'darwin')
      return system.run('/usr/sbin/sysctl', ['-n', 'kern.bootsessionuuid']).trim() || null
    return system.readFile('/proc/sys/kernel/random/boot_id').trim() || null
  } catch {
    return null
  }
}

/**
 * Windows counts its boots in the registry. A power failure can undo the last increment, and a machine without a
 * working clock can compute the same boot time twice, so the id has both. The host name distinguishes machines.
 */
function windowsBootId(system: BootSystem): string | null {
  const program = `${process.env['SystemRoot'] ?? 'C:\\Windows'}\\System32\\reg.exe`
  const count = /REG_DWORD\s+(0x[\da-f]+)/i.exec(system.run(program, ['query', WINDOWS_KEY, '/v', 'BootId']))?.[1]
  return count === undefined ? null : `${system.hostName()}-${Number(count)}-${Math.floor(system.bootMs() / 10_000)}`
}

function thisSystem(): BootSystem {
  return {
    platform: process.platform,
    readFile: (path) => fs.readFileSync(path, 'utf8'),
    run: (program, args) =>
      process.getBuiltinModule('node:child_process').execFileSync(program, args, {
        encoding: 'utf8',
        stdio: ['ignore', 'pipe', 'ignore'],
        timeout: PROGRAM_MS_MAX,
        windowsHide: true,
      }),
    hostName: () => os.hostname(),
    bootMs: () => Date.now() - os.uptime() * 1000,
  }
}
