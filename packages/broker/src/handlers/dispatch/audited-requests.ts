/**
 * Connects the audit trail to requests. It records denials, and the changes that a broker makes without the controller:
 * to logs, groups and its own state. audit/controller-changes.ts records all other changes. Only the handlers of the
 * APIs in `CHANGES` are wrapped.
 */
import type { MetadataImage } from '@ottla/metadata'
import {
  type AnyApi,
  type ErrorName,
  errorCode,
  errorName,
  ProtocolError,
  type RequestOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { OffsetDelete } from '@ottla/protocol/apis/47-offset-delete.ts'
import { InitializeShareGroupState } from '@ottla/protocol/apis/83-initialize-share-group-state.ts'
import { WriteShareGroupState } from '@ottla/protocol/apis/85-write-share-group-state.ts'
import { DeleteShareGroupState } from '@ottla/protocol/apis/86-delete-share-group-state.ts'
import { AlterShareGroupOffsets } from '@ottla/protocol/apis/91-alter-share-group-offsets.ts'
import { DeleteShareGroupOffsets } from '@ottla/protocol/apis/92-delete-share-group-offsets.ts'
import { TrustClock } from '@ottla/protocol/apis/10013-trust-clock.ts'
import { RemoveStrays } from '@ottla/protocol/apis/10051-remove-strays.ts'
import type { AuditTrail } from '../../audit/audit-trail.ts'
import { auditedController, byTopic, describedOr, ofTopic, type PartitionRow } from '../../audit/controller-changes.ts'
import { type Action, type Actor, brokerName, outcomeOf, type Resource } from '../../audit/events.ts'
import type { AlterConfig, ControllerClient } from '../../cluster/commands/controller-client.ts'
import { clientOf, failAll } from '../../cluster/commands/forwarded-call.ts'
import type { ResourceType } from '../../security/authorizer.ts'
import { isService } from '../../security/service-principal.ts'
import { resourceKind } from '../config/config-resources.ts'
import type { ClientRequestContext, Denial } from '../request/client-identity.ts'
import type { LazyApi, RequestContext, ServedApi } from '../request/handler.ts'
import { isChange } from './change-log.ts'
import { rejectionsIn } from './rejection-log.ts'

/** The denied resources of one request that are recorded by name. Further ones are counted in a gap. */
const REQUEST_DENIALS_MAX = 1_000

type Described = Omit<Action, 'operation'>

interface Exchange<A extends AnyApi> {
  readonly request: RequestOf<A>
  readonly reply: ResponseInputOf<A>
  readonly image: MetadataImage
  readonly broker: Resource
}

interface Change<A extends AnyApi = AnyApi> {
  /** Whether the request is administrative. Default: always. */
  applies?(request: RequestOf<A>): boolean
  /** Whether applications send the request continuously too, so that its repetitions on one connection are counted. */
  readonly isRepeated?: true
  describe(exchange: Exchange<A>): Described[]
}

const change = <A extends AnyApi>(api: A, row: Change<A>) => [api.name, row as unknown as Change] as const

const CHANGES: ReadonlyMap<string, Change> = new Map([
  change(OffsetCommit, {
    // A reset of offsets looks like the commit of a consumer that assigns its own partitions.
    applies: ({ generationIdOrMemberEpoch }) => generationIdOrMemberEpoch < 0,
    isRepeated: true,
    describe: ({ request, reply, image }) => {
      const nameOf = ({ name, topicId = '' }: { name?: string | undefined; topicId?: string | undefined }): string =>
        name || (image.topicsById.get(topicId)?.name ?? topicId)
      const errorOf = errorsOf(
        reply,
        reply.topics.map((topic) => [nameOf(topic), topic.partitions]),
      )
      const rows = request.topics.flatMap((topic) =>
        topic.partitions.map(({ partitionIndex, committedOffset }) =>
          errorOf(nameOf(topic), { partition: partitionIndex, offset: committedOffset }),
        ),
      )
      return ofGroup(request.groupId, { activity: 'update', rows })
    },
  }),
  change(LeaveGroup, {
    // A member names its own id. An admin client names a static member without its id, or gives this reason.
    applies: ({ members }) =>
      members.some(({ memberId, reason }) => memberId === '' || /by an admin/.test(reason ?? '')),
    describe: ({ request, reply }) =>
      request.members.map(({ memberId, groupInstanceId }, i) => ({
        activity: 'update',
        resource: { type: 'group', name: request.groupId, data: { member: groupInstanceId ?? memberId } },
        ...ended(reply, reply.members?.[i]),
      })),
  }),
  change(DeleteRecords, {
    describe: ({ request, reply }) => {
      const errorOf = errorsOf(
        reply,
        reply.topics.map(({ name, partitions }) => [name, partitions]),
      )
      const rows = request.topics.flatMap(({ name, partitions }) =>
        partitions.map(({ partitionIndex, offset }) => errorOf(name, { partition: partitionIndex, offset })),
      )
      return byTopic(rows, (name, partitions) => ({ activity: 'delete', resource: ofTopic(name, { partitions }) }))
    },
  }),
  change(WriteTxnMarkers, {
    describe: ({ request, reply }) =>
      request.markers.flatMap(({ producerId, transactionResult, topics }, i) => {
        const errorOf = errorsOf(
          reply,
          reply.markers[i]!.topics.map(({ name, partitions }) => [name, partitions]),
        )
        const rows = topics.flatMap(({ name, partitionIndexes }) =>
          partitionIndexes.map((partition) => errorOf(name, { partition })),
        )
        const marker = { producer_id: producerId, marker: transactionResult ? 'commit' : 'abort' }
        return byTopic(rows, (name, partitions) => ({
          activity: 'update',
          resource: ofTopic(name, { ...marker, partitions }),
        }))
      }),
  }),
  change(AlterReplicaLogDirs, {
    describe: ({ request, reply }) => {
      const errorOf = errorsOf(
        reply,
        reply.results.map(({ topicName, partitions }) => [topicName, partitions]),
      )
      const rows = request.dirs.flatMap(({ path, topics }) =>
        topics.flatMap(({ name, partitions }) => partitions.map((partition) => errorOf(name, { partition, path }))),
      )
      return byTopic(rows, (name, partitions) => ({ activity: 'update', resource: ofTopic(name, { partitions }) }))
    },
  }),
  change(DeleteGroups, {
    describe: ({ reply }) =>
      reply.results.map((result) => ({
        activity: 'delete',
        resource: { type: 'group', name: result.groupId },
        ...ended(result),
      })),
  }),
  change(IncrementalAlterConfigs, {
    applies: ({ resources, validateOnly }) => !validateOnly && resources.some(isLogger),
    describe: ({ request, reply }) =>
      request.resources.flatMap((resource, i) => {
        const data = { configs: resource.configs.map(({ name, value }) => ({ name, value })) }
        const logger = { type: 'broker-logger', name: resource.resourceName, data }
        return isLogger(resource) ? [{ activity: 'update', resource: logger, ...ended(reply.responses[i]) }] : []
      }),
  }),
  change(OffsetDelete, {
    describe: ({ request, reply }) => {
      const errorOf = errorsOf(
        reply,
        reply.topics.map(({ name, partitions }) => [name, partitions]),
      )
      const rows = request.topics.flatMap(({ name, partitions }) =>
        partitions.map(({ partitionIndex }) => errorOf(name, { partition: partitionIndex })),
      )
      return ofGroup(request.groupId, { activity: 'delete', rows })
    },
  }),
  change(AlterShareGroupOffsets, {
    describe: ({ request, reply }) => {
      const errorOf = errorsOf(
        reply,
        reply.responses.map(({ topicName, partitions }) => [topicName, partitions]),
      )
      const rows = request.topics.flatMap(({ topicName, partitions }) =>
        partitions.map(({ partitionIndex, startOffset }) =>
          errorOf(topicName, { partition: partitionIndex, offset: startOffset }),
        ),
      )
      return ofGroup(request.groupId, { activity: 'update', rows })
    },
  }),
  change(DeleteShareGroupOffsets, {
    describe: ({ request, reply }) => {
      const results = new Map(reply.responses.map((result) => [result.topicName, result]))
      return request.topics.map(({ topicName: topic }) => ({
        activity: 'delete',
        resource: { type: 'group', name: request.groupId, data: { topic } },
        ...ended(reply, results.get(topic)),
      }))
    },
  }),
  // Only brokers send these three, but a client with ClusterAction can.
  change(InitializeShareGroupState, { describe: ofShareState }),
  change(WriteShareGroupState, { describe: ofShareState }),
  change(DeleteShareGroupState, { describe: ofShareState }),
  change(TrustClock, { describe: ({ reply, broker }) => [{ activity: 'update', resource: broker, ...ended(reply) }] }),
  change(RemoveStrays, {
    describe: ({ reply, broker }) => [{ activity: 'update', resource: broker, ...ended(reply) }],
  }),
])

/** The type of the resource for which each error denies a permission. */
const DENIED_TYPES: { readonly [Name in ErrorName]?: ResourceType } = {
  TOPIC_AUTHORIZATION_FAILED: 'topic',
  GROUP_AUTHORIZATION_FAILED: 'group',
  CLUSTER_AUTHORIZATION_FAILED: 'cluster',
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: 'transactionalId',
  DELEGATION_TOKEN_AUTHORIZATION_FAILED: 'user',
}

export interface AuditedRequestsOptions {
  readonly trail: AuditTrail
  readonly brokerId: number
  readonly image: () => MetadataImage
}

export class AuditedRequests {
  readonly #options: AuditedRequestsOptions

  constructor(options: AuditedRequestsOptions) {
    this.#options = options
  }

  /** Returns a client that records its commands. Without a context, they are this broker's own work. */
  controller(client: ControllerClient, context: RequestContext | null, isAutomatic?: boolean): ControllerClient {
    const { brokerId } = this.#options
    const own = {
      principal: `Broker:${brokerId}`,
      address: brokerName({ brokerId }),
      port: 0,
      clientId: '',
      listener: '',
    }
    return auditedController(client, {
      ...this.#options,
      actor: context === null ? own : actorOf(context),
      isAutomatic,
    })
  }

  /**
   * Records a change of settings that this broker has rejected itself, as if the controller had. A denial is recorded
   * from the response.
   */
  readonly failedChange = async (
    context: RequestContext,
    command: AlterConfig,
    error: ProtocolError,
  ): Promise<void> => {
    if (DENIED_TYPES[error.error] !== undefined) return
    const rejecting = clientOf(async (call) => failAll(call, error))
    await this.controller(rejecting, context).alterConfigs([command], { validateOnly: false })
  }

  /** Returns an API that records its changes. */
  served(api: ServedApi | LazyApi): ServedApi | LazyApi {
    const row = CHANGES.get(api.api.name)
    if (row === undefined) return api
    const wrapped = (served: ServedApi): ServedApi => ({
      ...served,
      handle: (context, request) =>
        context.brokerId !== null || row.applies?.(request) === false
          ? served.handle(context, request)
          : this.#handle(served, { row, context, request }),
    })
    return 'load' in api ? { ...api, load: () => api.load().then(wrapped) } : wrapped(api)
  }

  /**
   * Records what a request was denied. A failed check alone is no denial, because handlers also filter and try
   * alternatives, so the response decides. It is null if the connection is closed instead.
   */
  denied(api: string, context: ClientRequestContext, reply: object | null): void {
    // This is how the schema registry finds out whether the cluster has an authorizer.
    if (api === 'DescribeAcls' && isService(context.principal)) return
    const { trail, image } = this.#options
    const checks = context.denials ?? []
    const denials = new Map<string, Pick<Action, 'resource' | 'code'>>()
    const add = (code: string, { type, name, operation }: Omit<Denial, 'operation'> & { operation?: string }): void =>
      void denials.set(`${type} ${name}`, { code, resource: { type, name, data: { permission: operation } } })
    if (reply === null) for (const check of checks) add('CONNECTION_CLOSED', check)
    const topicName = (id: string): string | null => image().topicsById.get(id)?.name ?? null
    const rejections = reply === null ? [] : rejectionsIn(reply, topicName, { isWhole: true })
    const checkFor = checkFinder(checks)
    let omittedCount = 0
    for (const { code, subject } of rejections) {
      const type = DENIED_TYPES[errorName(code)]
      if (type === undefined) continue
      if (denials.size >= REQUEST_DENIALS_MAX) omittedCount++
      else add(errorName(code), checkFor(type, subject) ?? { type, name: subject })
    }
    const actor = actorOf(context)
    const isRoutine = !isChange(api) && !CHANGES.has(api)
    const actions = Array.from(denials.values(), (denial): Action => {
      return { ...denial, operation: api, activity: 'denied', status: 'failure', isRoutine }
    })
    for (const action of actions) trail.failed(actor, action)
    if (omittedCount > 0) trail.omitted(actor, { action: actions[0]!, count: omittedCount })
  }

  async #handle(
    served: ServedApi,
    { row, context, request }: { row: Change; context: RequestContext; request: RequestOf<AnyApi> },
  ): Promise<ResponseInputOf<AnyApi> | null> {
    const { trail, brokerId } = this.#options
    const { name: operation } = served.api
    const image = this.#options.image()
    const finish = trail.begin(actorOf(context), row.isRepeated && `${context.connectionId}`)
    const record = (replyOf: () => ResponseInputOf<AnyApi>): void => {
      const broker = { type: 'broker', name: `${brokerId}` }
      const actions = describedOr(operation, () =>
        row.describe({ request, reply: replyOf(), image, broker }).map((action) => ({ ...action, operation })),
      )
      finish(actions.filter(({ code }) => DENIED_TYPES[code as ErrorName] === undefined))
    }
    try {
      const reply = await served.handle(context, request)
      record(() => reply!)
      return reply
    } catch (error) {
      const code = errorCode(error instanceof ProtocolError ? error.error : 'UNKNOWN_SERVER_ERROR')
      record(() => served.failedReply(request, { code, message: '', version: context.apiVersion }))
      throw error
    }
  }
}

