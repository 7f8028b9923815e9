/** One `ottla serve` in its own process, on a free port. */
import { Child } from './child.ts'
import { OTTLA } from './processes.ts'

export type ServiceProcess = Child & { readonly url: string }

/** `args` begin with the name of the service. Resolves when the service is ready. */
export async function startService(args: readonly string[]): Promise<ServiceProcess> {
  const child = new Child([OTTLA, 'serve', '--listen', '127.0.0.1:0', ...args])
  const [, url] = await child.untilPrinted(/^ready (\S+)/)
  return Object.assign(child, { url: url! })
}
