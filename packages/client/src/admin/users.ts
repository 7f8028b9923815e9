/** Lists, sets and deletes SCRAM credentials. Passwords never leave this client. */

import { systemRandom } from '@ottla/base'
import type { RequestInputOf, ResponseOf } from '@ottla/protocol'
import { DescribeUserScramCredentials } from '@ottla/protocol/apis/50-describe-user-scram-credentials.ts'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import {
  SCRAM_CODES,
  SCRAM_ITERATIONS_MIN,
  type ScramMechanism,
  saltedPassword,
  scramOfCode,
} from '@ottla/protocol/sasl'
import type { Client } from '../client.ts'
import { type AdminOptions, adminRequest, controllerRequest, errorOf, errorUnlessDone, RetryState } from './call.ts'
import { checkCall, checkItems } from './option-names.ts'

export interface UserCredential {
  readonly user: string
  readonly mechanism: ScramMechanism
  readonly iterations: number
}

export interface NewUserCredential {
  readonly user: string
  readonly password: string
  /** Default: SCRAM-SHA-256. */
  readonly mechanism?: ScramMechanism
  /** The SCRAM iteration count, from 4,096 to 16,384. Default: 4,096. */
  readonly iterations?: number
}

const SALT_BYTES = 18

/** Lists the users that have SCRAM credentials. Passwords are never returned. */
export async function listUserCredentials(client: Client, options: AdminOptions = {}): Promise<UserCredential[]> {
  checkCall('listUserCredentials', options)
  // An empty list requests all users. Null has the same meaning, but Apache Kafka fails to build an error response to
  // such a request, and then never responds on that connection again.
  const call = { api: DescribeUserScramCredentials, request: { users: [] }, reads: true }
  const response = await adminRequest(client, call, options)
  const error = errorOf('list the users', response.errorCode, response.errorMessage)
  if (error !== null) throw error
  return response.results.flatMap(({ user, credentialInfos }) =>
    credentialInfos.flatMap(({ mechanism: code, iterations }) => {
      const mechanism = scramOfCode(code)
      return mechanism === null ? [] : [{ user, mechanism, iterations }]
    }),
  )
}

/** Replaces the password of the user for this mechanism. Rejects with ProtocolError. */
export async function setUserCredential(
  client: Client,
  credential: NewUserCredential,
  options: AdminOptions = {},
): Promise<void> {
  checkCall('setUserCredential', options)
  checkItems('A credential', credential)
  const { user, password, mechanism = 'SCRAM-SHA-256', iterations = SCRAM_ITERATIONS_MIN } = credential
  const salt = systemRandom.bytes(SALT_BYTES)
  const salted = saltedPassword(mechanism, { password, salt, iterations })
  const upsertion = { name: user, mechanism: SCRAM_CODES[mechanism], iterations, salt, saltedPassword: salted }
  await alter(client, { deletions: [], upsertions: [upsertion] }, options)
}

/** Removes the password of a user for one mechanism. Rejects with ProtocolError RESOURCE_NOT_FOUND if there is none. */
export async function deleteUserCredential(
  client: Client,
  credential: Pick<UserCredential, 'user' | 'mechanism'>,
  options: AdminOptions = {},
): Promise<void> {
  checkCall('deleteUserCredential', options)
  checkItems('A credential', credential)
  const { user: name, mechanism } = credential
  await alter(client, { deletions: [{ name, mechanism: SCRAM_CODES[mechanism] }], upsertions: [] }, options)
}

async function alter(
  client: Client,
  request: RequestInputOf<typeof AlterUserScramCredentials>,
  options: AdminOptions,
): Promise<void> {
  const codes = ({ results }: ResponseOf<typeof AlterUserScramCredentials>) => results.map(({ errorCode }) => errorCode)
  const retryState = new RetryState()
  const call = { api: AlterUserScramCredentials, request, reads: false, retryState, codes }
  const { results } = await controllerRequest(client, call, options)
  for (const { user, errorCode: code, errorMessage: message } of results) {
    const what = `change the credentials of user "${user}"`
    const error = errorUnlessDone(retryState, 'RESOURCE_NOT_FOUND', { what, code, message })
    if (error !== null) throw error
  }
}
