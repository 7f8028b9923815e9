/**
 * Logs one line for each request that has changed topics, settings, ACLs, users, quotas, groups or the cluster, so that
 * an operator can find, for example, the client that deleted a topic. The line contains the names of settings but not
 * their values, because some are secret.
 */

import { shortened } from '@ottla/base'
import type { LogFields, Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { ACL_OPERATIONS, ACL_PERMISSIONS, ProtocolError } from '@ottla/protocol'
import { RateLimitedLog } from '../../clients/rate-limited-log.ts'
import type { ControllerClient } from '../../cluster/commands/controller-client.ts'
import type { ClientIdentity } from '../request/client-identity.ts'
import type { RequestContext } from '../request/handler.ts'
import { fieldsOf } from './rejection-log.ts'

/** The maximum number of resource names in a log line. One request may change thousands of resources. */
const NAMES_MAX = 10
const NAME_LENGTH_MAX = 249

type Fields = Readonly<Record<string, unknown>>

interface Exchange {
  readonly request: Fields
  readonly reply: Fields
}

/** Returns the names of the resources that a request has changed. */
type Change = (exchange: Exchange) => readonly string[]

/** Extracts the changes from a response that lists items, each with a name and an error code. */
const named =
  (list: string, name = 'name'): Change =>
  ({ reply }) =>
    done(listIn(reply, list)).map((item) => String(item[name]))

const alteredConfigs: Change = ({ request, reply }) =>
  done(listIn(reply, 'responses')).map(({ resourceType, resourceName }) => {
    const requested = listIn(request, 'resources').find((one) => {
      return one['resourceType'] === resourceType && one['resourceName'] === resourceName
    })
    const settings = listIn(requested ?? {}, 'configs').map((config) => config['name'])
    return `${resourceName === '' ? 'all brokers' : resourceName}: ${settings.join(', ')}`
  })

/** Extracts the changes from a response with a list of topics, whose partitions each have an error code. */
const inPartitions =
  (list: string, { name, partitions }: { readonly name: string; readonly partitions: string }): Change =>
  ({ reply }) =>
    listIn(reply, list)
      .filter((topic) => done(listIn(topic, partitions)).length > 0)
      .map((topic) => String(topic[name]))

/** Extracts the changes from the request, if the response has only a single error code. */
const fromRequest =
  (namesOf: (request: Fields) => readonly unknown[]): Change =>
  ({ request, reply }) =>
    isDone(reply) ? namesOf(request).map(String) : []

/** Extracts the changes to a group from a response that lists topics, and optionally their partitions. */
const groupIn =
  (list: string): Change =>
  ({ request, reply }) => {
    const parts = listIn(reply, list).flatMap((topic) => ('partitions' in topic ? listIn(topic, 'partitions') : topic))
    return done(parts).length > 0 ? [String(request['groupId'])] : []
  }

const CHANGES: Readonly<Record<string, Change>> = {
  CreateTopics: named('topics'),
  DeleteTopics: named('responses'),
  CreatePartitions: named('results'),
  DeleteRecords: inPartitions('topics', { name: 'name', partitions: 'partitions' }),
  AlterPartitionReassignments: inPartitions('responses', { name: 'name', partitions: 'partitions' }),
  ElectLeaders: inPartitions('replicaElectionResults', { name: 'topic', partitions: 'partitionResult' }),
  AlterConfigs: alteredConfigs,
  IncrementalAlterConfigs: alteredConfigs,
  CreateAcls: ({ request, reply }) => {
    const creations = listIn(request, 'creations')
    return listIn(reply, 'results').flatMap((result, i) => (isDone(result) ? [aclText(creations[i]!)] : []))
  },
  DeleteAcls: ({ reply }) =>
    listIn(reply, 'filterResults').flatMap((result) => done(listIn(result, 'matchingAcls')).map(aclText)),
  AlterUserScramCredentials: named('results', 'user'),
  AlterClientQuotas: ({ reply }) =>
    done(listIn(reply, 'entries')).map((entry) =>
      listIn(entry, 'entity')
        .map(({ entityType, entityName }) => `${entityType} ${entityName ?? '(default)'}`)
        .join(', '),
    ),
  DeleteGroups: named('results', 'groupId'),
  OffsetDelete: groupIn('topics'),
  AlterShareGroupOffsets: groupIn('responses'),
  DeleteShareGroupOffsets: groupIn('responses'),
  UpdateFeatures: fromRequest((request) => listIn(request, 'featureUpdates').map(({ feature }) => feature)),
  UnregisterBroker: fromRequest(({ brokerId }) => [brokerId]),
  CreateDelegationToken: ({ reply }) =>
    isDone(reply) ? [`a token of ${reply['principalType']}:${reply['principalName']}`] : [],
}

export function isChange(api: string): boolean {
  return Object.hasOwn(CHANGES, api)
}

type TopicCreator = Pick<ControllerClient, 'createTopics'>

export class ChangeLog {
  readonly #lines: RateLimitedLog

  constructor(ports: { readonly logger: Logger; readonly clock: Clock }) {
    this.#lines = new RateLimitedLog(ports, 'changes')
  }

  /** Logs the changes that a request has made. `isChange` must be true for `api`. */
  note(api: string, client: ClientIdentity, exchange: { readonly request: object; readonly reply: object }): void {
    const { request, reply } = exchange as Exchange
    if (request['validateOnly'] === true) return
    this.#log(`Completed ${api} for`, CHANGES[api]!({ request, reply }), {
      event: 'request.change-applied',
      ...fieldsOf(client),
    })
  }

  /**
   * Logs the topics that are created as a side effect of a request, such as Metadata, whose response does not show the
   * change.
   */
  withAutoCreations(
    creator: TopicCreator,
    { clientAddress: address, principal, clientId }: RequestContext,
  ): TopicCreator {
    const fields = { event: 'topic.auto-created', ...fieldsOf({ address, principal, clientId }) }
    return {
      createTopics: async (commands, options) => {
        const outcomes = await creator.createTopics(commands, options)
        const created = commands.filter((_, at) => !(outcomes[at] instanceof ProtocolError)).map(({ name }) => name)
        this.#log(created.length === 1 ? 'Auto-created topic' : 'Auto-created topics', created, fields)
        return outcomes
      },
    }
  }

  #log(what: string, changed: readonly string[], fields: LogFields): void {
    if (changed.length === 0) return
    const names = changed.slice(0, NAMES_MAX).map((name) => `"${shortened(name, NAME_LENGTH_MAX)}"`)
    const others = changed.length > NAMES_MAX ? { others: changed.length - NAMES_MAX } : {}
    this.#lines.info(`${what} ${names.join(', ')}`, { ...fields, ...others })
  }
}

function listIn(fields: Fields, name: string): readonly Fields[] {
  return (fields[name] ?? []) as readonly Fields[]
}

function isDone({ errorCode }: Fields): boolean {
  return errorCode === 0
}

function done(items: readonly Fields[]): readonly Fields[] {
  return items.filter(isDone)
}

/** Formats an ACL, for example `User:alice: allow read on orders`. */
function aclText({ principal, permissionType, operation, resourceName }: Fields): string {
  const nameOf = (names: Readonly<Record<string, number>>, code: unknown): string =>
    Object.keys(names).find((name) => names[name] === code) ?? String(code)
  return `${principal}: ${nameOf(ACL_PERMISSIONS, permissionType)} ${nameOf(ACL_OPERATIONS, operation)} on ${resourceName}`
}
