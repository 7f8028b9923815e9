/**
 * Code shared by AlterConfigs and IncrementalAlterConfigs. Validates each resource, and then calls the controller once.
 * Log levels are changed without the controller.
 */

import { isListenerSetting, KERBEROS_RULES } from '@ottla/config'
import { ProtocolError } from '@ottla/protocol'
import type { AlterConfig, ConfigChange, ConfigOperation } from '../../cluster/commands/controller-client.ts'
import type { BrokerParts } from '../request/broker-parts.ts'
import type { Failure, RequestContext } from '../request/handler.ts'
import { mayOnCluster } from '../request/permissions.ts'
import { duplicates, type ErrorFields, errorFields, invalidRequest } from '../request/reply-errors.ts'
import { alterLoggers } from './broker-loggers.ts'
import { type ResourceKind, resourceKind, unauthorized, wrongBroker } from './config-resources.ts'
import { logIgnoredSettings } from './ignored-settings.ts'

export interface ResourceChange {
  readonly resourceType: number
  readonly resourceName: string
  readonly configs: readonly { readonly name: string; readonly operation: number; readonly value: string | null }[]
}

export interface ResourceReply extends ErrorFields {
  readonly resourceType: number
  readonly resourceName: string
}

export type ChangeParts = Pick<
  BrokerParts,
  'brokerId' | 'config' | 'controllerAs' | 'alterListeners' | 'recordFailed' | 'logger'
>

interface AlterLoggers {
  readonly type: 'broker-logger'
  readonly changes: readonly ConfigChange[]
}

/** The operations of IncrementalAlterConfigs, indexed by their protocol code. */
const OPERATIONS: readonly ConfigOperation[] = ['set', 'delete', 'append', 'subtract']
export const SET = OPERATIONS.indexOf('set')

/** Applies the config changes. If `complete` is set, settings that the request omits are removed. */
export async function changeConfigs(
  parts: ChangeParts,
  context: RequestContext,
  request: { resources: readonly ResourceChange[]; complete: boolean; validateOnly: boolean },
): Promise<ResourceReply[]> {
  const { resources, complete, validateOnly } = request
  const twice = duplicates(resources, identity)
  const checked = resources.map((resource) => {
    const command = check(parts, context, { resource, twice, complete })
    if (command instanceof ProtocolError || command.type !== 'broker-logger') return command
    return alterLoggers(parts.logger, command.changes, { validateOnly })
  })
  const commands = checked.filter(
    (outcome): outcome is AlterConfig => outcome !== null && !(outcome instanceof ProtocolError),
  )
  const store = (some: readonly AlterConfig[]) => parts.controllerAs(context).alterConfigs(some, { validateOnly })
  const { listeners = [], others = [] } = Object.groupBy(commands, (command) =>
    altersListeners(parts, command) ? 'listeners' : 'others',
  )
  // An operator needs the log levels most when no controller responds.
  const outcomes = others.length === 0 ? [] : await store(others)
  const outcomeOf = new Map(others.map((command, i) => [command, outcomes[i]]))
  for (const command of listeners) {
    // Kafka requires only AlterConfigs, which thereby leads to every other permission. Alter already does, because it
    // can create ACLs.
    const mayAlterAccess = mayOnCluster(context, 'alter')
    let isSent = false
    const send: typeof store = (some) => {
      isSent = true
      return store(some)
    }
    const outcome = await parts.alterListeners(command, { validateOnly, mayAlterAccess, store: send })
    if (outcome instanceof ProtocolError && !isSent && !validateOnly)
      await parts.recordFailed?.(context, command, outcome)
    outcomeOf.set(command, outcome)
  }
  for (const [{ type, name, changes }, outcome] of validateOnly ? [] : outcomeOf) {
    if (outcome instanceof ProtocolError) continue
    logIgnoredSettings(parts.logger, { type, name, settings: changes.map(({ key, value }) => ({ name: key, value })) })
  }
  return resources.map(({ resourceType, resourceName }, i) => {
    const outcome = checked[i] ?? null
    return {
      resourceType,
      resourceName,
      ...errorFields(outcome === null || outcome instanceof ProtocolError ? outcome : outcomeOf.get(outcome)),
    }
  })
}

