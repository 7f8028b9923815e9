/**
 * The APIs of a broker whose cluster is on hold. It describes the cluster, and closes the connection for any other
 * request, which every client treats as a broker that is down. It still advertises all APIs, because clients remember
 * what a broker supports.
 */
import { type ErrorName, errorCode, ProtocolError } from '@ottla/protocol'
import type { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ConnectionCloseError, type LazyApi, type ServedApi } from '../request/handler.ts'

const REASON = 'The cluster is on hold until "ottla cluster recover" has run'

const ANSWERED: ReadonlySet<string> = new Set([
  ...['ApiVersions', 'SaslHandshake', 'SaslAuthenticate', 'GetTelemetrySubscriptions', 'PushTelemetry'],
  ...['DescribeCluster', 'DescribeTopicPartitions', 'DescribeLogDirs', 'DescribeTaskFailures', 'DescribeLoad'],
  ...['ExplainAccess', 'DescribeStrays'],
])

/** Clients send these requests to any broker, so closing the connection would also fail their requests for metadata. */
const REFUSED: { readonly [api: string]: ErrorName } = {
  FindCoordinator: 'COORDINATOR_NOT_AVAILABLE',
  InitProducerId: 'COORDINATOR_LOAD_IN_PROGRESS',
  ListGroups: 'INVALID_REQUEST',
}

const UNKNOWN_TOPIC = [errorCode('UNKNOWN_TOPIC_OR_PARTITION'), errorCode('UNKNOWN_TOPIC_ID')]

/** A broker without a copy of the metadata answers nothing, because it knows neither the topics nor the ACLs. */
export function servedOnHold(served: readonly (ServedApi | LazyApi)[], hasCopy: boolean): (ServedApi | LazyApi)[] {
  const restricted = (one: ServedApi): ServedApi => {
    const { name } = one.api
    if (hasCopy && ANSWERED.has(name)) return one
    if (hasCopy && name === 'Metadata') return withoutUnknownTopics(one as ServedApi<typeof Metadata>)
    const handle = (): never => {
      throw REFUSED[name] === undefined ? new ConnectionCloseError(REASON) : new ProtocolError(REFUSED[name], REASON)
    }
    return { ...one, handle }
  }
  return served.map((one) =>
    'load' in one ? { ...one, load: async () => restricted(await one.load()) } : restricted(one),
  )
}

/** This broker's copy may be older than a topic, and a producer gives up on a topic that is reported as unknown. */
function withoutUnknownTopics(served: ServedApi<typeof Metadata>): ServedApi<typeof Metadata> {
  return {
    ...served,
    async handle(context, request) {
      const reply = (await served.handle(context, { ...request, allowAutoTopicCreation: false }))!
      const topics = (reply.topics ?? []).map((topic) =>
        UNKNOWN_TOPIC.includes(topic.errorCode ?? 0)
          ? { ...topic, errorCode: errorCode('LEADER_NOT_AVAILABLE') }
          : topic,
      )
      return { ...reply, topics }
    },
  }
}
