/** Asks the brokers whether a caller may use a topic, so that a route can reject a request before it reads the body. */
import type { Client } from '@ottla/client'
import { adminRequest } from '@ottla/client/admin'
import { ACL_OPERATIONS, errorName, ProtocolError } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'

const TIMEOUT_MS = 1_000
/** The first version of Metadata with authorized operations (KIP-430). */
const VERSION_MIN = 8

export class TopicDeniedError extends ProtocolError {
  readonly permission: 'read' | 'write'

  constructor(topic: string, permission: 'read' | 'write') {
    const acl = permission === 'read' ? 'Read' : 'Write'
    super(
      'TOPIC_AUTHORIZATION_FAILED',
      `Cannot ${permission} the topic "${topic}": TOPIC_AUTHORIZATION_FAILED; grant the ${acl} ACL on the topic`,
    )
    this.permission = permission
  }
}

/**
 * Rejects with TopicDeniedError if the brokers deny the operation. Resolves with the topic's id, with null if the topic
 * does not exist, or with undefined if no broker has answered in time. The request then continues, because the
 * partition's leader authorizes it anyway.
 */
export async function authorizeTopic(
  client: Client,
  { topic, operation }: { readonly topic: string; readonly operation: 'read' | 'write' },
): Promise<string | null | undefined> {
  const request = { topics: [{ name: topic }], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: true }
  const call = { api: Metadata, request, reads: true, versionMin: VERSION_MIN }
  const response = await adminRequest(client, call, { timeoutMs: TIMEOUT_MS }).catch(() => null)
  const found = response?.topics[0]
  if (found === undefined) return undefined
  const [error, allowed] = [errorName(found.errorCode), found.topicAuthorizedOperations]
  // A negative value means that the broker has not reported the operations.
  if (error === 'TOPIC_AUTHORIZATION_FAILED' || (allowed >= 0 && (allowed & (1 << ACL_OPERATIONS[operation])) === 0)) {
    throw new TopicDeniedError(topic, operation)
  }
  if (error === 'NONE') return found.topicId
  return error === 'UNKNOWN_TOPIC_OR_PARTITION' ? null : undefined
}
