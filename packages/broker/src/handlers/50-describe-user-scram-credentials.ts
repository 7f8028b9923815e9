/**
 * DescribeUserScramCredentials (50): lists the users that have SCRAM credentials, and their mechanisms. It never
 * returns the credentials.
 */

import type { ScramUser } from '@ottla/metadata'
import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import { DescribeUserScramCredentials } from '@ottla/protocol/apis/50-describe-user-scram-credentials.ts'
import { SCRAM_CODES } from '@ottla/protocol/sasl'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'
import { duplicates } from './request/reply-errors.ts'

type Result = ResponseInputOf<typeof DescribeUserScramCredentials>['results'][number]

export function describeUserScramCredentials(
  parts: Pick<BrokerParts, 'image'>,
): ServedApi<typeof DescribeUserScramCredentials> {
  const handle: Handler<typeof DescribeUserScramCredentials> = (context, { users }) => {
    requireOnCluster(context, 'describe')
    const known = Map.groupBy(parts.image().scramUsers.values(), ({ user }) => user)
    const requested = (users ?? []).map(({ name }) => name)
    const twice = duplicates(requested, (name) => name)
    const names = requested.length === 0 ? [...known.keys()] : [...new Set(requested)]
    const results = names.map((user) => resultOf(user, twice.has(user) ? 'twice' : known.get(user)))
    // As in DescribeConfigs, Kafka sends an empty error message on success.
    return { errorCode: 0, errorMessage: '', results }
  }
  return serve(DescribeUserScramCredentials, handle, ({ users }, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    // Like Kafka, repeat the error once per requested user, but without the user names.
    results: (users ?? []).map(() => ({ user: '', errorCode: code, errorMessage: null, credentialInfos: [] })),
  }))
}

function resultOf(user: string, found: readonly ScramUser[] | 'twice' | undefined): Result {
  const failed = { user, credentialInfos: [] }
  if (found === 'twice') {
    const errorMessage = 'Cannot describe SCRAM credentials for the same user twice in a single request'
    return { ...failed, errorCode: errorCode('DUPLICATE_RESOURCE'), errorMessage }
  }
  if (found === undefined) {
    const errorMessage = `Attempt to describe a user credential that does not exist: ${user}`
    return { ...failed, errorCode: errorCode('RESOURCE_NOT_FOUND'), errorMessage }
  }
  const credentialInfos = found
    .toSorted((a, b) => (a.mechanism < b.mechanism ? 1 : -1))
    .map(({ mechanism, iterations }) => ({ mechanism: SCRAM_CODES[mechanism], iterations }))
  return { user, errorCode: 0, errorMessage: '', credentialInfos }
}
