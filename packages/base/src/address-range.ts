/**
 * Pure functions for the IP addresses and CIDR ranges (`10.0.0.0/8`) in ACLs. All notations of an address have the same
 * key. For example, `::1`, `[::1]` and `0:0:0:0:0:0:0:1` are equal, and an IPv4-mapped IPv6 address equals the IPv4
 * address.
 */

const IPV4_BITS = 32
const IPV6_BITS = 128
const GROUPS = 8
/** ::ffff:0:0/96, the prefix of IPv4-mapped IPv6 addresses. */
const MAPPED = 0xffffn

interface Address {
  readonly bits: number
  readonly value: bigint
}

/** All addresses with a given prefix. */
export interface AddressRange {
  readonly bits: number
  readonly length: number
  readonly value: bigint
}

/** Returns a canonical key that is equal for all notations of an IP address. Returns any other string unchanged. */
export function addressKey(text: string): string {
  const address = parseAddress(text)
  return address === null ? text : `${address.bits}:${address.value}`
}

export function isAddress(text: string): boolean {
  return parseAddress(text) !== null
}

/** Whether an ACL with this host can match a client. */
export function isHostOfClients(text: string): boolean {
  return text === '*' || isAddress(text) || parseRange(text) !== null
}

/** Parses a CIDR range, or returns null if the text is not a valid range. Bits after the prefix are ignored. */
export function parseRange(text: string): AddressRange | null {
  const [, start, length] = /^([^/]+)\/(\d{1,3})$/.exec(text) ?? []
  const address = start === undefined ? null : parseAddress(start)
  if (address === null || Number(length) > address.bits) return null
  const shift = BigInt(address.bits - Number(length))
  return { bits: address.bits, length: Number(length), value: address.value >> shift }
}

export function isInRange(text: string, range: AddressRange): boolean {
  const address = parseAddress(text)
  return address?.bits === range.bits && address.value >> BigInt(range.bits - range.length) === range.value
}

export function parseAddress(text: string): Address | null {
  const ipv4 = parseIpv4(text)
  if (ipv4 !== null) return { bits: IPV4_BITS, value: ipv4 }
  const value = parseIpv6(text)
  if (value === null) return null
  return value >> BigInt(IPV4_BITS) === MAPPED
    ? { bits: IPV4_BITS, value: value & 0xffff_ffffn }
    : { bits: IPV6_BITS, value }
}

function parseIpv4(text: string): bigint | null {
  const parts = text.split('.')
  if (parts.length !== 4 || !parts.every((part) => /^\d{1,3}$/.test(part) && Number(part) <= 255)) return null
  return parts.reduce((value, part) => (value << 8n) | BigInt(part), 0n)
}

function parseIpv6(text: string): bigint | null {
  // A zone ID may follow the address. Java also accepts the URL notation, [::1].
  const [address = ''] = text.replace(/^\[(.*)\]$/, '$1').split('%', 1)
  const halves = address.split('::')
  if (halves.length > 2 || !address.includes(':')) return null
  const [before, after = []] = halves.map(groupsOf)
  if (before === null || before === undefined || after === null) return null
  const missing = GROUPS - before.length - after.length
  if (halves.length === 1 ? missing !== 0 : missing < 1) return null
  const groups = [...before, ...Array<bigint>(missing).fill(0n), ...after]
  return groups.reduce((value, group) => (value << 16n) | group, 0n)
}

/** Parses the colon-separated groups of an IPv6 address. The last 32 bits may be written as an IPv4 address. */
function groupsOf(text: string): bigint[] | null {
  if (text === '') return []
  const groups: bigint[] = []
  for (const part of text.split(':')) {
    const ipv4 = parseIpv4(part)
    if (ipv4 !== null) groups.push(ipv4 >> 16n, ipv4 & 0xffffn)
    else if (/^[0-9a-f]{1,4}$/i.test(part)) groups.push(BigInt(`0x${part}`))
    else return null
  }
  return groups
}
