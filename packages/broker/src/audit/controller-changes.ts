/**
 * Records the commands that this broker sends to the controller. Every change of the metadata that a client causes is
 * such a command, by whichever API it came, so a new API or an automatic creation needs no code here. A new command
 * does not compile without a row.
 */
import {
  CLIENT_METRICS_RESOURCE_KEYS,
  type ConfigKey,
  dynamicBrokerKey,
  GROUP_RESOURCE_KEYS,
  isSecret,
  LINK_RESOURCE_KEYS,
  TOPIC_KEYS,
} from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { type Acl, type AclFilter, ProtocolError } from '@ottla/protocol'
import type { AlteredResourceType, ControllerClient } from '../cluster/commands/controller-client.ts'
import { type ControllerMethod, clientOf, failAll, invokeCall } from '../cluster/commands/forwarded-call.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import type { AuditTrail } from './audit-trail.ts'
import { type Action, type Actor, type Outcome, outcomeOf, type Resource, SUCCESS } from './events.ts'

export const HIDDEN = '[hidden]'
const CLUSTER: Resource = { type: 'cluster', name: CLUSTER_RESOURCE_NAME }

interface Call<Method extends ControllerMethod> {
  /** The first argument. */
  readonly given: Parameters<ControllerClient[Method]>[0]
  readonly result: Awaited<ReturnType<ControllerClient[Method]>>
  /** The image from before the call. */
  readonly image: MetadataImage
}

type Describe<Method extends ControllerMethod> = (call: Call<Method>) => Action[]

/** Null for a command that changes nothing, or that is a step of replication. */
const ACTIONS: { readonly [Method in ControllerMethod]: Describe<Method> | null } = {
  createTopics: ({ given, result }) =>
    given.map(({ name, partitionCount, replicationFactor, configs }, i) => {
      const created = result[i] instanceof ProtocolError ? null : result[i]!
      const data = {
        partitions: created?.partitionCount ?? partitionCount,
        replication_factor: created?.replicationFactor ?? replicationFactor,
        configs: configs.map((config) => ({ name: config.name, value: shownValue('topic', config) })),
      }
      const resource = { type: 'topic', name, ...(created && { uid: created.id }), data }
      return { operation: 'CreateTopics', activity: 'create', resource, ...ended(result[i]) }
    }),
  deleteTopics: ({ given, result, image }) =>
    given.map((uid, i) => {
      const resource = { type: 'topic', name: image.topicsById.get(uid)?.name ?? uid, uid }
      return { operation: 'DeleteTopics', activity: 'delete', resource, ...ended(result[i]) }
    }),
  createPartitions: ({ given, result }) =>
    given.map(({ name, count }, i) => {
      const resource = { type: 'topic', name, data: { partitions: count } }
      return { operation: 'CreatePartitions', activity: 'update', resource, ...ended(result[i]) }
    }),
  alterConfigs: ({ given, result }) =>
    given.map(({ type, name, complete, changes }, i) => {
      const configs = changes.map(({ key, operation, value }) => {
        return { name: key, operation, value: shownValue(type, { name: key, value }) }
      })
      const resource = { type, name: name === '' ? '<default>' : name, data: { configs } }
      const operation = complete ? 'AlterConfigs' : 'IncrementalAlterConfigs'
      return { operation, activity: 'update', resource, ...ended(result[i]) }
    }),
  createAcls: ({ given, result }) =>
    given.map((acl, i) => ({ operation: 'CreateAcls', activity: 'create', resource: ofAcl(acl), ...ended(result[i]) })),
  deleteAcls: ({ given, result }) =>
    (result instanceof ProtocolError ? given : result.flat()).map((acl) => {
      return { operation: 'DeleteAcls', activity: 'delete', resource: ofAcl(acl), ...ended(result) }
    }),
  alterScramUsers: ({ given, result }) =>
    given.map(({ user, mechanism, credential }, i) => ({
      operation: 'AlterUserScramCredentials',
      activity: credential === null ? 'delete' : 'update',
      resource: { type: 'user', name: user, data: { mechanism } },
      ...ended(result[i]),
    })),
  createToken: ({ given: { owner, renewers }, result }) => {
    const token = result instanceof ProtocolError ? null : result
    const data = { renewers, ...(token && { expiry_ms: token.expiryMs }) }
    const resource = { type: 'delegation-token', name: owner, ...(token && { uid: token.id }), data }
    return [{ operation: 'CreateDelegationToken', activity: 'create', resource, ...ended(result) }]
  },
  alterToken: ({ given: { id, action }, result, image }) => {
    const data = result instanceof ProtocolError ? {} : { expiry_ms: result }
    const resource = { type: 'delegation-token', name: image.tokens.get(id)?.owner ?? id, uid: id, data }
    const operation = action === 'renew' ? 'RenewDelegationToken' : 'ExpireDelegationToken'
    return [{ operation, activity: 'update', resource, ...ended(result) }]
  },
  alterQuotas: ({ given, result }) =>
    given.map(({ entity, changes }, i) => {
      const name = entity.map((part) => `${part.type}=${part.name ?? '<default>'}`).join(',')
      const resource = { type: 'quota', name, data: { quotas: changes } }
      return { operation: 'AlterClientQuotas', activity: 'update', resource, ...ended(result[i]) }
    }),
  updateFeatures: ({ given, result }) =>
    given.map(({ name, level }) => {
      const resource = { type: 'feature', name, data: { level } }
      return { operation: 'UpdateFeatures', activity: 'update', resource, ...ended(result) }
    }),
  electLeaders: ({ given: { election, partitions }, result }) => {
    const action = { operation: 'ElectLeaders', activity: 'update' } as const
    if (result instanceof ProtocolError && partitions === null)
      return [{ ...action, resource: { ...CLUSTER, data: { election } }, ...ended(result) }]
    const elected =
      result instanceof ProtocolError ? partitions!.map((one) => ({ ...one, error: result.error })) : result
    const needed = elected.filter(({ error }) => error !== 'ELECTION_NOT_NEEDED')
    const rows = needed.map(({ topic, index, error }) => ({ topic, error, fields: { partition: index } }))
    return byTopic(rows, (name, changed) => ({ ...action, resource: ofTopic(name, { election, partitions: changed }) }))
  },
  alterReassignments: ({ given, result }) => {
    const errors =
      result instanceof ProtocolError ? [] : result.map((one) => [`${one.index} ${one.topic}`, one.error] as const)
    const errorOf = new Map(errors)
    const rows = given.partitions.map(({ topic, index, replicas }) => {
      const error = result instanceof ProtocolError ? result.error : (errorOf.get(`${index} ${topic}`)?.name ?? null)
      return { topic, error, fields: { partition: index, replicas } }
    })
    const action = { operation: 'AlterPartitionReassignments', activity: 'update' } as const
    return byTopic(rows, (name, partitions) => ({ ...action, resource: ofTopic(name, { partitions }) }))
  },
  unregisterBroker: ({ given, result }) => [
    {
      operation: 'UnregisterBroker',
      activity: 'delete',
      resource: { type: 'broker', name: `${given}` },
      ...ended(result),
    },
  ],
  listReassignments: null,
  allocateProducerIds: null,
  alterPartitions: null,
  reportFailedLogs: null,
}

