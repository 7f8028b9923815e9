/** The routes for SCRAM users and client quotas. */
import type { Client } from '@ottla/client'
import { alterQuotas, listQuotas, listUserCredentials, type QuotaChange, type QuotaEntity } from '@ottla/client/admin'
import {
  checkQuotaChange,
  enabledMechanisms,
  MECHANISMS,
  PASSWORD_BYTES_MAX,
  preferredMechanism,
  unusableName,
} from '@ottla/insight/access'
import { credentialsOf, removeCredentials, setPassword } from '@ottla/insight/changes'
import { ADDRESS_QUOTA_NAMES, CLIENT_QUOTA_NAMES, QUOTA_ENTITY_TYPES } from '@ottla/protocol'
import { HttpError } from '@ottla/service'
import type { QuotaEntry, StoredCredential, UserEntry } from '../../api.ts'
import { requireComplete } from '../change-results.ts'
import { flagOf, objectOf, type Route, textIn } from './route.ts'

export const ACCESS_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/users',
    summary: 'List the users with SCRAM credentials',
    gives: 'UserEntry[]',
    handle: async (_, { client }) => {
      const byName = Map.groupBy(await listUserCredentials(client), ({ user }) => user)
      return [...byName].map(
        ([name, credentials]): UserEntry => ({ name, mechanisms: credentials.map((one) => one.mechanism) }),
      )
    },
  },
  {
    method: 'POST',
    path: '/users',
    summary: 'Create a SCRAM user, or replace its password for one mechanism',
    takes: 'NewCredential',
    gives: 'StoredCredential',
    handle: async ({ body }, { client }) => await storeCredential(client, objectOf(body)),
  },
  {
    method: 'DELETE',
    path: '/users/{name}',
    summary: 'Remove the passwords of a user for all mechanisms. Its ACLs and quotas remain',
    handle: async ({ part }, { client }) => {
      const credentials = await credentialsOf(client, part('name'))
      if (credentials.length === 0)
        throw new HttpError(404, `User "${part('name')}" has no SCRAM credentials`, { code: 'RESOURCE_NOT_FOUND' })
      await requireComplete(removeCredentials(client, credentials), ({ mechanism }) => mechanism)
    },
  },
  {
    method: 'GET',
    path: '/quotas',
    summary: 'List the client quotas',
    gives: 'QuotaEntry[]',
    handle: async (_, { client }) =>
      (await listQuotas(client)).map(({ entity, values }): QuotaEntry => {
        return { entity: textOf(entity), names: { ...entity }, limits: Object.fromEntries(values) }
      }),
  },
  {
    method: 'PATCH',
    path: '/quotas',
    summary: 'Set or remove quotas of one entity. Its other quotas are unchanged',
    takes: 'QuotaChange',
    handle: async ({ body }, { client }) => {
      const change = quotaChangeOf(objectOf(body))
      const name = textOf(change.entity)
      const exists = async () => (await listQuotas(client)).some(({ entity }) => textOf(entity) === name)
      await checkExistence(objectOf(body), { what: `A quota of ${name}`, exists })
      const [error] = await alterQuotas(client, [change])
      if (error) throw error
    },
  },
]

async function storeCredential(client: Client, wanted: Readonly<Record<string, unknown>>): Promise<StoredCredential> {
  const [user, password] = [textIn(wanted, 'name'), textIn(wanted, 'password')]
  const unusable = unusableName(user)
  if (unusable !== null) throw new HttpError(400, unusable)
  if (password === '' || password.length > PASSWORD_BYTES_MAX)
    throw new HttpError(400, `"password" must have 1 to ${PASSWORD_BYTES_MAX} characters`)
  const given = MECHANISMS.find((one) => one === wanted['mechanism'])
  if (given === undefined && wanted['mechanism'] !== undefined)
    throw new HttpError(400, `"mechanism" must be ${MECHANISMS.join(' or ')}`)
  const enabled = await enabledMechanisms(client)
  const inUse = async () => (await listUserCredentials(client)).map(({ mechanism }) => mechanism)
  const mechanism = given ?? preferredMechanism(enabled ?? (await inUse()))
  const exists = async () => (await credentialsOf(client, user)).length > 0
  await checkExistence(wanted, { what: `User "${user}"`, exists })
  await setPassword(client, { user, password, mechanism })
  return { mechanism, accepted: enabled?.includes(mechanism) ?? null }
}

/** Kafka has one request for both creating and replacing, so this check precedes it as closely as possible. */
async function checkExistence(
  body: Readonly<Record<string, unknown>>,
  { what, exists }: { readonly what: string; readonly exists: () => Promise<boolean> },
): Promise<void> {
  if (body['exists'] === undefined || flagOf(body, 'exists') === (await exists())) return
  if (body['exists'] === true) throw new HttpError(404, `${what} no longer exists`, { code: 'RESOURCE_NOT_FOUND' })
  throw new HttpError(409, `${what} already exists`, { code: 'DUPLICATE_RESOURCE' })
}

function quotaChangeOf({ names, limits }: Readonly<Record<string, unknown>>): QuotaChange {
  const entity = fieldsOf(names, { field: 'names', known: QUOTA_ENTITY_TYPES })
  const values = fieldsOf(limits, { field: 'limits', known: [...CLIENT_QUOTA_NAMES, ...ADDRESS_QUOTA_NAMES] })
  if (!Object.values(entity).every((name) => name === null || typeof name === 'string'))
    throw new HttpError(400, 'Each of "names" must be a string, or null for the default entity')
  if (!Object.values(values).every((value) => value === null || (typeof value === 'number' && value > 0)))
    throw new HttpError(400, 'Each of "limits" must be a positive number, or null to remove it')
  const change = { entity, values } as QuotaChange
  checkQuotaChange(change)
  return change
}

function fieldsOf(value: unknown, { field, known }: { field: string; known: readonly string[] }): object {
  const keys = typeof value === 'object' && value !== null ? Object.keys(value) : []
  if (keys.length === 0 || keys.some((key) => !known.includes(key)))
    throw new HttpError(400, `"${field}" must be an object with some of ${known.join(', ')}`)
  return value as object
}

const ENTITY_LABELS = { user: 'user', 'client-id': 'client id', ip: 'address' } as const

/** Formats a quota entity, for example as `user alice, client id report`. */
function textOf(entity: QuotaEntity): string {
  const types = Object.keys(ENTITY_LABELS) as (keyof typeof ENTITY_LABELS)[]
  return types
    .filter((type) => entity[type] !== undefined)
    .map((type) => (entity[type] === null ? `every ${ENTITY_LABELS[type]}` : `${ENTITY_LABELS[type]} ${entity[type]}`))
    .join(', ')
}
