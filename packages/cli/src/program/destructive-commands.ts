/**
 * Makes the commands that delete or discard something name their cluster above their confirmation. The address goes to
 * standard error, because scripts read standard output.
 */
import { printable } from '@ottla/base'
import type { Stdio } from '@ottla/base/terminal'
import type { CommandContext } from '../context.ts'

export const DESTRUCTIVE_COMMANDS: readonly string[] = [
  'acl remove',
  'broker unregister',
  'group delete',
  'group delete-offsets',
  'group reset-offsets',
  'link delete',
  'link promote',
  'schema delete',
  'streams reset',
  'telemetry delete',
  'topic delete',
  'topic delete-records',
  'transaction abort',
  'user remove',
]

export function isDestructive(
  command: string,
  options: Readonly<Partial<Record<'prune' | 'remove' | 'execute' | 'unclean' | 'deleteReplayed', unknown>>>,
): boolean {
  if (command === 'apply') return options.prune !== undefined
  if (command === 'broker strays') return options.remove === true
  if (command === 'cluster elect-leaders') return options.unclean === true
  if (command === 'cluster restart') return options.execute === true
  if (command === 'group replay-dead-letters') return options.deleteReplayed === true
  return DESTRUCTIVE_COMMANDS.includes(command)
}

/**
 * Returns a context that prints the address of the first cluster or registry that it connects to, before its first
 * output.
 */
export function namingCluster(context: CommandContext): CommandContext {
  let target: string | null = null
  let hasNamed = false
  const onTarget = (kind: string, address: string): void => {
    target ??= `${kind}: ${printable(address)}\n`
  }
  const write: Stdio['write'] = (text) => {
    if (target !== null && !hasNamed) context.streams.writeError(target)
    hasNamed = target !== null
    return context.streams.write(text)
  }
  const openClient: CommandContext['openClient'] = async (bootstrap, settings) => {
    onTarget('Cluster', bootstrap)
    return await context.openClient(bootstrap, settings)
  }
  return { ...context, streams: { ...context.streams, write }, openClient, onTarget }
}
