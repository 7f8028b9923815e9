/** Sets and removes the SCRAM credentials of users. */
import { type Client, isOneOf } from '@ottla/client'
import {
  deleteUserCredential,
  listUserCredentials,
  type NewUserCredential,
  setUserCredential,
  type UserCredential,
} from '@ottla/client/admin'
import { type ChangeOptions, type ChangeResult, resultOf } from './change-result.ts'
import { retryChange } from './retry-change.ts'

type Credential = Pick<UserCredential, 'user' | 'mechanism'>

export async function setPassword(
  client: Client,
  credential: NewUserCredential,
  options: ChangeOptions = {},
): Promise<void> {
  await retryChange(client, () => setUserCredential(client, credential, options), options)
}

export async function credentialsOf(client: Client, user: string, options: ChangeOptions = {}): Promise<Credential[]> {
  return (await listUserCredentials(client, options)).filter((credential) => credential.user === user)
}

/** A credential that does not exist fails with RESOURCE_NOT_FOUND, unless `ifExists` is set. */
export async function removeCredentials(
  client: Client,
  credentials: readonly Credential[],
  { ifExists = false, ...options }: ChangeOptions & { readonly ifExists?: boolean } = {},
): Promise<ChangeResult<Credential>> {
  const outcomes = []
  // A request may name a user only once.
  for (const { user, mechanism } of credentials) {
    const part = { user, mechanism }
    const remove = async (mayBeDone: boolean): Promise<null> => {
      await deleteUserCredential(client, part, options).catch((error: unknown) => {
        if (!(mayBeDone || ifExists) || !isOneOf(error, ['RESOURCE_NOT_FOUND'])) throw error
      })
      return null
    }
    outcomes.push({ part, error: await retryChange(client, remove, options).catch((error: Error) => error) })
  }
  return resultOf(outcomes)
}
