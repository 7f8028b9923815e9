/**
 * Builds ACLs from the options of `ottla acl add`, and rejects those that could never match. The messages name these
 * options.
 */
import type { Acl } from '@ottla/client/admin'
import { isAclHost, looksLikePattern, nameMistake, principalMistake } from '../access-mistakes.ts'
import { AccessInputError } from './input-error.ts'

export interface ResourceNames {
  readonly topic?: readonly string[]
  readonly group?: readonly string[]
  readonly transactionalId?: readonly string[]
  readonly cluster?: boolean
  readonly prefix?: boolean
}

/** The operations are separated by commas. */
export interface AclOptions extends ResourceNames {
  readonly allow?: string
  readonly deny?: string
  readonly host?: string
}

export type Resource = Pick<Acl, 'resourceType' | 'resourceName' | 'patternType'>
type Right = Pick<Acl, 'operation' | 'permission'>

/** The cluster resource has only one possible name. */
export const CLUSTER = { resourceType: 'cluster', resourceName: 'kafka-cluster' } as const

/** The operations that brokers check, by resource type. ACLs for other operations would have no effect. */
export const OPERATIONS: { readonly [type in Acl['resourceType']]?: readonly Acl['operation'][] } = {
  topic: ['all', 'read', 'write', 'create', 'delete', 'alter', 'describe', 'describeConfigs', 'alterConfigs'],
  group: ['all', 'read', 'delete', 'describe', 'describeConfigs', 'alterConfigs'],
  transactionalId: ['all', 'write', 'describe', 'twoPhaseCommit'],
  cluster: [
    ...(['all', 'create', 'alter', 'describe', 'clusterAction'] as const),
    ...(['describeConfigs', 'alterConfigs', 'idempotentWrite'] as const),
  ],
}

const EVERY = '*'
/** The command-line option that names each type of resource. The cluster resource has only one possible name. */
const OPTIONS: Readonly<Record<string, string>> = {
  topic: '--topic',
  group: '--group',
  transactionalId: '--transactional-id',
}

/**
 * Returns one ACL for each resource and operation. Throws AccessInputError if either is missing, or if they do not fit
 * together.
 */
export function aclsOf(principal: string, options: AclOptions): Acl[] {
  const resources = resourcesOf(options)
  const permissions = permissionsOf(options)
  if (resources.length === 0)
    throw new AccessInputError('Specify a resource: --topic, --group, --transactional-id or --cluster')
  if (permissions.length === 0) throw new AccessInputError('Specify an operation: --allow or --deny OPERATION')
  const whom = { principal: principalOf(principal), host: options.host ?? EVERY }
  // `read,write` on a topic and a group gives the group only `read`, because groups have no `write`. An operation that
  // fits no resource, or a resource that no operation fits, is a mistake.
  const fits = ({ operation }: Right, { resourceType }: Resource): boolean =>
    OPERATIONS[resourceType]!.includes(operation)
  return resources.flatMap((resource) =>
    permissions
      .filter((right) => {
        const isForOthers =
          resources.some((other) => fits(right, other)) && permissions.some((other) => fits(other, resource))
        return fits(right, resource) || !isForOthers
      })
      .map(({ permission, operation }) => {
        return { ...whom, ...resource, permission, operation: operationOf(operation, resource.resourceType) }
      }),
  )
}

export function resourcesOf(options: ResourceNames): Resource[] {
  const patternType = options.prefix === true ? 'prefixed' : 'literal'
  const named = (resourceType: Acl['resourceType'], names: readonly string[] = []): Resource[] =>
    names.map((resourceName) => ({ resourceType, resourceName, patternType }))
  const cluster: Resource = { ...CLUSTER, patternType: 'literal' }
  return [
    ...named('topic', options.topic),
    ...named('group', options.group),
    ...named('transactionalId', options.transactionalId),
    ...(options.cluster === true ? [cluster] : []),
  ]
}

export function permissionsOf({ allow = '', deny = '' }: AclOptions): Right[] {
  const rights = (permission: Acl['permission'], text: string): Right[] =>
    text === '' ? [] : text.split(',').map((name) => ({ permission, operation: operationOf(name.trim()) }))
  return [...rights('allow', allow), ...rights('deny', deny)]
}

