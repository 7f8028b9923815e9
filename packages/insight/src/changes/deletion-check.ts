/** Checks whether the brokers would refuse a deletion, so that a preview promises none that the topic forbids. */
import type { Client } from '@ottla/client'
import { describeCluster, describeConfigs, describeTopics } from '@ottla/client/admin'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { CLUSTER } from '../access/acls.ts'
import { checkPermissions } from '../access/permissions.ts'
import { RESPONSE_MS_MAX } from '../cluster/log-directories.ts'
import type { ChangeOptions } from './change-result.ts'

export interface DeletionCheck {
  /** The error with which the deletion would fail for every user. */
  readonly refusal: ProtocolError | null
  /** What else the user must know: a permission that the deletion needs, and what could not be checked. */
  readonly cautions: readonly string[]
}

const SETTINGS = ['cleanup.policy', 'deletion.protection', 'remote.storage.enable']

/** Changes nothing. Asks for the permissions first, because a denied request would be in the audit trail. */
export async function checkDeletion(
  client: Client,
  name: string,
  { of: what, ...options }: ChangeOptions & { readonly of: 'records' | 'topic' },
): Promise<DeletionCheck> {
  const action = what === 'records' ? `delete records of "${name}"` : `delete topic "${name}"`
  const refused = (error: ErrorName, reason: string): DeletionCheck => {
    return { refusal: new ProtocolError(error, `Cannot ${action}: ${reason} (${error})`), cautions: [] }
  }
  const [topic] = await describeTopics(client, [name], options)
  if (topic!.error !== null) throw topic!.error
  if (what === 'records' && topic!.isInternal) return refused('INVALID_TOPIC_EXCEPTION', 'the topic is internal')
  const isEnabled = what === 'records' || (await isDeletionEnabled(client, options))
  if (isEnabled === false) return refused('TOPIC_DELETION_DISABLED', 'the brokers have delete.topic.enable=false')
  const [mayDelete, maySee] = await checkPermissions(
    client,
    (['delete', 'describeConfigs'] as const).map((operation) => ({
      resourceType: 'topic',
      resourceName: name,
      operation,
    })),
  )
  const cautions = mayDelete === false ? [`You are not authorized to ${action}: that needs Delete on the topic.`] : []
  if (isEnabled === null) cautions.push('Could not check delete.topic.enable of the brokers.')
  const [config] =
    maySee === false ? [] : await describeConfigs(client, [{ type: 'topic', name }], { ...options, names: SETTINGS })
  if (config?.error !== null) {
    const cause = config?.error.message ?? 'That needs DescribeConfigs on the topic'
    return {
      refusal: null,
      cautions: [...cautions, `Could not check whether the settings of "${name}" forbid the deletion. ${cause}.`],
    }
  }
  const [policy, protection, tiering] = SETTINGS.map((setting) => config.entries.find((one) => one.name === setting))
  const has = (entry: typeof policy, word: string): boolean => entry?.value?.toLowerCase().includes(word) === true
  if (has(protection, 'true')) return refused('POLICY_VIOLATION', 'the topic has deletion.protection=true')
  // A tiered topic is not compacted merely because the brokers' default policy has changed.
  const isCompacted = has(policy, 'compact') && !(has(tiering, 'true') && policy?.source !== 'topic')
  if (what === 'records' && isCompacted && !has(policy, 'delete'))
    return refused('POLICY_VIOLATION', 'the topic has cleanup.policy=compact without delete')
  return { refusal: null, cautions }
}

/** Returns null if the controller's settings cannot be read. */
async function isDeletionEnabled(client: Client, options: ChangeOptions): Promise<boolean | null> {
  const [maySee] = await checkPermissions(client, [{ ...CLUSTER, operation: 'describeConfigs' }])
  if (maySee === false) return null
  try {
    const { controllerId } = await describeCluster(client, options)
    const call = { ...options, names: ['delete.topic.enable'], timeoutMs: RESPONSE_MS_MAX }
    const [config] = await describeConfigs(client, [{ type: 'broker', name: String(controllerId) }], call)
    return config?.error === null ? config.entries[0]?.value?.toLowerCase() !== 'false' : null
  } catch {
    return null
  }
}
