/**
 * The names of subjects and contexts. A subject is `name` in the default context, and `:.context:name` in any other.
 * The rest of the package uses only this canonical form. A *scope* is what a config or a mode applies to: a subject, or
 * a context with an empty name. So the scope of the default context, which the API calls global, is the empty string.
 */
import { RegistryError } from './errors.ts'

export const DEFAULT_CONTEXT = '.'
/** This context holds no schemas. Its config and mode are the defaults of all contexts. */
export const GLOBAL_CONTEXT = '.__GLOBAL'
/** The prefix that selects all contexts in a listing. */
export const ALL_CONTEXTS = ':*:'

const SUBJECT_LENGTH_MAX = 1_000
const RESERVED_NAMES = ['__GLOBAL', '__EMPTY']

export interface SubjectName {
  /** The name of the context, which begins with a dot. */
  readonly context: string
  readonly name: string
}

export function splitSubject(subject: string): SubjectName {
  if (!subject.startsWith(':.')) return { context: DEFAULT_CONTEXT, name: subject }
  const end = subject.indexOf(':', 2)
  return end < 0
    ? { context: subject.slice(1), name: '' }
    : { context: subject.slice(1, end), name: subject.slice(end + 1) }
}

export function joinSubject({ context, name }: SubjectName): string {
  return context === DEFAULT_CONTEXT && !name.startsWith(':.') ? name : `:${context}:${name}`
}

export function contextOf(subject: string): string {
  return splitSubject(subject).context
}

export function scopeOfContext(context: string): string {
  return joinSubject({ context, name: '' })
}

export function isContextScope(scope: string): boolean {
  return splitSubject(scope).name === ''
}

/** Returns the canonical form. A subject that names no context belongs to `context`. */
export function qualify(subject: string, context: string): string {
  return joinSubject(subject.startsWith(':.') ? splitSubject(subject) : { context, name: subject })
}

/** Whether the scope is this subject, or a context that contains it. */
export function isInScope(subject: string, scope: string): boolean {
  if (!isContextScope(scope)) return subject === scope
  return contextOf(scope) === GLOBAL_CONTEXT || contextOf(scope) === contextOf(subject)
}

/** The scopes whose settings apply to this one, the most specific first. */
export function enclosingScopes(scope: string): string[] {
  return [...new Set([scope, scopeOfContext(contextOf(scope)), scopeOfContext(GLOBAL_CONTEXT)])]
}

/** Describes the scope for use in error messages. */
export function describeScope(scope: string): string {
  if (scope === '') return 'The registry'
  return isContextScope(scope) ? `Context '${contextOf(scope)}'` : `Subject '${scope}'`
}

/** Throws unless a config or a mode may be set for the scope. */
export function checkScope(scope: string): void {
  if (scope.length > SUBJECT_LENGTH_MAX) throw invalid(`it has more than ${SUBJECT_LENGTH_MAX} characters`)
  if (/\p{Cc}/u.test(scope)) throw invalid('it contains a control character')
  if (scope.startsWith(ALL_CONTEXTS)) throw invalid(`${ALL_CONTEXTS} is allowed only in listings`)
  const { name } = splitSubject(scope)
  if (RESERVED_NAMES.includes(name)) throw invalid(`${name} is reserved`)
}

/** Throws unless schemas may be registered under the subject. */
export function checkSubject(subject: string): void {
  checkScope(subject)
  if (isContextScope(subject)) throw invalid('it has no name after its context')
  if (contextOf(subject) === GLOBAL_CONTEXT) throw invalid(`the context ${GLOBAL_CONTEXT} holds only settings`)
}

function invalid(reason: string): RegistryError {
  return new RegistryError('INVALID_SUBJECT', `Invalid subject: ${reason}`)
}
