/**
 * Whether Node's inspector is active in this process, through `--inspect` or SIGUSR1. A debugger may then pause the process at any time.
 */
export async function isDebugged(): Promise<boolean> {
  // Loaded lazily, because loading takes a few milliseconds.
  const { url } = await import('node:inspector')
  return url() !== undefined
}
