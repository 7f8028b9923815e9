/**
 * Envelope (58): a command that another broker forwards to the controller (cluster/commands/forwarded-call.ts), or the proof
 * that the other side is a broker of this cluster (cluster/commands/introduction.ts). With an authorizer only brokers may
 * send commands. Without one, every client that reaches the listener of `inter.broker.listener.name` can do so.
 *
 * As in Kafka, the authorizer of the controller decides whether the client that asked the other broker may have the command
 * carried out. Versions before the first release do not name that client:
 *
 * | the other broker | what the controller does |
 * | --- | --- |
 * | names the client | checks the client's rights |
 * | names none, and has an authorizer | carries the command out: the broker has checked the client, or asks for itself |
 * | names none, and has no authorizer | carries out only what brokers ask for themselves |
 */

import { controlsAccess, isInternalTopic, type MetadataImage } from '@ottla/metadata'
import { type ErrorName, errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import { type ControllerClient, notController } from '../cluster/commands/controller-client.ts'
import {
  type ControllerMethod,
  carryOutAllowed,
  decodeCall,
  encodeResult,
  type ForwardedCall,
  failAll,
  type Result,
} from '../cluster/commands/forwarded-call.ts'
import { introducedBroker } from '../cluster/commands/introduction.ts'
import { type AclOperation, CLUSTER_RESOURCE_NAME, operationBit } from '../security/authorizer.ts'
import { unauthorized } from './config/config-resources.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { Handler, RequestContext } from './request/context.ts'
import { mayCreateTopic } from './request/creation-authorization.ts'
import { type ServedApi, serve } from './request/served-api.ts'

const CHECKS: { readonly [Method in ControllerMethod]: Check<Method> } = {
  createTopics: (access, topic) => refusalUnless(mayCreateTopic(access, topic), 'TOPIC_AUTHORIZATION_FAILED'),
  deleteTopics: (access, id) => {
    const name = access.image.topicsById.get(id)?.name
    // The controller says that an unknown topic does not exist.
    const isAllowed = name === undefined || onCluster(access, 'delete') || access.authorize('delete', 'topic', name)
    return refusalUnless(isAllowed, 'TOPIC_AUTHORIZATION_FAILED')
  },
  createPartitions: (access, { name }) =>
    refusalUnless(access.authorize('alter', 'topic', name), 'TOPIC_AUTHORIZATION_FAILED'),
  alterConfigs: (access, { type: kind, name }) => unauthorized(access, 'alterConfigs', { kind, name }),
  createAcls: clusterCheck('alter'),
  deleteAcls: clusterCheck('alter'),
  alterQuotas: clusterCheck('alterConfigs'),
  alterScramUsers: clusterCheck('alter'),
  createToken: (access, { owner, requester }) =>
    refusalUnless(
      owner === requester || access.authorize('createTokens', 'user', owner),
      'DELEGATION_TOKEN_AUTHORIZATION_FAILED',
    ),
  // The owner of a token and its renewers may do this. The controller knows them.
  alterToken: () => null,
  updateFeatures: clusterCheck('alter'),
  electLeaders: clusterCheck('alter'),
  alterReassignments: clusterCheck('alter'),
  listReassignments: clusterCheck('describe'),
  unregisterBroker: clusterCheck('alter'),
  allocateProducerIds: clusterCheck('clusterAction'),
  alterPartitions: clusterCheck('clusterAction'),
  reportFailedLogs: clusterCheck('clusterAction'),
}

type Request = RequestOf<typeof Envelope>
type Response = ResponseInputOf<typeof Envelope>
type Parts = Pick<BrokerParts, 'config' | 'localController' | 'image' | 'brokerId' | 'authorizer'>
type Authorize = Access['authorize']

export function envelope(parts: Parts): ServedApi<typeof Envelope> {
  const handle: Handler<Request, Response> = (context, { requestData, requestPrincipal }) => {
    if (requestPrincipal !== null) return introduced(parts, context, requestPrincipal)
    const isBrokers = context.listener === parts.config().interBrokerListenerName
    if (!isBrokers || !context.authorize('clusterAction', 'cluster', CLUSTER_RESOURCE_NAME)) {
      return { responseData: null, errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') }
    }
    const call = decodeCall(requestData)
    return replyTo(call, outcomeOf(parts, call, context.brokerId))
  }
  const served = serve(Envelope, handle, (_, { code }) => ({ responseData: null, errorCode: code }))
  return { ...served, bytesQuota: () => null }
}

function introduced({ image, brokerId }: Parts, context: RequestContext, proof: Buffer): Response {
  const sender = introducedBroker(image(), brokerId, proof)
  if (sender !== null) context.acceptBroker(sender)
  return { responseData: null, errorCode: sender === null ? errorCode('CLUSTER_AUTHORIZATION_FAILED') : 0 }
}

async function replyTo(call: ForwardedCall, outcome: Promise<Result>): Promise<Response> {
  try {
    return { responseData: encodeResult(call.method, await outcome), errorCode: 0 }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    return { responseData: encodeResult(call.method, failAll(call, error)), errorCode: 0 }
  }
}

async function outcomeOf(parts: Parts, call: ForwardedCall, sender: number | null): Promise<Result> {
  const image = parts.image()
  // Another broker may know newer access control lists.
  if (image.controllerId !== parts.brokerId) return failAll(call, notController())
  const access = { image, authorize: rightsOf(parts, call, sender) }
  return await carryOutAllowed(parts.localController, call, (command) => refusalOf(call.method, command, access))
}

/** `sender`: the broker that has forwarded the command. Null if it has not proven which one it is. */
function rightsOf({ authorizer, image }: Parts, { caller }: ForwardedCall, sender: number | null): Authorize {
  const { rules } = authorizer
  if (rules === null) return () => true
  if (caller !== undefined)
    return (operation, type, name) => (rules.allowed(caller, type, name) & operationBit(operation)) !== 0
  return sender !== null && controlsAccess(image(), sender) ? () => true : isForBrokers
}

/** What brokers ask for themselves: all that needs this right of a broker, and the topics of the coordinators. */
const isForBrokers: Authorize = (operation, type, name) =>
  operation === 'clusterAction' || (operation === 'create' && type === 'topic' && isInternalTopic(name))

/** What the caller of a command may do. */
interface Access extends Pick<RequestContext, 'authorize'> {
  readonly image: MetadataImage
}

type Commands<Method extends ControllerMethod> = Parameters<ControllerClient[Method]>[0]
type Command<Method extends ControllerMethod> = Commands<Method> extends readonly (infer One)[] ? One : Commands<Method>
type Check<Method extends ControllerMethod> = (access: Access, command: Command<Method>) => ProtocolError | null

/**
 * The rights that each forwarded command needs. The broker that has the client's request checks them too, and shapes the reply by
 * them. But it may lack the authorizer, or have other super users than the controller.
 * Why the caller may not have the command carried out. Null if it may.
 */
function refusalOf(method: ControllerMethod, command: unknown, access: Access): ProtocolError | null {
  return (CHECKS[method] as (access: Access, command: unknown) => ProtocolError | null)(access, command)
}

function clusterCheck(operation: AclOperation): (access: Access) => ProtocolError | null {
  return (access) => refusalUnless(onCluster(access, operation), 'CLUSTER_AUTHORIZATION_FAILED')
}

function onCluster({ authorize }: Access, operation: AclOperation): boolean {
  return authorize(operation, 'cluster', CLUSTER_RESOURCE_NAME)
}

function refusalUnless(isAllowed: boolean, error: ErrorName): ProtocolError | null {
  return isAllowed ? null : new ProtocolError(error)
}
