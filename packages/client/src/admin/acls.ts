/** Lists, creates and deletes ACLs. */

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
import { type AdminOptions, adminRequest, controllerRequest, errorOf, RetryState } from './call.ts'
import { checkList } from './forms.ts'
import { checkCall, checkItems } from './option-names.ts'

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

/** Resolves with each outcome, failures included. changes.ts describes the operation. */
export async function createAcls(
  client: Client,
  acls: readonly Acl[],
  options: AdminOptions = {},
): Promise<AclOutcome[]> {
  checkCall('createAcls', options)
  checkList('createAcls', acls)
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
 * Deletes all ACLs that match any of the queries, and resolves with the deleted ACLs. If it rejects, some may have been
 * deleted.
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
  const codes = (response: { readonly filterResults: readonly { readonly errorCode: number }[] }) =>
    response.filterResults.map(({ errorCode }) => errorCode)
  const request = { filters: queries.map(filterCodes) }
  const { filterResults } = await controllerRequest(client, { api: DeleteAcls, request, reads: false, codes }, options)
  const found = new Map<string, Acl>()
  for (const { errorCode, errorMessage, matchingAcls } of filterResults) {
    const error = errorOf('remove ACLs', errorCode, errorMessage)
    if (error !== null) throw error
    for (const match of matchingAcls) {
      const failure = errorOf(`remove an ACL of ${match.principal}`, match.errorCode, match.errorMessage)
      if (failure !== null) throw failure
      const acl = aclOf(match)
      found.set(JSON.stringify(acl), acl)
    }
  }
  return [...found.values()]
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
