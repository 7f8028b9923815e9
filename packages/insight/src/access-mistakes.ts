/**
 * Finds the mistakes in the names of ACLs and quotas with which they could never match a client. The command line and
 * the console's forms describe each mistake in their own words. This module runs in browsers too.
 */

export type PrincipalMistake =
  { readonly kind: 'form'; readonly meant: string } | { readonly kind: 'no-name' | 'group-wildcard' | 'several' }

export type NameMistake =
  /** `start` is the prefix that was meant, or empty for all names. */
  | { readonly kind: 'asterisk'; readonly start: string }
  | { readonly kind: 'prefix-wildcard' | 'several' | 'characters' }

const TOPIC_NAME = /^[\w.-]{1,249}$/
const IPV4 = /^\d{1,3}(\.\d{1,3}){3}(\/\d{1,2})?$/
const IPV6 = /^[\da-fA-F:.]*:[\da-fA-F:.]*(\/\d{1,3})?$/

export function isTopicName(name: string): boolean {
  return TOPIC_NAME.test(name)
}

export function principalMistake(principal: string): PrincipalMistake | null {
  // Chinese input methods type a full-width colon.
  const name = principal.replace(/^[^:：]*[:：]/, '').trim()
  const meant = `${/^\s*(group|role)s?\s*[:：]/i.test(principal) ? 'Group' : 'User'}:${name}`
  if (name === '') return { kind: 'no-name' }
  if (meant === 'Group:*') return { kind: 'group-wildcard' }
  if (principal !== meant) return { kind: 'form', meant }
  return /,\s*(User|Group):/i.test(name) ? { kind: 'several' } : null
}

/** Such a principal is valid, but its asterisk is an ordinary character. */
export function looksLikePattern(principal: string): boolean {
  return principal !== 'User:*' && principal.includes('*')
}

export function isAclHost(host: string): boolean {
  const isAddress = IPV4.test(host) && host.split(/[./]/).every((part) => Number(part) <= 255)
  return host === '*' || isAddress || IPV6.test(host)
}

/** Only the name of a topic cannot end with an asterisk. For other types, the kind `asterisk` is merely a suspicion. */
export function nameMistake(name: string, { type, isPrefix }: { type: string; isPrefix: boolean }): NameMistake | null {
  if (name === '*') return isPrefix ? { kind: 'prefix-wildcard' } : null
  const start = name.replace(/\*+$/, '')
  if (name !== start && (type !== 'topic' || start === '' || isTopicName(start)))
    return { kind: 'asterisk', start: start === '.' ? '' : start }
  if (type !== 'topic' || name === '' || isTopicName(name)) return null
  return { kind: name.includes(',') ? 'several' : 'characters' }
}

/** Brokers would take `<default>`, `*` and the principal of an ACL as literal names. */
export function quotaNameMistake(name: string, type: string): 'default' | 'principal' | null {
  if (name === '<default>' || name === '*') return 'default'
  return type === 'user' && name.startsWith('User:') ? 'principal' : null
}
