/**
 * Whether Node's inspector is active in this process, through `--inspect` or SIGUSR1. A debugger may then pause the
 * process at any time.
 */
export async function isDebugged(): Promise<boolean> {
  // The inspector module is loaded lazily, because loading it takes a few milliseconds.
  const { url } = await import('node:inspector')
  return url() !== undefined
}
