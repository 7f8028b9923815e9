/**
 * Parses the options --set NAME=VALUE and --unset NAME, and applies them to the settings of topics, groups and brokers.
 */

import type { Client } from '@ottla/client'
import { type ConfigChange, type ConfigResource, describeConfigs, incrementalAlterConfigs } from '@ottla/client/admin'
import { retryChange } from '@ottla/insight/changes'
import { type CommandContext, print } from '../context.ts'
import { throwFirst } from '../exit-codes.ts'
import { parsePair, UsageError } from './arguments.ts'

/** Throws UsageError if neither option is given. */
export function changesOf(options: { set?: readonly string[]; unset?: readonly string[] }): ConfigChange[] {
  const set = (options.set ?? [])
    .map(parsePair)
    .map(([name, value]): ConfigChange => ({ name, operation: 'set', value }))
  const unset = (options.unset ?? []).map((name): ConfigChange => ({ name, operation: 'delete', value: null }))
  if (set.length + unset.length === 0)
    throw new UsageError('Nothing to alter: specify --set NAME=VALUE or --unset NAME')
  return [...set, ...unset]
}

export async function alterConfigs(
  { signal }: CommandContext,
  client: Client,
  { resource, changes }: { readonly resource: ConfigResource; readonly changes: readonly ConfigChange[] },
): Promise<void> {
  const alterations = [{ resource, changes }]
  const outcomes = await retryChange(
    client,
    async () => await incrementalAlterConfigs(client, alterations, { signal }),
    { signal },
  )
  throwFirst(outcomes.map(({ error }) => error))
}

/** The documentation prefix of settings that are accepted for compatibility with Kafka but have no effect. */
const NO_EFFECT = 'Has no effect: '

/** Reports which of the altered settings have no effect, and why. */
export async function printWithoutEffect(
  context: CommandContext,
  client: Client,
  { resource, changes }: { readonly resource: ConfigResource; readonly changes: readonly ConfigChange[] },
): Promise<void> {
  // A broker accepts the deletion of any name. Only topics and groups describe the settings that are not set, so only
  // they reveal a typo.
  const revealsTypos = resource.type === 'topic' || resource.type === 'group'
  const checked = changes.filter(({ operation }) => operation === 'set' || revealsTypos)
  if (checked.length === 0) return
  const names = checked.map(({ name }) => name)
  const request = describeConfigs(client, [resource], { names, explained: true, signal: context.signal })
  // Ignore an error here: the settings were altered even if their documentation cannot be fetched.
  const [described] = await request.catch(() => [])
  if (described?.error !== null) return
  const notes = checked.flatMap(({ name, operation }) => {
    const entry = described.entries.find((one) => one.name === name)
    if (operation === 'delete')
      return entry === undefined
        ? [
            `The ${resource.type} lists no setting ${name}. Check its spelling
`,
          ]
        : []
    const reason = entry?.documentation?.startsWith(NO_EFFECT) ? entry.documentation.slice(NO_EFFECT.length) : null
    return reason === null
      ? []
      : [
          `The setting ${name} has no effect: ${reason}
`,
        ]
  })
  if (notes.length > 0) await print(context, notes.join(''))
}
