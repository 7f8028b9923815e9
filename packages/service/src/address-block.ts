/** Which addresses count as one caller, where the attempts of a caller are limited. */

/** A machine with one IPv6 address can use all addresses of its network: 2 to the power of 64. */
const GROUPS_OF_NETWORK = 4
const GROUPS = 8

/** The network of an IPv6 address, and any other address as it is. */
export function blockOf(address: string): string {
  if (!address.includes(':')) return address
  const [begin = '', end] = address.split('::')
  const [before, behind] = [begin, end ?? ''].map((part) => part.split(':').filter((group) => group !== ''))
  const zeros = end === undefined ? 0 : Math.max(0, GROUPS - before!.length - behind!.length)
  const groups = [...before!, ...Array.from({ length: zeros }, () => '0'), ...behind!]
  return `${groups.slice(0, GROUPS_OF_NETWORK).join(':')}::/64`
}