export function actorOf({
  principal,
  fullName,
  groups,
  clientAddress,
  clientPort,
  clientId,
  listener,
}: RequestContext): Actor {
  return {
    // The principal of a service also lists its resources.
    principal: isService(principal) ? principal.split('?', 1)[0]! : principal,
    fullName,
    groups,
    address: clientAddress,
    port: clientPort,
    clientId,
    listener,
  }
}

/**
 * Returns a function that finds the check behind an error. The subject of a partition's error is TOPIC-INDEX, also if
 * the group or the cluster was denied.
 */
function checkFinder(checks: readonly Denial[]): (type: ResourceType, subject: string) => Denial | undefined {
  const byType = Map.groupBy(checks, ({ type }) => type)
  const byName = Map.groupBy(checks, ({ type, name }) => `${type} ${name}`)
  return (type, subject) => {
    const ofType = byType.get(type) ?? []
    const named = byName.get(`${type} ${subject}`) ?? byName.get(`${type} ${subject.replace(/-\d+$/, '')}`)
    return named?.[0] ?? (subject === '' || ofType.length === 1 || type === 'cluster' ? ofType[0] : undefined)
  }
}

interface Coded {
  readonly errorCode?: number
}

/** The outcome by the first error of a response and its part. If the part is missing, the outcome is unknown. */
function ended(...parts: readonly (Coded | undefined)[]): ReturnType<typeof outcomeOf> {
  return outcomeOf(errorIn(parts))
}

