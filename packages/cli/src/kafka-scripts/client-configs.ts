/** The part of kafka-configs.sh for users, client ids and addresses: their quotas and SCRAM credentials. */
import type { Client } from '@ottla/client'
import { alterQuotas, listQuotas, listUserCredentials } from '@ottla/client/admin'
import { errorsOf, removeCredentials, setPassword } from '@ottla/insight/changes'
import { ADDRESS_QUOTA_NAMES, CLIENT_QUOTA_NAMES, QUOTA_ENTITY_TYPES, type QuotaEntity } from '@ottla/protocol'
import { isScram, SCRAM_ITERATIONS_MIN } from '@ottla/protocol/sasl'
import { UsageError } from '../arguments/arguments.ts'
import { throwFirst } from '../exit-codes.ts'
import { doubleText } from './java-text.ts'
import { parseChoice } from './options.ts'

type ClientType = 'user' | 'client' | 'ip'

export interface Entity {
  readonly type: 'topic' | 'broker' | 'group' | ClientType
  /** Null stands for the default entity, and undefined for all entities of the type. */
  readonly name: string | null | undefined
}

/** The new value of each setting, or null to delete it. */
export type Changes = ReadonlyMap<string, string | null>

export function isOfClients(type: Entity['type']): type is ClientType {
  return type === 'user' || type === 'client' || type === 'ip'
}

export async function describeClients(
  client: Client,
  entities: readonly Entity[],
  signal: AbortSignal,
): Promise<string[]> {
  const types = QUOTA_ENTITY_TYPES.filter((type) => type in quotaEntity(entities))
  const named = quotaEntity(entities.filter(({ name }) => name !== undefined))
  const lines = (await listQuotas(client, named, { signal })).flatMap(({ entity, values }) => {
    if (QUOTA_ENTITY_TYPES.some((type) => type in entity !== types.includes(type))) return []
    const parts = types.map((type) => {
      const word = type === 'user' ? 'user-principal' : type
      return entity[type] === null ? `the default ${word}` : `${word} '${entity[type]}'`
    })
    const quotas = Array.from(values, ([name, value]) => `${name}=${doubleText(value)}`).sort()
    return `Quota configs for ${parts.join(', ')} are ${quotas.join(', ')}`
  })
  if (types.join() !== 'user' || named.user === null) return lines
  for (const [user, own] of Map.groupBy(await listUserCredentials(client, { signal }), (one) => one.user)) {
    const texts = own.map(({ mechanism, iterations }) => `${mechanism}=iterations=${iterations}`)
    if (user === (named.user ?? user))
      lines.push(`SCRAM credential configs for user-principal '${user}' are ${texts.join(', ')}`)
  }
  return lines
}

export async function alterClients(
  client: Client,
  entities: readonly Entity[],
  { changes, signal }: { readonly changes: Changes; readonly signal: AbortSignal },
): Promise<void> {
  const entity = quotaEntity(entities)
  const { user } = entity
  if (entities.length === 1 && typeof user === 'string' && changes.keys().some(isScram))
    return await alterCredentials(client, user, { changes, signal })
  const values = Array.from(changes, ([name, text]) => {
    const quota = parseChoice('quota', name, 'ip' in entity ? ADDRESS_QUOTA_NAMES : CLIENT_QUOTA_NAMES)
    if (text !== null && !(Number(text) > 0))
      throw new UsageError(`Invalid ${name} "${text}": expected a positive number`)
    return [quota, text === null ? null : Number(text)]
  })
  throwFirst(await alterQuotas(client, [{ entity, values: Object.fromEntries(values) }], { signal }))
}

async function alterCredentials(
  client: Client,
  user: string,
  { changes, signal }: { readonly changes: Changes; readonly signal: AbortSignal },
): Promise<void> {
  const steps = Array.from(changes, ([mechanism, text]) => {
    if (!isScram(mechanism)) throw new UsageError('Cannot alter both quotas and SCRAM credentials in one command')
    if (text === null)
      return async () => throwFirst(errorsOf(await removeCredentials(client, [{ user, mechanism }], { signal })))
    const [, iterations = SCRAM_ITERATIONS_MIN, password] = /^(?:iterations=(\d+),)?password=(.+)$/s.exec(text) ?? []
    if (password === undefined) throw new UsageError(`Invalid ${mechanism}: expected [iterations=N,password=PASSWORD]`)
    return () => setPassword(client, { user, mechanism, password, iterations: Number(iterations) }, { signal })
  })
  for (const step of steps) await step()
}

function quotaEntity(entities: readonly Entity[]): QuotaEntity {
  return Object.fromEntries(entities.map(({ type, name }) => [type === 'client' ? 'client-id' : type, name]))
}
