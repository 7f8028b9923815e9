/** Whether Node's debugger is open in this process, by `--inspect` or SIGUSR1. It may then stop the process at any time. */
export async function isDebugged(): Promise<boolean> {
  // Loaded when it is first asked for, because that takes some milliseconds.
  const { url } = await import('node:inspector')
  return url() !== undefined
}
