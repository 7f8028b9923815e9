/**
 * Delegation tokens: CreateDelegationToken (38), RenewDelegationToken (39), ExpireDelegationToken (40),
 * DescribeDelegationToken (41).
 */

import {
  ACL_OPERATIONS,
  ACL_PATTERN_TYPES,
  ACL_PERMISSIONS,
  ACL_RESOURCE_TYPES,
  type AclOperationName,
  type AclResourceType,
  errorCode,
} from '@ottla/protocol'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { CreateDelegationToken } from '@ottla/protocol/apis/38-create-delegation-token.ts'
import { RenewDelegationToken } from '@ottla/protocol/apis/39-renew-delegation-token.ts'
import { ExpireDelegationToken } from '@ottla/protocol/apis/40-expire-delegation-token.ts'
import { DescribeDelegationToken } from '@ottla/protocol/apis/41-describe-delegation-token.ts'
import { ScramClient } from '@ottla/protocol/sasl'
import {
  type At,
  awaitResponse,
  call,
  type RequestStep,
  type Scenario,
  type StepOptions,
  scenario,
} from '../scenario.ts'
import { handshake, logIn } from './17-logins.ts'
import { ALL_ACLS } from './29-acls.ts'

const COVERS = { covers: ['15.7'], profile: 'logins' } as const
const DAY_MS = 86_400_000

const user = (principalName: string) => ({ principalType: 'User', principalName })

interface Created {
  readonly owner?: string
  readonly renewers?: readonly { principalType: string; principalName: string }[]
  readonly lifetimeMs?: number
}

const create = (on: string, { owner, renewers = [], lifetimeMs = -1 }: Created = {}): RequestStep =>
  call(
    CreateDelegationToken,
    {
      ownerPrincipalType: owner === undefined ? null : 'User',
      ownerPrincipalName: owner ?? null,
      renewers,
      maxLifetimeMs: lifetimeMs,
    },
    { on },
  )
const renew = (on: string, renewPeriodMs = -1): RequestStep =>
  call(RenewDelegationToken, (at) => ({ hmac: at.token().hmac, renewPeriodMs }), { on })
const expire = (on: string, expiryTimePeriodMs = -1, options: StepOptions = {}): RequestStep =>
  call(ExpireDelegationToken, (at) => ({ hmac: at.token().hmac, expiryTimePeriodMs }), { on, ...options })
/** A broker recognizes its first token only after a delay. */
const isKnown = ({ errorCode: code }: { errorCode: number }): boolean =>
  code !== errorCode('DELEGATION_TOKEN_NOT_FOUND')
const describe = (on: string, owners: readonly string[] | null = null): RequestStep =>
  call(DescribeDelegationToken, { owners: owners?.map(user) ?? null }, { on })

/** Authenticates with the most recently created token. */
const logInByToken = (on: string): readonly RequestStep[] => {
  const client = (at: At): ScramClient => {
    const { id, hmac } = at.token()
    const login = { username: id, password: hmac.toString('base64'), nonce: 'nonce', tokenauth: true }
    return new ScramClient('SCRAM-SHA-256', login)
  }
  const say = (text: (at: At) => string): RequestStep =>
    call(SaslAuthenticate, (at) => ({ authBytes: Buffer.from(text(at)) }), { on, version: 2 })
  return [
    handshake(on, 'SCRAM-SHA-256'),
    say((at) => client(at).first()),
    say((at) =>
      at.lastSaslMessage().startsWith('r=nonce') ? client(at).final(at.lastSaslMessage()) : 'nothing to answer',
    ),
  ]
}

/** Creates an ACL that denies the operation to the user `ann`. */
function deny(operation: AclOperationName, type: AclResourceType, resourceName: string): RequestStep {
  const resource = {
    resourceType: ACL_RESOURCE_TYPES[type],
    resourceName,
    resourcePatternType: ACL_PATTERN_TYPES.literal,
    host: '*',
  }
  const creations = [
    { ...resource, principal: 'User:*', operation: ACL_OPERATIONS.all, permissionType: ACL_PERMISSIONS.allow },
    { ...resource, principal: 'User:ann', operation: ACL_OPERATIONS[operation], permissionType: ACL_PERMISSIONS.deny },
  ]
  return call(CreateAcls, { creations }, { on: 'ann', version: 3 })
}

const restored = call(
  DeleteAcls,
  {
    filters: [ALL_ACLS],
  },
  { on: 'ann', version: 3 },
)

/** The permissions that are denied to the user `ann` before she accesses the tokens of `bob`, by API. */
const RIGHTS: readonly (readonly [apiKey: number, operation: AclOperationName, type: AclResourceType])[] = [
  [CreateDelegationToken.key, 'createTokens', 'user'],
  [DescribeDelegationToken.key, 'describe', 'delegationToken'],
  [DescribeDelegationToken.key, 'describeTokens', 'user'],
]

export function appliesToTokens(apiKey: number, operation: string, type: string): boolean {
  return RIGHTS.some((right) => right[0] === apiKey && right[1] === operation && right[2] === type)
}

const BOTH = [...logIn('ann'), ...logIn('bob', 'bob')]

/** Each scenario cleans up its tokens: `expire` removes the last token. */
export const DELEGATION_TOKENS: readonly Scenario[] = [
  scenario(CreateDelegationToken, 'tokens for oneself and others', {
    ...COVERS,
    steps: [
      ...BOTH,
      ...[create('ann', { renewers: [user('bob')], lifetimeMs: DAY_MS }), expire('ann', -1, { until: isKnown })],
      ...[create('ann', { owner: 'bob' }), expire('bob'), expire('ann')],
      create('ann', { renewers: [{ principalType: 'Group', principalName: 'bob' }] }),
      ...[deny('createTokens', 'user', 'User:bob'), create('ann', { owner: 'bob' }), restored, expire('ann')],
      ...[create('ann'), ...logInByToken('token'), create('token'), expire('token'), expire('ann')],
      ...logInByToken('removed'),
    ],
  }),
  scenario(RenewDelegationToken, 'by the owner, a renewer and others', {
    ...COVERS,
    steps: [
      ...[...BOTH, renew('ann'), create('ann'), renew('ann'), renew('ann', 1000), renew('bob'), expire('ann')],
      ...[
        create('ann', { renewers: [user('bob')] }),
        renew('bob'),
        renew('bob', 30 * DAY_MS),
        expire('bob'),
        renew('ann'),
      ],
    ],
  }),
  scenario(ExpireDelegationToken, 'now and later', {
    ...COVERS,
    steps: [
      ...[...BOTH, expire('ann'), create('ann'), expire('bob'), expire('ann', 30 * DAY_MS), expire('ann', 0)],
      // A few milliseconds later, the token has expired but still exists.
      ...[call(ListGroups, {}, { on: 'bob', reply: 'later' }), awaitResponse(ListGroups, 'bob')],
      ...[renew('ann'), expire('ann', 1000), expire('ann'), expire('ann')],
    ],
  }),
  scenario(DescribeDelegationToken, 'one’s own and those of others', {
    ...COVERS,
    steps: [
      ...[...BOTH, describe('ann'), create('bob', { renewers: [user('cid')] })],
      ...[describe('ann'), describe('bob'), describe('ann', []), describe('ann', ['bob']), describe('ann', ['cid'])],
      ...[describe('ann', ['dan']), deny('describe', 'delegationToken', '*'), describe('ann')],
      ...[deny('describeTokens', 'user', 'User:bob'), describe('ann'), describe('bob'), restored, expire('bob')],
      ...[create('ann'), ...logInByToken('token'), describe('token'), expire('ann')],
    ],
  }),
]
