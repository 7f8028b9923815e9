/**
 * How each API responds to a client that lacks a permission. Each row of rights-table.ts is a scenario for all versions
 * of the API. The client connects from an address for which the permissions are denied; all other operations are
 * allowed.
 */
import { ACL_OPERATIONS, ACL_PATTERN_TYPES, ACL_PERMISSIONS, ACL_RESOURCE_TYPES } from '@ottla/protocol'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { ELSEWHERE, ELSEWHERE_HOST } from '../run.ts'
import { call, type RequestStep, type Scenario, scenario } from '../scenario.ts'
import { ALL_ACLS } from './29-acls.ts'
import { type Right, type Row, TABLE } from './rights-table.ts'

/**
 * Creates ACLs that allow all operations on the resource, but deny the given operations to the test client's source
 * address.
 */
function denied(permissions: readonly Right[]): RequestStep {
  const creations = permissions.flatMap(([operation, type, resourceName]) => {
    const resource = {
      resourceType: ACL_RESOURCE_TYPES[type],
      resourceName,
      resourcePatternType: ACL_PATTERN_TYPES.literal,
      principal: 'User:*',
    }
    return [
      { ...resource, host: '*', operation: ACL_OPERATIONS.all, permissionType: ACL_PERMISSIONS.allow },
      { ...resource, host: ELSEWHERE_HOST, operation: ACL_OPERATIONS[operation], permissionType: ACL_PERMISSIONS.deny },
    ]
  })
  return call(CreateAcls, { creations }, { version: 3 })
}

const restored = call(
  DeleteAcls,
  {
    filters: [{ ...ALL_ACLS, hostFilter: ELSEWHERE_HOST }],
  },
  { version: 3 },
)

const nameOf = ([operation, type, name]: Right): string => `${operation} on ${type} ${name.replace('@', '')}`

/** The rules of rules.json that concern only authorization. */
const COVERS: Readonly<Record<string, readonly string[]>> = { Metadata: ['2.7'], ConsumerGroupHeartbeat: ['9.2'] }

function rowOf([permissions, request, ...before]: Row, index: number): Scenario {
  const { api } = request
  // Several rows may deny the same permission for the same API.
  const twins = TABLE.slice(0, index).filter(
    (row) => row[1].api === api && permissionsText(row[0]) === permissionsText(permissions),
  )
  const asked = { ...request, options: { ...request.options, on: ELSEWHERE } }
  const number = twins.length === 0 ? '' : `, request ${twins.length + 1}`
  return scenario(api, `without ${permissionsText(permissions)}${number}`, {
    covers: COVERS[api.name] ?? [],
    profile: 'guarded',
    topics: { a: {}, b: {} },
    steps: [...before, denied(permissions), asked, restored],
  })
}

function permissionsText(permissions: readonly Right[]): string {
  return permissions.map(nameOf).join(' and ')
}

/** Whether a row denies this permission to a client of the API. */
export function isInTable(apiKey: number, operation: string, type: string): boolean {
  const permissions = TABLE.filter(([, { api }]) => api.key === apiKey).flatMap(([denied]) => denied)
  return permissions.some((right) => right[0] === operation && right[1] === type)
}

export const RIGHTS: readonly Scenario[] = TABLE.map(rowOf)
