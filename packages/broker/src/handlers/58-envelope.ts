/**
 * Envelope (58): a command that another broker forwards to the controller (metadata/commands/forwarded-call.ts), or the proof
 * that the other side is a broker of this cluster (metadata/commands/introduction.ts). With an authorizer only brokers may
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
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import type { RequestOf, ResponseInputOf } from '@ottla/protocol/codec.ts'
import { errorCode, ProtocolError } from '@ottla/protocol/errors.ts'
import { notController } from '../metadata/commands/controller-client.ts'
import {
  carryOutAllowed,
  decodeCall,
  encodeResult,
  type ForwardedCall,
  failAll,
  type Result,
} from '../metadata/commands/forwarded-call.ts'
import { introducedBroker } from '../metadata/commands/introduction.ts'
import { controlsAccess, isInternalTopic } from '../metadata/image/metadata-image.ts'
import { CLUSTER_RESOURCE_NAME, operationBit } from '../security/authorizer.ts'
import { type Access, refusalOf } from './envelope/command-rights.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { Handler, RequestContext } from './request/context.ts'
import { type ServedApi, serve } from './request/served-api.ts'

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
