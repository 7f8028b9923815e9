/**
 * The admin operations on ACLs. Their arguments and results have the codes of the protocol, so they are sent without
 * the client's names.
 */
import type { Client } from '@ottla/client'
import { adminRequest, controllerRequest } from '@ottla/client/admin'
import { DescribeAcls } from '@ottla/protocol/apis/29-describe-acls.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import type * as Api from '../../../types/index.js'
import { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } from '../constants.ts'
import { check, checkArray } from '../error-mapping.ts'
import { checkChoice, checkOutcomes, codesOf } from './outcomes.ts'

export async function createAcls(client: Client, { acl }: { acl: Api.AclEntry[] }): Promise<boolean> {
  checkArray(acl, 'acl', { lengthMin: 1 })
  for (const entry of acl) checkAcl(entry, { isFilter: false })
  const { results } = await controllerRequest(
    client,
    { api: CreateAcls, request: { creations: acl }, reads: false, codes: (response) => codesOf(response.results) },
    {},
  )
  checkOutcomes(results)
  return true
}

export async function describeAcls(client: Client, filter: Api.AclFilter): Promise<Api.DescribeAclResponse> {
  const response = await adminRequest(client, { api: DescribeAcls, request: filterOf(filter), reads: true }, {})
  checkOutcomes([response])
  return { resources: response.resources.map(withPatternType) } as unknown as Api.DescribeAclResponse
}

export async function deleteAcls(
  client: Client,
  { filters }: { filters: Api.AclFilter[] },
): Promise<Api.DeleteAclResponse> {
  checkArray(filters, 'filters', { lengthMin: 1 })
  const request = { filters: filters.map(filterOf) }
  const { filterResults } = await controllerRequest(
    client,
    { api: DeleteAcls, request, reads: false, codes: (response) => codesOf(response.filterResults) },
    {},
  )
  checkOutcomes(filterResults.flatMap((result) => [result, ...result.matchingAcls]))
  const filterResponses = filterResults.map((result) => ({
    ...result,
    matchingAcls: result.matchingAcls.map(withPatternType),
  }))
  return { filterResponses } as unknown as Api.DeleteAclResponse
}

function withPatternType<Row extends { patternType: number }>({ patternType, ...row }: Row) {
  return { ...row, resourcePatternType: patternType }
}

function filterOf(filter: Api.AclFilter) {
  checkAcl(filter, { isFilter: true })
  return {
    resourceTypeFilter: filter.resourceType,
    resourceNameFilter: filter.resourceName ?? null,
    patternTypeFilter: filter.resourcePatternType,
    principalFilter: filter.principal ?? null,
    hostFilter: filter.host ?? null,
    operation: filter.operation,
    permissionType: filter.permissionType,
  }
}

function checkAcl(acl: Api.AclFilter, { isFilter }: { isFilter: boolean }): void {
  for (const name of ['principal', 'host', 'resourceName'] as const)
    check(
      typeof acl[name] === 'string' || (isFilter && acl[name] === undefined),
      `Invalid ${name} ${acl[name]}: it must be a string`,
    )
  checkChoice(acl.operation, { name: 'operation', choices: AclOperationTypes })
  checkChoice(acl.resourcePatternType, { name: 'resourcePatternType', choices: ResourcePatternTypes })
  checkChoice(acl.permissionType, { name: 'permissionType', choices: AclPermissionTypes })
  checkChoice(acl.resourceType, { name: 'resourceType', choices: AclResourceTypes })
}
