/** Lists, creates and deletes ACLs. */

import { inParallel } from '@ottla/base'
import {
  ACL_OPERATIONS,
  ACL_PATTERN_TYPES,
  ACL_PERMISSIONS,
  ACL_RESOURCE_TYPES,
  type Acl,
  type AclFilter,
  ANY,
  MATCH,
  nameOfCode,
  type ProtocolError,
} from '@ottla/protocol'
import { DescribeAcls } from '@ottla/protocol/apis/29-describe-acls.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import type { Client } from '../client.ts'
import { isOneOf } from '../retry.ts'
import { AdminError } from './admin-error.ts'
import { outcomesInBatches } from './batches.ts'
import { type AdminOptions, adminRequest, controllerRequest, errorOf, RetryState } from './call.ts'
import { checkList } from './forms.ts'
import { checkCall, checkItems } from './option-names.ts'

/** Brokers reject a request that would delete more ACLs. */
const DELETED_ACLS_MAX = 10_000

/** An ACL filter. An omitted field matches any value. */
export type AclQuery = Partial<AclFilter>

export interface AclOutcome {
  readonly acl: Acl
  readonly error: ProtocolError | null
}

/** Rejects with ProtocolError SECURITY_DISABLED if the brokers have no authorizer. */
export async function listAcls(client: Client, query: AclQuery = {}, options: AdminOptions = {}): Promise<Acl[]> {
  checkCall('listAcls', options)
  checkItems('An ACL filter', query)
  const response = await adminRequest(client, { api: DescribeAcls, request: filterCodes(query), reads: true }, options)
  const error = errorOf('list the ACLs', response.errorCode, response.errorMessage)
  if (error !== null) throw error
  return response.resources.flatMap((resource) => resource.acls.map((entry) => aclOf({ ...resource, ...entry })))
}

/** Returns the ACLs that match any of the queries, each once. */
export async function matchingAcls(
  client: Client,
  queries: readonly AclQuery[],
  options: AdminOptions = {},
): Promise<Acl[]> {
  return distinctAcls((await inParallel(queries, (query) => listAcls(client, query, options))).flat())
}

/** Resolves with each outcome, failures included. changes.ts describes the operation. */
export async function createAcls(
  client: Client,
  acls: readonly Acl[],
  options: AdminOptions = {},
): Promise<AclOutcome[]> {
  checkCall('createAcls', options)
  checkList('createAcls', acls)
  return await outcomesInBatches(acls, {
    send: (some) => create(client, some, options),
    failed: (acl, error) => ({ acl, error }),
    signal: options.signal,
  })
}

async function create(client: Client, acls: readonly Acl[], options: AdminOptions): Promise<AclOutcome[]> {
  const creations = acls.map((acl) => ({
    resourceType: ACL_RESOURCE_TYPES[acl.resourceType],
    resourceName: acl.resourceName,
    resourcePatternType: ACL_PATTERN_TYPES[acl.patternType],
    principal: acl.principal,
    host: acl.host,
    operation: ACL_OPERATIONS[acl.operation],
    permissionType: ACL_PERMISSIONS[acl.permission],
  }))
  const codes = (response: { readonly results: readonly { readonly errorCode: number }[] }) =>
    response.results.map(({ errorCode }) => errorCode)
  const { results } = await controllerRequest(
    client,
    { api: CreateAcls, request: { creations }, reads: false, retryState: new RetryState(), codes },
    options,
  )
  return acls.map((acl, i) => {
    const { errorCode, errorMessage } = results[i]!
    return { acl, error: errorOf(`add an ACL for ${acl.principal}`, errorCode, errorMessage) }
  })
}

/**
 * Deletes all ACLs that match any of the queries, and resolves with the deleted ACLs. If it fails after it has deleted
 * some, it rejects with an AdminError, whose outcomes name them. After a lost response, others may have been deleted too.
 */
export async function deleteAcls(
  client: Client,
  queries: readonly AclQuery[],
  options: AdminOptions = {},
): Promise<Acl[]> {
  checkCall('deleteAcls', options)
  checkList('deleteAcls', queries)
  checkItems('An ACL filter', queries)
  const unset = queries.find(
    (query) => Object.keys(query).length > 0 && Object.values(query).every((value) => value === undefined),
  )
  if (unset !== undefined)
    throw new TypeError(
      `Cannot delete ACLs: "${Object.keys(unset)[0]}" is undefined, so the filter would match every ACL. If you mean that, pass {}`,
    )
  const outcomes = await removeAll(client, queries, options)
  const [first, ...others] = new Set(outcomes.flatMap(({ error }) => error ?? []))
  const deleted = distinctAcls(outcomes.flatMap((outcome) => (outcome.error === null ? outcome.acl : [])))
  if (first === undefined) return deleted
  throw deleted.length === 0 ? first : new AdminError([first, ...others], outcomes)
}

