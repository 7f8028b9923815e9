/** Determines which addresses are treated as one caller for rate limiting. */

/**
 * The number of 16-bit groups in the network prefix. A host with one IPv6 address can use all 2^64 addresses of its
 * network.
 */
const GROUPS_OF_NETWORK = 4
const GROUPS = 8

/** Returns the network of an IPv6 address, and any other address unchanged. */
export function blockOf(address: string): string {
  if (!address.includes(':')) return address
  const [begin = '', end] = address.split('::')
  const [before, after] = [begin, end ?? ''].map((part) => part.split(':').filter((group) => group !== ''))
  const zeros = end === undefined ? 0 : Math.max(0, GROUPS - before!.length - after!.length)
  const groups = [...before!, ...Array.from({ length: zeros }, () => '0'), ...after!]
  return `${groups.slice(0, GROUPS_OF_NETWORK).join(':')}::/64`
}
