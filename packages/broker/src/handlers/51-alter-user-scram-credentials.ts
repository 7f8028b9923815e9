/**
 * AlterUserScramCredentials (51): sets and deletes users' SCRAM credentials. Clients send a salted hash instead of the
 * password, and only keys derived from that hash are stored.
 */

import { scramUserKey } from '@ottla/metadata'
import { ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { SCRAM_ITERATIONS_MAX, SCRAM_ITERATIONS_MIN, scramOfCode } from '@ottla/protocol/sasl'
import type { ScramChange } from '../cluster/commands/controller-client.ts'
import { scramUser } from '../security/sasl/scram-users.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'
import { errorFields } from './request/reply-errors.ts'

type Parts = Pick<BrokerParts, 'controllerAs' | 'image'>
type Request = RequestOf<typeof AlterUserScramCredentials>
type Entry = Request['deletions'][number] & Partial<Request['upsertions'][number]>

export function alterUserScramCredentials(parts: Parts): ServedApi<typeof AlterUserScramCredentials> {
  const handle: Handler<typeof AlterUserScramCredentials> = (context, { deletions, upsertions }) => {
    requireOnCluster(context, 'alter')
    return alter(parts, context, [...deletions, ...upsertions])
  }
  return serve(AlterUserScramCredentials, handle, ({ deletions, upsertions }, { code, message }) => ({
    results: [...new Set([...deletions, ...upsertions].map(({ name }) => name))].map((user) => ({
      user,
      errorCode: code,
      errorMessage: message,
    })),
  }))
}

/** Returns one result per user. */
async function alter(
  parts: Parts,
  context: RequestContext,
  entries: readonly Entry[],
): Promise<ResponseInputOf<typeof AlterUserScramCredentials>> {
  const byUser = Map.groupBy(entries, ({ name }) => name)
  const requested = new Map(byUser.entries().map(([user, ofUser]) => [user, changeOfUser(parts, ofUser)]))
  const changes = [...requested.values()].filter((change): change is ScramChange => !(change instanceof ProtocolError))
  const outcomes = changes.length === 0 ? [] : await parts.controllerAs(context).alterScramUsers(changes)
  const results = Array.from(requested, ([user, change]) => {
    const outcome = change instanceof ProtocolError ? change : outcomes[changes.indexOf(change)]
    return { user, ...errorFields(outcome) }
  })
  return { results }
}

/**
 * Validates a user's entries, and rejects duplicates. As in Kafka, an error in the first entry takes precedence over
 * the duplicate error.
 */
function changeOfUser({ image }: Parts, entries: readonly Entry[]): ScramChange | ProtocolError {
  const first = changeOf(entries[0]!)
  if (first instanceof ProtocolError || entries.length === 1) return first
  const isMissing = first.credential === null && !image().scramUsers.has(scramUserKey(first))
  const why = 'A user credential cannot be altered twice in the same request'
  return isMissing
    ? new ProtocolError('RESOURCE_NOT_FOUND', 'Attempt to delete a user credential that does not exist')
    : new ProtocolError('DUPLICATE_RESOURCE', why)
}

function changeOf({
  name: user,
  mechanism: code,
  iterations,
  salt,
  saltedPassword,
}: Entry): ScramChange | ProtocolError {
  const mechanism = scramOfCode(code)
  if (user === '') return new ProtocolError('UNACCEPTABLE_CREDENTIAL', 'Username must not be empty')
  if (mechanism === null) return new ProtocolError('UNSUPPORTED_SASL_MECHANISM', 'Unknown SCRAM mechanism')
  if (iterations === undefined || salt === undefined || saltedPassword === undefined) {
    return { user, mechanism, credential: null }
  }
  if (iterations < SCRAM_ITERATIONS_MIN) return new ProtocolError('UNACCEPTABLE_CREDENTIAL', 'Too few iterations')
  if (iterations > SCRAM_ITERATIONS_MAX) return new ProtocolError('UNACCEPTABLE_CREDENTIAL', 'Too many iterations')
  // Reject an empty salted password, because anyone could compute a valid client proof for it.
  if (saltedPassword.length === 0) return new ProtocolError('UNACCEPTABLE_CREDENTIAL', 'Salted password is empty')
  const credential = scramUser({ user, mechanism }, { salted: saltedPassword, salt, iterations })
  return { user, mechanism, credential }
}