/** The outcome for an ACL, or the error of a query. */
type Removal = { readonly acl: Acl; readonly error: null } | { readonly acl?: Acl; readonly error: ProtocolError }

async function removeAll(client: Client, queries: readonly AclQuery[], options: AdminOptions): Promise<Removal[]> {
  const send = async (some: readonly AclQuery[]): Promise<Removal[]> => {
    const outcomes = await remove(client, some, options)
    if (!outcomes.some(({ error }) => isOneOf(error, ['INVALID_REQUEST', 'POLICY_VIOLATION']))) return outcomes
    const left = await matchingAcls(client, some, options).catch(() => [])
    if (left.length <= DELETED_ACLS_MAX) return outcomes
    const deleted = outcomes.filter(({ error }) => error === null)
    return [...deleted, ...(await removeAll(client, inOrderOfRemoval(left), options))]
  }
  return await outcomesInBatches(queries, { send, failed: (_, error): Removal => ({ error }), signal: options.signal })
}

/**
 * Deny rules follow the allow rules, so that no state in between permits more. The ACLs of the cluster are last, because
 * they may be what permits the removal.
 */
function inOrderOfRemoval(acls: readonly Acl[]): Acl[] {
  const rankOf = ({ resourceType, permission }: Acl): number =>
    2 * Number(resourceType === 'cluster') + Number(permission === 'deny')
  return acls.toSorted((a, b) => rankOf(a) - rankOf(b))
}

async function remove(client: Client, queries: readonly AclQuery[], options: AdminOptions): Promise<Removal[]> {
  const codes = (response: { readonly filterResults: readonly { readonly errorCode: number }[] }) =>
    response.filterResults.map(({ errorCode }) => errorCode)
  const request = { filters: queries.map(filterCodes) }
  const { filterResults } = await controllerRequest(client, { api: DeleteAcls, request, reads: false, codes }, options)
  return filterResults.flatMap(({ errorCode, errorMessage, matchingAcls: matches }): Removal[] => {
    const error = errorOf('remove ACLs', errorCode, errorMessage)
    if (error !== null) return [{ error }]
    return matches.map((match) => {
      const failure = errorOf(`remove an ACL of ${match.principal}`, match.errorCode, match.errorMessage)
      return failure === null ? { acl: aclOf(match), error: null } : { acl: aclOf(match), error: failure }
    })
  })
}

/** Equal ACLs have the same identity. */
export function aclIdentity({
  resourceType,
  patternType,
  resourceName,
  principal,
  host,
  operation,
  permission,
}: Acl): string {
  return JSON.stringify([resourceType, patternType, resourceName, principal, host, operation, permission])
}

export function distinctAcls(acls: readonly Acl[]): Acl[] {
  return [...new Map(acls.map((acl) => [aclIdentity(acl), acl])).values()]
}

function filterCodes(query: AclQuery) {
  const { resourceType = 'any', patternType = 'any', operation = 'any', permission = 'any' } = query
  return {
    resourceTypeFilter: { ...ANY, ...ACL_RESOURCE_TYPES }[resourceType],
    resourceNameFilter: query.resourceName ?? null,
    patternTypeFilter: { ...ANY, ...MATCH, ...ACL_PATTERN_TYPES }[patternType],
    principalFilter: query.principal ?? null,
    hostFilter: query.host ?? null,
    operation: { ...ANY, ...ACL_OPERATIONS }[operation],
    permissionType: { ...ANY, ...ACL_PERMISSIONS }[permission],
  }
}

interface AclCodes {
  readonly resourceType: number
  readonly resourceName: string
  readonly patternType: number
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permissionType: number
}

export function aclOf(codes: AclCodes): Acl {
  const { resourceName, principal, host } = codes
  return {
    resourceType: known(ACL_RESOURCE_TYPES, codes.resourceType),
    patternType: known(ACL_PATTERN_TYPES, codes.patternType),
    resourceName,
    principal,
    host,
    operation: known(ACL_OPERATIONS, codes.operation),
    permission: known(ACL_PERMISSIONS, codes.permissionType),
  }
}

function known<Name extends string>(table: { readonly [name in Name]: number }, code: number): Name {
  const name = nameOfCode(table, code)
  if (name === undefined) throw new Error(`The broker returned an ACL with an unknown code: ${code}`)
  return name
}
