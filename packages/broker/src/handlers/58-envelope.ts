/**
 * Envelope (58): carries a command that another broker forwards to the controller (cluster/commands/forwarded-call.ts),
 * or the proof that the peer is a broker of this cluster (cluster/commands/introduction.ts). With an authorizer, only
 * brokers may send commands. Without one, any client that can reach the `inter.broker.listener.name` listener can send
 * them.
 *
 * As in Kafka, the controller's authorizer decides whether the original client may run the command. Versions before the
 * first release do not forward that client's identity:
 *
 * | the forwarding broker | the controller |
 * | --- | --- |
 * | identifies the client | authorizes the client |
 * | identifies no client, and has an authorizer | executes the command: the broker has authorized the client, or acts on its own behalf |
 * | identifies no client, and has no authorizer | executes only commands that brokers send on their own behalf |
 */

import { controlsAccess, isInternalTopic, type MetadataImage } from '@ottla/metadata'
import { type ErrorName, errorCode, ProtocolError, type ResponseInputOf } from '@ottla/protocol'
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import { type ControllerClient, notController } from '../cluster/commands/controller-client.ts'
import {
  type ControllerMethod,
  decodeCall,
  encodeResult,
  type ForwardedCall,
  failAll,
  invokeAuthorized,
  type Result,
} from '../cluster/commands/forwarded-call.ts'
import { authenticatedBrokerId } from '../cluster/commands/introduction.ts'
import { type AclOperation, operationBit } from '../security/authorizer.ts'
import { unauthorized } from './config/config-resources.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { mayCreateTopic, mayDeleteTopic, mayOnCluster } from './request/permissions.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

const CHECKS: { readonly [Method in ControllerMethod]: Check<Method> } = {
  createTopics: (access, topic) => rejectionUnless(mayCreateTopic(access, topic), 'TOPIC_AUTHORIZATION_FAILED'),
  deleteTopics: (access, id) => {
    const name = access.image.topicsById.get(id)?.name
    // Let an unknown topic pass authorization, so that the controller reports that the topic does not exist.
    const isAllowed = name === undefined || mayDeleteTopic(access, name)
    return rejectionUnless(isAllowed, 'TOPIC_AUTHORIZATION_FAILED')
  },
  createPartitions: (access, { name }) =>
    rejectionUnless(access.authorize('alter', 'topic', name), 'TOPIC_AUTHORIZATION_FAILED'),
  alterConfigs: (access, { type: kind, name }) => unauthorized(access, 'alterConfigs', { kind, name }),
  createAcls: clusterCheck('alter'),
  deleteAcls: clusterCheck('alter'),
  alterQuotas: clusterCheck('alterConfigs'),
  alterScramUsers: clusterCheck('alter'),
  createToken: (access, { owner, requester }) =>
    rejectionUnless(
      owner === requester || access.authorize('createTokens', 'user', owner),
      'DELEGATION_TOKEN_AUTHORIZATION_FAILED',
    ),
  // The controller checks that the caller is the token's owner or a renewer when it executes the command.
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

type Response = ResponseInputOf<typeof Envelope>
type Parts = Pick<BrokerParts, 'config' | 'localControllerAs' | 'image' | 'brokerId' | 'authorizer'>
type Authorize = Access['authorize']

export function envelope(parts: Parts): ServedApi<typeof Envelope> {
  const handle: Handler<typeof Envelope> = (context, { requestData, requestPrincipal }) => {
    if (requestPrincipal !== null) return introduced(parts, context, requestPrincipal)
    const isBrokers = context.listener === parts.config().interBrokerListenerName
    if (!isBrokers || !mayOnCluster(context, 'clusterAction')) {
      return { responseData: null, errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') }
    }
    const call = decodeCall(requestData)
    return replyTo(call, outcomeOf(parts, call, context))
  }
  const served = serve(Envelope, handle, (_, { code }) => ({ responseData: null, errorCode: code }))
  return { ...served, bytesQuota: () => null }
}

function introduced({ image, brokerId }: Parts, context: RequestContext, proof: Buffer): Response {
  const sender = authenticatedBrokerId(image(), brokerId, proof)
  if (sender !== null) context.acceptBroker(sender)
  return { responseData: null, errorCode: sender === null ? errorCode('CLUSTER_AUTHORIZATION_FAILED') : 0 }
}

async function replyTo(call: ForwardedCall, outcome: Promise<Result>): Promise<Response> {
  try {
    return { responseData: encodeResult(call.method, await outcome), errorCode: 0 }
  } catch (error) {
    return { responseData: encodeResult(call.method, failAll(call, protocolErrorOf(error))), errorCode: 0 }
  }
}

async function outcomeOf(parts: Parts, call: ForwardedCall, context: RequestContext): Promise<Result> {
  const image = parts.image()
  // Only the controller authorizes commands, because another broker may have newer ACLs.
  if (image.controllerId !== parts.brokerId) return failAll(call, notController())
  const access = { image, authorize: authorizerFor(parts, call, context.brokerId) }
  return await invokeAuthorized(parts.localControllerAs(context), call, (command) =>
    rejectionOf(call.method, command, access),
  )
}

/** `sender` is the broker that forwarded the command, or null if it has not proven its identity. */
function authorizerFor({ authorizer, image }: Parts, { caller }: ForwardedCall, sender: number | null): Authorize {
  const { rules } = authorizer
  if (rules === null) return () => true
  if (caller !== undefined)
    return (operation, type, name) => (rules.allowed(caller, type, name) & operationBit(operation)) !== 0
  return sender !== null && controlsAccess(image(), sender) ? () => true : isForBrokers
}

/**
 * Allows the operations that brokers request on their own behalf: all ClusterAction operations, and the creation of the
 * coordinators' internal topics.
 */
const isForBrokers: Authorize = (operation, type, name) =>
  operation === 'clusterAction' || (operation === 'create' && type === 'topic' && isInternalTopic(name))

/** The permissions of a command's caller. */
interface Access extends Pick<RequestContext, 'authorize'> {
  readonly image: MetadataImage
}

type Commands<Method extends ControllerMethod> = Parameters<ControllerClient[Method]>[0]
type Command<Method extends ControllerMethod> = Commands<Method> extends readonly (infer One)[] ? One : Commands<Method>
type Check<Method extends ControllerMethod> = (access: Access, command: Command<Method>) => ProtocolError | null

/**
 * Authorizes a forwarded command. Returns the authorization error, or null if the caller may run the command. The
 * broker that received the client's request also checks these permissions to build its response. That check is not
 * sufficient, because that broker may have no authorizer, or different super users than the controller.
 */
function rejectionOf(method: ControllerMethod, command: unknown, access: Access): ProtocolError | null {
  return (CHECKS[method] as (access: Access, command: unknown) => ProtocolError | null)(access, command)
}

function clusterCheck(operation: AclOperation): (access: Access) => ProtocolError | null {
  return (access) => rejectionUnless(mayOnCluster(access, operation), 'CLUSTER_AUTHORIZATION_FAILED')
}

function rejectionUnless(isAllowed: boolean, error: ErrorName): ProtocolError | null {
  return isAllowed ? null : new ProtocolError(error)
}
