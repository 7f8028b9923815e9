/** Implements `ottla streams reset`. */
import { printable } from '@ottla/base'
import { planReset } from '@ottla/streams/reset'
import { type BrokerOptions, type CommandContext, print } from '../context.ts'
import { NOTHING_DELETED } from '../output.ts'

export async function reset(
  context: CommandContext,
  applicationId: string,
  options: BrokerOptions & { readonly state?: string; readonly dryRun?: boolean },
): Promise<void> {
  await using client = await context.openClient(options.bootstrap)
  const plan = await planReset(client, { applicationId, state: options.state, signal: context.signal })
  const items = [...(plan.group === null ? [] : [`group ${plan.group}`]), ...plan.topics.map((name) => `topic ${name}`)]
  const lines = (verb: string): string => items.map((item) => `${verb} ${printable(item)}\n`).join('')
  if (options.dryRun === true) return await print(context, lines('Would delete') + NOTHING_DELETED)
  await plan.execute()
  await print(context, lines('Deleted'))
}
