/** Asks systemd about the two services of a host, and controls them. */
import type { Machine } from './machine.ts'

export type ServiceName = 'ottla' | 'etcd'

export interface Service {
  readonly isInstalled: boolean
  /** Also true while the service starts, as etcd does until it has a quorum. */
  readonly isRunning: boolean
}

export async function serviceOf(machine: Machine, name: ServiceName): Promise<Service> {
  const lines = (await systemctl(machine, 'show', '--property=LoadState,ActiveState', name)).split('\n')
  return {
    isInstalled: lines.includes('LoadState=loaded'),
    isRunning: lines.includes('ActiveState=active') || lines.includes('ActiveState=activating'),
  }
}

/** Returns the id that systemd has given to this run of the service, or null if the service does not run. */
export async function invocationOf(machine: Machine, name: ServiceName): Promise<string | null> {
  if (!(await serviceOf(machine, name)).isRunning) return null
  return await systemctl(machine, 'show', '--property=InvocationID', name)
}

export async function systemctl(machine: Machine, ...args: readonly string[]): Promise<string> {
  const { isOk, output } = await machine.run('systemctl', args)
  if (!isOk) throw new Error(`"systemctl ${args.join(' ')}" has failed: ${output}`)
  return output
}