/**
 * Whether the command may change this broker's own listener settings. One that replaces all settings also removes those
 * that it omits.
 */
function altersListeners({ config }: ChangeParts, { type, name, complete, changes }: AlterConfig): boolean {
  if (type !== 'broker' || name === '') return false
  const isNamed = changes.some(({ key }) => isListenerSetting(key) || key === KERBEROS_RULES)
  return isNamed || (complete && config().storedListenerSettings.size > 0)
}

/** The response to a request that failed as a whole. */
export function failedChanges(
  { resources }: { readonly resources: readonly Pick<ResourceChange, 'resourceType' | 'resourceName'>[] },
  { code, message }: Failure,
): { responses: ResourceReply[] } {
  const error = { errorCode: code, errorMessage: message }
  return { responses: resources.map(({ resourceType, resourceName }) => ({ ...error, resourceType, resourceName })) }
}

const identity = ({ resourceType, resourceName }: ResourceChange): string => `${resourceType} ${resourceName}`

function check(
  parts: Pick<BrokerParts, 'brokerId'>,
  context: RequestContext,
  { resource, twice, complete }: { resource: ResourceChange; twice: ReadonlySet<string>; complete: boolean },
): AlterConfig | AlterLoggers | ProtocolError {
  const kind = resourceKind(resource.resourceType)
  const name = resource.resourceName
  if (twice.has(identity(resource))) return invalidRequest('Each resource must appear at most once.')
  const malformed = malformedChanges(resource)
  if (malformed !== null) return invalidRequest(malformed)
  // AlterConfigs does not support the broker logger resource type, which was added later.
  const isKnown = kind !== undefined && !(complete && kind === 'broker-logger')
  if (!isKnown) return invalidRequest(`Unknown resource type ${resource.resourceType}`)
  const elsewhere = wrongName(parts, { kind, name })
  if (elsewhere !== null) return elsewhere
  const denied = unauthorized(context, 'alterConfigs', { kind, name })
  if (denied !== null) return denied
  const changes = resource.configs.map(({ name: key, operation, value }): ConfigChange => {
    return { key, operation: OPERATIONS[operation]!, value }
  })
  if (kind === 'broker-logger') return { type: kind, changes }
  if (kind === 'link' && changes.some(namesKeytab) && !mayOnCluster(context, 'alter')) {
    const reason = "it could use the brokers' own keytab"
    const message = `A link with Kerberos needs the permission Alter on the cluster, because ${reason}`
    return new ProtocolError('CLUSTER_AUTHORIZATION_FAILED', message)
  }
  // A broker reads its settings under the canonical form of its id, not under "01".
  return { type: kind, name: kind === 'broker' && name !== '' ? String(parts.brokerId) : name, complete, changes }
}

function namesKeytab({ key, value }: ConfigChange): boolean {
  return key === 'sasl.jaas.config' && value?.includes('Krb5LoginModule') === true
}

function malformedChanges({ configs }: ResourceChange): string | null {
  if (duplicates(configs, ({ name }) => name).size > 0) return 'Error due to duplicate config keys'
  const unknown = configs.find(({ operation }) => OPERATIONS[operation] === undefined)
  if (unknown !== undefined) return `Unknown operation ${unknown.operation} for configuration ${unknown.name}`
  const missing = configs.filter(({ operation, value }) => value === null && OPERATIONS[operation] !== 'delete')
  return missing.length === 0 ? null : `Null value not supported for : ${missing.map(({ name }) => name).join(', ')}`
}

function wrongName(
  { brokerId }: Pick<BrokerParts, 'brokerId'>,
  { kind, name }: { kind: ResourceKind; name: string },
): ProtocolError | null {
  if (kind === 'topic') return name === '' ? invalidRequest('Default topic resources are not allowed.') : null
  if (kind === 'broker') return name === '' ? null : wrongBroker(name, brokerId)
  return kind === 'broker-logger' ? wrongBroker(name, brokerId) : null
}
