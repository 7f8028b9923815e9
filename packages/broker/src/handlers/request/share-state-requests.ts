/**
 * Code shared by the share coordinator's inter-broker APIs: authorization, and the response if a whole request fails.
 */

import type { AnyApi, RequestOf, ResponseInputOf } from '@ottla/protocol'
import { type ServedApi, serve } from './handler.ts'
import { requireOnCluster } from './permissions.ts'

/** Defines an API that only brokers may call. `none` contains the placeholder field values for a failed result. */
export function serveBrokers<A extends AnyApi>(
  api: A,
  respond: (request: RequestOf<A>) => Promise<ResponseInputOf<A>>,
  none: object,
): ServedApi<A> {
  const served = serve<A>(
    api,
    (context, request) => {
      requireOnCluster(context, 'clusterAction')
      return respond(request)
    },
    ({ topics }, { code, message }) => {
      const outcome = { errorCode: code, errorMessage: message, ...none }
      const results = (topics as readonly RequestedTopic[]).map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map(({ partition }) => ({ partition, ...outcome })),
      }))
      return { results } as unknown as ResponseInputOf<A>
    },
  )
  return { ...served, bytesQuota: () => null }
}

interface RequestedTopic {
  readonly topicId: string
  readonly partitions: readonly { readonly partition: number }[]
}
