/**
 * Reads the boot id of the machine, which changes at each boot. If it is unchanged, the machine has not restarted, so data that a killed
 * process had written but not synced is still in the page cache.
 */
import { fs } from '../node-modules.ts'

/** Returns the boot id, or null if the system has none. Only Linux provides one. */
export function bootId(): string | null {
  try {
    return fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim() || null
  } catch {
    return null
  }
}