function errorIn(parts: readonly (Coded | undefined)[]): ErrorName | null {
  const code = parts.find((part) => (part?.errorCode ?? 0) !== 0)?.errorCode
  if (code !== undefined) return errorName(code)
  return parts.includes(undefined) ? 'UNKNOWN_SERVER_ERROR' : null
}

type TopicResult = readonly [topic: string, partitions: readonly (Coded & { readonly partitionIndex: number })[]]

/** Returns a function that joins a requested partition with its result. */
function errorsOf(reply: object, topics: readonly TopicResult[]) {
  const results = new Map(topics.flatMap(([topic, all]) => all.map((one) => [`${one.partitionIndex} ${topic}`, one])))
  return <Fields extends { readonly partition: number }>(topic: string, fields: Fields): PartitionRow => {
    return { topic, fields, error: errorIn([reply, results.get(`${fields.partition} ${topic}`)]) }
  }
}

/** Returns one action for the partitions of a group that have the same outcome. */
function ofGroup(
  name: string,
  { activity, rows }: Pick<Action, 'activity'> & { rows: readonly PartitionRow[] },
): Described[] {
  return Array.from(
    Map.groupBy(rows, ({ error }) => error),
    ([error, same]) => {
      const partitions = same.map(({ topic, fields }) => ({ topic, ...fields }))
      return { activity, resource: { type: 'group', name, data: { partitions } }, ...outcomeOf(error) }
    },
  )
}

function ofShareState({ request, reply, image }: Exchange<typeof DeleteShareGroupState>): Described[] {
  const rows = reply.results.flatMap(({ topicId, partitions }) => {
    const topic = image.topicsById.get(topicId)?.name ?? topicId
    return partitions.map((result) => ({ topic, error: errorIn([result]), fields: { partition: result.partition } }))
  })
  return ofGroup(request.groupId, { activity: 'update', rows })
}

function isLogger({ resourceType }: { readonly resourceType: number }): boolean {
  return resourceKind(resourceType) === 'broker-logger'
}