export interface AuditedControllerOptions {
  readonly trail: Pick<AuditTrail, 'begin'>
  readonly image: () => MetadataImage
  readonly actor: Actor
  /** Whether the client has only asked for a missing topic. */
  readonly isAutomatic?: boolean | undefined
}

export function auditedController(client: ControllerClient, options: AuditedControllerOptions): ControllerClient {
  return clientOf(async (call) => {
    const describe = ACTIONS[call.method] as Describe<ControllerMethod> | null
    const [given, mutation] = call.args as [never, { validateOnly?: boolean } | undefined]
    if (describe === null || mutation?.validateOnly === true) return await invokeCall(client, call)
    const image = options.image()
    const finish = options.trail.begin(options.actor)
    let result: unknown
    try {
      result = await invokeCall(client, call)
      return result
    } finally {
      const actions = describedOr(call.method, () => {
        const known = result === undefined ? failAll(call, new ProtocolError('UNKNOWN_SERVER_ERROR')) : result
        return describe({ given, result: known as never, image })
      })
      finish(options.isAutomatic ? actions.map((action) => ({ ...action, operation: 'AutoCreateTopics' })) : actions)
    }
  })
}

/**
 * A request that cannot be described, such as a malformed command in an Envelope, still leaves an event, and still gets
 * its response.
 */
export function describedOr(operation: string, describe: () => Action[]): Action[] {
  const undescribed: Action[] = [{ operation, activity: 'update', resource: CLUSTER, status: 'unknown' }]
  try {
    const actions = describe()
    return actions.every(({ resource }) => typeof resource.name === 'string') ? actions : undescribed
  } catch {
    return undescribed
  }
}

export interface PartitionRow {
  readonly topic: string
  readonly error: string | null
  readonly fields: object
}

/** Returns one action for the partitions of a topic that have the same outcome. */
export function byTopic<const Fields extends object>(
  rows: readonly PartitionRow[],
  actionOf: (topic: string, partitions: object[]) => Fields,
): (Fields & Outcome)[] {
  return Array.from(Map.groupBy(rows, ({ topic, error }) => `${error} ${topic}`).values(), (same) => {
    const [{ topic, error }] = same as [PartitionRow]
    const partitions = same.map(({ fields }) => fields)
    return { ...actionOf(topic, partitions), ...outcomeOf(error) }
  })
}

export function ofTopic(name: string, data: object): Resource {
  return { type: 'topic', name, data }
}

function ended(result: unknown): Outcome {
  return result instanceof ProtocolError ? outcomeOf(result.error) : SUCCESS
}

/** In a filter, null matches every value. */
function ofAcl({
  resourceType,
  resourceName,
  patternType,
  principal,
  host,
  operation,
  permission,
}: Acl | AclFilter): Resource {
  const data = { principal, host, operation, permission, pattern_type: patternType }
  return { type: 'acl', name: `${resourceType}:${resourceName ?? '<any>'}`, data }
}

const KEYS: { readonly [Type in AlteredResourceType]: (name: string) => ConfigKey | undefined } = {
  topic: (name) => TOPIC_KEYS.get(name),
  broker: dynamicBrokerKey,
  group: (name) => GROUP_RESOURCE_KEYS.get(name),
  'client-metrics': (name) => CLIENT_METRICS_RESOURCE_KEYS.get(name),
  link: (name) => LINK_RESOURCE_KEYS.get(name),
}

/** Shows a value only if its setting is known not to be a secret. */
export function shownValue(
  type: AlteredResourceType,
  { name, value }: { name: string; value: string | null },
): string | null {
  if (value === null) return null
  const key = KEYS[type](name)
  const isPublic = key !== undefined && !key.sensitive && key.type !== 'password' && !isSecret(name, value)
  return isPublic ? value : HIDDEN
}
