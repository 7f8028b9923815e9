/** Plans the changes to SCRAM users. No API returns or compares a password, so a declared password is always set. */
import { dirname, isAbsolute, join } from 'node:path'
import { decodeText, SMALL_FILE_BYTES_MAX } from '@ottla/base'
import { listUserCredentials, type UserCredential } from '@ottla/client/admin'
import { PASSWORD_BYTES_MAX, unusableName } from '@ottla/insight/access'
import { errorsOf, removeCredentials, setPassword } from '@ottla/insight/changes'
import { UsageError } from '../arguments/arguments.ts'
import { NotFoundError, throwFirst } from '../exit-codes.ts'
import type { Change, Planning } from './change.ts'
import type { DeclaredUser } from './declaration.ts'

export interface UserPlanning extends Planning {
  /** The declaration's file. Paths of password files are relative to it. */
  readonly path: string
}

export async function userChanges(declared: readonly DeclaredUser[], planning: UserPlanning): Promise<Change[]> {
  const { client, signal, prune, context } = planning
  const existing = await listUserCredentials(client, { signal })
  const present = new Set(existing.map(({ user, mechanism }) => `${mechanism} ${user}`))
  const changes: Change[] = []
  for (const user of declared) {
    const { name, mechanism } = user
    const unusable = unusableName(name)
    if (unusable !== null) context.streams.writeError(`${unusable}\n`)
    const exists = present.has(`${mechanism} ${name}`)
    const password = await passwordOf(user, planning)
    if (password === null) {
      if (exists) continue
      throw new NotFoundError(`Cannot create user "${name}" with ${mechanism}: specify "passwordEnv" or "passwordFile"`)
    }
    changes.push({
      action: exists ? 'alter' : 'create',
      kind: 'user',
      name,
      detail: exists ? `${mechanism}; the password is set, whether or not it differs` : mechanism,
      execute: () => setPassword(client, { user: name, mechanism, password }, { signal }),
    })
  }
  if (!prune.has('users')) return changes
  const listed = new Set(declared.map(({ name, mechanism }) => `${mechanism} ${name}`))
  const unlisted = existing.filter(({ user, mechanism }) => !listed.has(`${mechanism} ${user}`))
  const { sasl } = context.clientSettings ?? {}
  const own = unlisted.find(({ user }) => sasl !== undefined && 'username' in sasl && sasl.username === user)
  if (own !== undefined) {
    throw new UsageError(
      `Cannot prune users: that would delete "${own.user}", as which this command authenticates. List that user with ${own.mechanism}`,
    )
  }
  return [...changes, ...unlisted.map((credential) => deletion(credential, planning))]
}

/** Returns the value of the variable, or the first line of the file. */
async function passwordOf({ name, password }: DeclaredUser, { context, path }: UserPlanning): Promise<string | null> {
  if (password === null) return null
  const checked = (text: string, source: string): string => {
    if (text !== '' && text.length <= PASSWORD_BYTES_MAX) return text
    throw new UsageError(`Cannot read the password of "${name}": ${source} is ${text === '' ? 'empty' : 'too long'}`)
  }
  if ('variable' in password)
    return checked(context.environment?.[password.variable] ?? '', `the variable ${password.variable}`)
  const file = isAbsolute(password.file) ? password.file : join(dirname(path), password.file)
  const text = decodeText(await context.streams.wholeFile(file, SMALL_FILE_BYTES_MAX), file)
  return checked(text.split(/\r?\n/, 1)[0]!, `the first line of ${file}`)
}

function deletion({ user, mechanism }: UserCredential, { client, signal }: Planning): Change {
  const execute = async () =>
    throwFirst(errorsOf(await removeCredentials(client, [{ user, mechanism }], { ifExists: true, signal })))
  return { action: 'delete', kind: 'user', name: user, detail: mechanism, execute }
}
