/** Parses the arguments that name subject versions, and maps registry errors to exit codes. */
import { SchemaRegistryError } from '@ottla/client/errors'
import { subjectPath } from '@ottla/client/registry'
import { UsageError } from '../arguments/arguments.ts'
import { DeniedError, NotFoundError, UnavailableError } from '../exit-codes.ts'
import { REGISTRY_ADVICE } from './registry-access.ts'

export interface SubjectVersion {
  readonly subject: string
  /** A number, or `latest`. */
  readonly version: string
}

/** Parses `SUBJECT[@VERSION]`. */
export function parseSubjectVersion(text: string): SubjectVersion {
  const [, subject = text, version = 'latest'] = /^(.+)@(\d+|latest)$/s.exec(text) ?? []
  return { subject, version }
}

export function versionPath({ subject, version }: SubjectVersion): string {
  return `${subjectPath(subject)}/versions/${checkedVersion(version)}`
}

export function checkedVersion(version: string): string {
  if (!/^([1-9]\d{0,9}|latest)$/.test(version))
    throw new UsageError(`"${version}" is not a version: expected a positive integer, or latest`)
  return version
}

/** Returns the URL path for a schema id, relative to `/schemas`, as `fetchSchema` expects it. */
export function idPath(id: string): string {
  if (!/^[1-9]\d{0,9}$/.test(id)) throw new UsageError(`"${id}" is not a schema id: expected a positive integer`)
  return `ids/${id}`
}

/** Rethrows a registry error, wrapped if necessary in an error class that has the appropriate exit code. */
export function throwWithExitCode(cause: unknown): never {
  if (!(cause instanceof SchemaRegistryError)) throw cause
  const { code, status, message } = cause
  if (code === 'unknown') throw new NotFoundError(message, { cause })
  if (status === 403) throw new DeniedError(message, { cause })
  if (status === 401) throw new DeniedError(`${message}\n${REGISTRY_ADVICE}`, { cause })
  // A server that is not a registry responds with 404, and without an error code.
  if (cause.isTemporary || status === 404) throw new UnavailableError(`${message}\n${REGISTRY_ADVICE}`, { cause })
  throw cause
}