/** Parses an operation, ignoring case. With a resource type, the brokers must check the operation for that type. */
export function operationOf(text: string, resourceType?: Acl['resourceType']): Acl['operation'] {
  const known = resourceType === undefined ? [...new Set(Object.values(OPERATIONS).flat())] : OPERATIONS[resourceType]!
  const found = known.find((name) => name.toLowerCase() === text.toLowerCase())
  if (found !== undefined) return found
  const what = resourceType === undefined ? 'known operation' : `valid operation for a ${labelOf(resourceType)}`
  throw new AccessInputError(`"${text}" is not a ${what}: expected one of ${known.join(', ')}`)
}

export function principalOf(text: string): string {
  if (text.includes(':')) return text
  const mistake = principalMistake(text)
  throw new AccessInputError(
    `"${text}" is not a principal: use ${mistake?.kind === 'form' ? mistake.meant : 'User:NAME'}`,
  )
}

/** Converts a resource type to words, for example `transactionalId` to `transactional id`. */
export function labelOf(resourceType: Acl['resourceType']): string {
  return resourceType.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
}

/**
 * Throws AccessInputError for an ACL that can never match, and suggests the form that was probably intended, because an
 * ineffective deny rule would be noticed too late. Returns a note for the user if the ACL can match but probably not as
 * intended, and null otherwise.
 */
export function checkedAcl({ principal, host, ...resource }: Acl): string | null {
  checkPrincipal(principal)
  checkHost(host)
  const notes = [wildcardWarning(principal), checkName(resource)].filter((note) => note !== null)
  return notes.length === 0 ? null : notes.join('')
}

function wildcardWarning(principal: string): string | null {
  if (!looksLikePattern(principal)) return null
  const kind = principal.startsWith('Group:') ? 'group' : 'user'
  return `"${principal}" is treated as one ${kind}, although it contains a wildcard. Principals do not support patterns: name each ${kind}, or use User:* for all users\n`
}

export function checkPrincipal(principal: string): void {
  const mistake = principalMistake(principal)
  switch (mistake?.kind) {
    case 'group-wildcard':
      throw new AccessInputError('Groups have no wildcard: use User:* for all users')
    case 'form':
      throw new AccessInputError(`"${principal}" cannot match any client: use ${mistake.meant}`)
    case 'no-name':
      throw new AccessInputError(`"${principal}" has no name: expected User:NAME or Group:NAME, for example User:alice`)
    case 'several':
      throw new AccessInputError(`"${principal}" contains several principals: specify one per command`)
  }
}

function checkHost(host: string): void {
  if (isAclHost(host)) return
  throw new AccessInputError(`Invalid --host ${host}: expected an IP address, or a range such as 10.0.0.0/8`)
}

function checkName({ resourceType, resourceName: name, patternType }: Omit<Acl, 'principal' | 'host'>): string | null {
  const option = OPTIONS[resourceType]
  const isPrefix = patternType === 'prefixed'
  const mistake = option === undefined ? null : nameMistake(name, { type: resourceType, isPrefix })
  if (mistake === null) return null
  const explanation = `"${name}" is treated as ${isPrefix ? 'a literal prefix' : 'one literal name'}`
  if (mistake.kind !== 'asterisk') {
    const messages = {
      'prefix-wildcard': `With --prefix, ${option} '*' matches names that begin with a literal asterisk: to match all names, use it without --prefix in a separate command`,
      several: `${explanation}: for several topics, repeat ${option}`,
      characters: `${explanation}, which is invalid for a topic: only ASCII letters, digits, ".", "_" and "-" are allowed`,
    }
    throw new AccessInputError(messages[mistake.kind])
  }
  const { start } = mistake
  const meant =
    start === '' ? `for all names: ${option} '*'` : `for names that begin with ${start}: ${option} ${start} --prefix`
  if (resourceType !== 'topic') return `${explanation}, although it contains an asterisk. Correct syntax ${meant}\n`
  throw new AccessInputError(`${explanation}, and topic names cannot contain an asterisk; ${meant}`)
}

/** Describes what an ACL allows or denies, for example `allow read on topic app-…`. */
export function ruleText(acl: Acl): string {
  const resource = `${labelOf(acl.resourceType)} ${acl.resourceName}${acl.patternType === 'prefixed' ? '…' : ''}`
  return `${acl.permission} ${acl.operation} on ${resource}${acl.host === '*' ? '' : ` from ${acl.host}`}`
}
