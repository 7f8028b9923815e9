/**
 * Parses SCRAM user definitions in the format of `kafka-storage.sh format --add-scram`:
 *
 *   SCRAM-SHA-256=[name=alice,password=alice-secret]
 *   SCRAM-SHA-512=[name=alice,iterations=8192,salt="N3E=",saltedpassword="YCE="]
 *
 * The syntax is the same as in Kafka, except that a value in double quotes may contain commas.
 */
import type { Random } from '@ottla/base'
import { ConfigError } from '@ottla/config'
import type { ScramUser } from '@ottla/metadata'
import {
  isScram,
  SCRAM_ITERATIONS_MAX,
  SCRAM_ITERATIONS_MIN,
  type ScramMechanism,
  saltedPassword,
} from '@ottla/protocol/sasl'
import { scramUser } from './scram-users.ts'

const FORM = 'SCRAM-SHA-256=[name=NAME,password=PASSWORD]'
const COMMAS = 'use double quotes around a password that contains commas'
const SALT_BYTES = 18
const WHOLE = /^([^=]*)=\[(.*)\]$/s
const FIELD = /([^,=]+)=("[^"]*"|[^,]*)(?:,|$)/g
const FIELDS: readonly string[] = ['name', 'password', 'salt', 'saltedpassword', 'iterations']
const BASE64 = /^[A-Za-z0-9+/]+={0,2}$/

/** Parses one user definition. Throws ConfigError if it is invalid. Error messages never contain a password. */
export function addedUser(text: string, random: Random): ScramUser {
  const [, mechanism, inside] = WHOLE.exec(text.trim()) ?? []
  if (mechanism === undefined) throw unusable(`expected ${FORM}`)
  if (!isScram(mechanism)) throw unusable('the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512')
  const fields = new Map(Array.from(inside!.matchAll(FIELD), ([, name, value]) => [name!, unquoted(value!)]))
  const isWhole = inside!.replace(FIELD, '') === ''
  if (!isWhole || !fields.keys().every((name) => FIELDS.includes(name))) {
    const of = fields.has('name') ? ` of "${fields.get('name')}"` : ''
    throw unusable(`the definition${of} may contain only ${FIELDS.join(', ')}, as in ${FORM}; ${COMMAS}`)
  }
  return userOf(mechanism, fields, random)
}

function userOf(mechanism: ScramMechanism, fields: ReadonlyMap<string, string>, random: Random): ScramUser {
  const user = fields.get('name')
  if (!user) throw unusable('name is missing')
  const iterations = Number(fields.get('iterations') ?? SCRAM_ITERATIONS_MIN)
  if (!(Number.isInteger(iterations) && iterations >= SCRAM_ITERATIONS_MIN && iterations <= SCRAM_ITERATIONS_MAX)) {
    throw unusable(`iterations must be an integer from ${SCRAM_ITERATIONS_MIN} to ${SCRAM_ITERATIONS_MAX}`)
  }
  const [salt, salted] = [bytesOf(fields, 'salt'), bytesOf(fields, 'saltedpassword')]
  const password = fields.get('password')
  if (password) {
    const made = { salt: salt ?? random.bytes(SALT_BYTES), iterations }
    return scramUser({ user, mechanism }, { ...made, salted: saltedPassword(mechanism, { ...made, password }) })
  }
  if (salted === null) throw unusable('password is missing')
  if (salt === null) throw unusable('saltedpassword requires salt')
  return scramUser({ user, mechanism }, { salted, salt, iterations })
}

function bytesOf(fields: ReadonlyMap<string, string>, name: string): Buffer | null {
  const text = fields.get(name)
  if (text === undefined) return null
  if (!BASE64.test(text)) throw unusable(`${name} is not valid base64`)
  return Buffer.from(text, 'base64')
}

function unquoted(value: string): string {
  return value.length > 1 && value.startsWith('"') && value.endsWith('"') ? value.slice(1, -1) : value
}

function unusable(why: string): ConfigError {
  return new ConfigError([`Cannot add a SCRAM user: ${why}`])
}
