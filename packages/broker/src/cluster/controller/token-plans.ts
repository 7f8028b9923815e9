/**
 * Pure functions that plan the creation, renewal and removal of delegation tokens (KIP-48), with the same errors and
 * order of checks as Kafka.
 */

import type { LimitUse } from '@ottla/base'
import { type DeletionTime, deletionMsOf } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import { type ChangeSet, encodeToken, type MetadataImage, type TokenImage, tokenKey } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { AlterToken, CreateToken } from '../commands/controller-client.ts'
import { type Plan, splitChangeSet } from './plan.ts'

/**
 * The length of the names in a token and the number of tokens per user are limited, because any user may create tokens
 * without further permissions. The metadata store and all brokers hold every token, and one response may contain all of
 * them.
 */
export const NAMES_LENGTH_MAX = 4_096
export const TOKENS_PER_USER_MAX = 10_000
export const TOKENS_MAX = 100_000
/** A user may always have this many, so that those who fill the cluster's limit do not lock the others out. */
export const OWN_TOKENS_MIN = 100
/** The maximum total number of renewers in all tokens that one user has created. */
export const RENEWERS_PER_USER_MAX = 50_000

export interface TokenPlanning {
  readonly config: BrokerConfig
  readonly nowMs: number
  readonly newId: () => string
}

export function planCreateToken(
  image: MetadataImage,
  { owner, requester, renewers, lifetimeMs }: CreateToken,
  { config, nowMs, newId }: TokenPlanning,
): Plan<TokenImage> | ProtocolError {
  const namesLength = [owner, requester, ...renewers].reduce((sum, { length }) => sum + length, 0)
  if (namesLength > NAMES_LENGTH_MAX) {
    return new ProtocolError('INVALID_REQUEST', `The names of the renewers exceed ${NAMES_LENGTH_MAX} characters`)
  }
  const tooMany = tooManyOf(image, requester, renewers.length)
  if (tooMany !== null) return new ProtocolError('POLICY_VIOLATION', `${requester} has already created ${tooMany}`)
  const longestMs = config.int('delegation.token.max.lifetime.ms')
  const maxMs = later(nowMs, lifetimeMs > 0 ? Math.min(longestMs, lifetimeMs) : longestMs)
  const expiryMs = Math.min(maxMs, later(nowMs, config.int('delegation.token.expiry.time.ms')))
  const token = { id: newId(), owner, requester, renewers, issuedMs: nowMs, maxMs, expiryMs }
  return { sets: [write(token)], success: token }
}

/** The tokens of all users, and of the one who has created the most. */
export function tokenLimits({ tokens }: MetadataImage): LimitUse[] {
  const byUser = Map.groupBy(tokens.values(), ({ requester }) => requester)
  const used = byUser.values().reduce((most, { length }) => Math.max(most, length), 0)
  return [
    { name: 'delegation_tokens', used: tokens.size, max: TOKENS_MAX },
    { name: 'delegation_tokens_per_user', used, max: TOKENS_PER_USER_MAX },
  ]
}

/** Describes the limit that the user would exceed by creating another token, or returns null. */
function tooManyOf({ tokens }: MetadataImage, requester: string, newRenewers: number): string | null {
  let count = 0
  let renewers = newRenewers
  for (const token of tokens.values()) {
    if (token.requester !== requester) continue
    count++
    renewers += token.renewers.length
  }
  if (count >= TOKENS_PER_USER_MAX) return `${TOKENS_PER_USER_MAX} tokens`
  if (count >= OWN_TOKENS_MIN && tokens.size >= TOKENS_MAX)
    return `${count} tokens, and the cluster has reached its limit of ${TOKENS_MAX}`
  return renewers > RENEWERS_PER_USER_MAX ? `tokens with ${RENEWERS_PER_USER_MAX} renewers` : null
}

export function planAlterToken(
  image: MetadataImage,
  { id, requester, action, periodMs }: AlterToken,
  { config, nowMs }: TokenPlanning,
): Plan<number> | ProtocolError {
  const token = image.tokens.get(id)
  if (token === undefined) return new ProtocolError('DELEGATION_TOKEN_NOT_FOUND')
  const isExpired = hasExpired(token, nowMs)
  if (action === 'renew' && isExpired) return new ProtocolError('DELEGATION_TOKEN_EXPIRED')
  if (token.owner !== requester && !token.renewers.includes(requester)) {
    return new ProtocolError('DELEGATION_TOKEN_OWNER_MISMATCH')
  }
  if (action === 'expire' && periodMs < 0) {
    return { sets: [{ ifRevision: [], puts: [], deletes: [tokenKey(id)] }], success: nowMs }
  }
  if (isExpired) return new ProtocolError('DELEGATION_TOKEN_EXPIRED')
  const longestMs = config.int('delegation.token.expiry.time.ms')
  const renewedMs = periodMs > 0 ? Math.min(longestMs, periodMs) : longestMs
  const expiryMs = Math.min(token.maxMs, later(nowMs, action === 'renew' ? renewedMs : periodMs))
  return { sets: [write({ ...token, expiryMs })], success: expiryMs }
}

export function planRemoveExpiredTokens({ tokens }: MetadataImage, time: DeletionTime): readonly ChangeSet[] {
  const expired = [...tokens.values()].filter((token) => hasExpired(token, deletionMsOf(token.issuedMs, time)))
  return splitChangeSet({ ifRevision: [], puts: [], deletes: expired.map(({ id }) => tokenKey(id)) })
}

function hasExpired({ maxMs, expiryMs }: TokenImage, nowMs: number): boolean {
  return maxMs < nowMs || expiryMs < nowMs
}

function write(token: TokenImage): ChangeSet {
  return { ifRevision: [], puts: [{ key: tokenKey(token.id), value: encodeToken(token) }], deletes: [] }
}

/**
 * Adds `byMs` to `nowMs` without overflowing, because a lifetime may be set to a very large value to disable expiry.
 */
function later(nowMs: number, byMs: number): number {
  return Math.min(Number.MAX_SAFE_INTEGER, nowMs + byMs)
}
