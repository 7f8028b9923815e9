/** Says on standard error what a command's output leaves out, so that the output and the exit code stay as they are. */
import type { Client } from '@ottla/client'
import { checkPermissions, onGroup } from '@ottla/insight/access'
import { ClusterMemory, mayOmitCoordinators, mayOmitTopics } from '@ottla/insight/cluster'
import { registeredBrokers } from '../cluster/registered-brokers.ts'
import type { CommandContext } from '../context.ts'

export const ONLY_VISIBLE_TOPICS = 'This covers only the topics that you are authorized to describe.'

export function missingCoordinatorsText(listed: 'groups' | 'transactions'): string {
  return `Some ${listed} may be missing, because their coordinator may be unavailable.`
}

/** For a command that asks every running broker. */
export async function warnOfStoppedBrokers({ signal, streams }: CommandContext, client: Client): Promise<void> {
  // The output is complete for the running brokers, so a failure here must not fail the command.
  const brokers = await registeredBrokers(client, signal).catch(() => null)
  const stopped = [...(brokers ?? [])].filter(([, state]) => state === 'stopped').map(([id]) => id)
  if (brokers === null) streams.writeError('Cannot check whether all brokers are running.\n')
  else if (stopped.length > 0)
    streams.writeError(`This omits the brokers that are not running: ${stopped.join(', ')}.\n`)
}

/** For a result that could be taken to cover all topics. */
export async function warnOfHiddenTopics({ clock, streams }: CommandContext, client: Client): Promise<void> {
  if (await mayOmitTopics({ client, memory: new ClusterMemory(clock) })) streams.writeError(`${ONLY_VISIBLE_TOPICS}\n`)
}

export async function warnOfMissingCoordinators(
  { clock, streams }: CommandContext,
  client: Client,
  listed: 'groups' | 'transactions',
): Promise<void> {
  if (await mayOmitCoordinators({ client, memory: new ClusterMemory(clock) }, listed))
    streams.writeError(`${missingCoordinatorsText(listed)}\n`)
}

/** Describe on the cluster lists all groups. */
export async function warnOfHiddenGroups({ clock, streams }: CommandContext, client: Client): Promise<void> {
  const { permissions } = new ClusterMemory(clock)
  if (await permissions.allowsOnCluster(client, 'describe')) return
  if (!(await permissions.allows(client, onGroup('describe', '*'))))
    streams.writeError('This covers only the groups that you are authorized to describe.\n')
}

/** For a preview of deleting groups, or their offsets. */
export async function warnOfUndeletable(
  { streams }: CommandContext,
  client: Client,
  groupIds: readonly string[],
): Promise<void> {
  const answers = await checkPermissions(
    client,
    groupIds.map((groupId) => onGroup('delete', groupId)),
  )
  for (const groupId of groupIds.filter((_, at) => answers[at] === false))
    streams.writeError(`You are not authorized to delete this: that needs Delete on group "${groupId}".\n`)
}
