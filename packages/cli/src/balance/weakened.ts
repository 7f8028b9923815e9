/** Warns of the partitions that a command is about to weaken. The operator has asked for it, so the command goes on. */
import { keyOf, type Request, readAssignments, type Weakened, weakenedBy } from '@ottla/balance'
import { errorMessageOf, listed } from '@ottla/base'
import type { Client } from '@ottla/client'
import type { CommandContext } from '../context.ts'
import { countOf } from '../output/output.ts'

export function warnOfWeakened({ streams }: Pick<CommandContext, 'streams'>, weakened: readonly Weakened[]): void {
  if (weakened.length === 0) return
  const lines = weakened.map(({ loss, before, after, ...partition }) => {
    return `  ${keyOf(partition)}: ${after} instead of ${before}, if a ${loss} fails`
  })
  const subject = countOf(weakened.length, 'partition')
  streams.writeError(
    `Warning: this weakens ${subject}. A failure will leave fewer in-sync replicas:\n${listed(lines, { max: 10, separator: '\n' })}\n`,
  )
}

/** For a command that has not read the cluster. */
export async function checkRequests(
  context: CommandContext,
  client: Client,
  requests: readonly Request[],
): Promise<void> {
  try {
    warnOfWeakened(context, weakenedBy(await readAssignments(client, context), requests))
  } catch (error) {
    context.signal.throwIfAborted()
    context.streams.writeError(`Cannot check whether this weakens a partition: ${errorMessageOf(error)}\n`)
  }
}
