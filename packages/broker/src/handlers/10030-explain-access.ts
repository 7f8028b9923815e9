/**
 * ExplainAccess (10030), an Ottla extension: evaluates this broker's rules for a principal, and reports which rule
 * decides. Every client may ask about itself. Asking about another principal or host reveals their ACLs, so it needs
 * the same permission as DescribeAcls.
 */

import { isAddress } from '@ottla/base'
import {
  ACL_OPERATIONS,
  ACL_RESOURCE_TYPES,
  isGroupPrincipal,
  nameOfCode,
  type RequestOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import { ACCESS_CHECKS_MAX, ExplainAccess } from '@ottla/protocol/apis/10030-explain-access.ts'
import {
  type AccessRules,
  type Action,
  CLUSTER_RESOURCE_NAME,
  type Explanation,
  type Requester,
  type ResourceType,
} from '../security/authorizer.ts'
import { GROUPS_MAX } from '../security/sasl/oauth/token-groups.ts'
import { codesOf } from './request/acl-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { mayCreateTopic, mayDeleteTopic, mayOnCluster, requireOnCluster } from './request/permissions.ts'
import { invalidRequest } from './request/reply-errors.ts'

type Request = RequestOf<typeof ExplainAccess>
type Decision = ResponseInputOf<typeof ExplainAccess>['decisions'][number]

const GROUP = 'Group:'
const NO_AUTHORIZER = { isAllowed: true, rule: 'no-authorizer', superUser: null, acls: [] } as const

export function explainAccess({ authorizer }: Pick<BrokerParts, 'authorizer'>): ServedApi<typeof ExplainAccess> {
  const handle: Handler<typeof ExplainAccess> = (context, request) => {
    if (request.principal !== null || request.host !== null) requireOnCluster(context, 'describe')
    if (request.checks.length > ACCESS_CHECKS_MAX)
      throw invalidRequest(`A request may have at most ${ACCESS_CHECKS_MAX} checks`)
    const client = requesterOf(context, request)
    const { rules } = authorizer
    // The DENY ACLs that apply to a client with unknown groups would reveal the names of other users' groups.
    const hidesGroups = client.groups === null && !mayOnCluster(context, 'describe')
    const decisions = request.checks.map(actionOf).map((action): Decision => {
      const { type, acls, ...decided } =
        rules === null ? { ...NO_AUTHORIZER, type: action.type } : explained(rules, client, action)
      const shown = acls.filter(({ principal }) => !(hidesGroups && isGroupPrincipal(principal)))
      return {
        ...decided,
        resourceType: ACL_RESOURCE_TYPES[type],
        acls: shown.map((acl) => ({ ...acl, ...codesOf(acl) })),
      }
    })
    const groups = client.groups && Array.from(client.groups, (group) => group.slice(GROUP.length))
    return { errorCode: 0, errorMessage: null, principal: client.principal, groups, host: client.address, decisions }
  }
  return serve(ExplainAccess, handle, (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    principal: '',
    groups: null,
    host: '',
    decisions: [],
  }))
}

function requesterOf(context: RequestContext, { principal, groups, host }: Request): Requester {
  if (host !== null && !isAddress(host)) throw invalidRequest('Invalid host: expected one IP address')
  const address = host ?? context.clientAddress
  if (principal === null) {
    if (groups.length > 0) throw invalidRequest('Groups can only be given together with a principal')
    return { principal: context.principal, groups: context.groups, address }
  }
  if (!/^User:./s.test(principal)) throw invalidRequest('Invalid principal: expected User:NAME, such as User:alice')
  if (groups.length > GROUPS_MAX) throw invalidRequest(`A user may have at most ${GROUPS_MAX} groups`)
  return { principal, groups: new Set(groups.map((name) => GROUP + name)), address }
}

function actionOf(check: Request['checks'][number]): Action {
  const type = nameOfCode(ACL_RESOURCE_TYPES, check.resourceType)
  const operation = nameOfCode(ACL_OPERATIONS, check.operation)
  if (type === undefined) throw invalidRequest(`Invalid resource type ${check.resourceType}`)
  if (operation === undefined || operation === 'all') throw invalidRequest(`Invalid operation ${check.operation}`)
  if (type === 'cluster' && check.resourceName !== CLUSTER_RESOURCE_NAME) {
    throw invalidRequest(`The only valid name for the CLUSTER resource is ${CLUSTER_RESOURCE_NAME}`)
  }
  return { operation, type, name: check.resourceName }
}

/**
 * Runs the check that the handlers run, and explains its last question to the rules, which is the one that decided.
 * Creating or deleting a topic asks about the cluster first.
 */
function explained(
  rules: AccessRules,
  client: Requester,
  action: Action,
): Explanation & { readonly type: ResourceType } {
  const answers: (Explanation & { readonly type: ResourceType })[] = []
  const authorize: RequestContext['authorize'] = (operation, type, name) => {
    answers.push({ ...rules.explain(client, { operation, type, name }), type })
    return answers.at(-1)!.isAllowed
  }
  const { operation, type, name } = action
  if (type === 'topic' && operation === 'create') mayCreateTopic({ authorize }, { name, configs: [] })
  else if (type === 'topic' && operation === 'delete') mayDeleteTopic({ authorize }, name)
  else authorize(operation, type, name)
  return answers.at(-1)!
}
