/**
 * Finds the address of an HTTP caller behind the proxies of `http.trusted.proxies`.
 *
 * Each proxy appends the address of its peer to X-Forwarded-For, and a caller can send anything before that. So the
 * header is read from its end, up to the first address that is not a trusted proxy. If 10.0.0.0/24 is trusted, and
 * 10.0.0.5 sends `127.0.0.1, 192.0.2.7, 10.0.0.9`, the caller is 192.0.2.7.
 */
import { type AddressRange, addressKey, isAddress, isInRange, parseRange } from '@ottla/base'

/** Some load balancers add the port: `192.0.2.7:4711`, `[2001:db8::7]:4711`. */
const WITH_PORT = /^(?:\[(.*)\](?::\d+)?|([\d.]+):\d+)$/
const MAPPED_PREFIX = /^::ffff:(?=\d+\.)/i

export class TrustedProxies {
  readonly #addresses: ReadonlySet<string>
  readonly #ranges: readonly AddressRange[]

  /** Takes IP addresses and CIDR ranges. */
  constructor(proxies: readonly string[]) {
    this.#addresses = new Set(proxies.map(addressKey))
    this.#ranges = proxies.flatMap((one) => parseRange(one) ?? [])
  }

  has(address: string): boolean {
    return this.#addresses.has(addressKey(address)) || this.#ranges.some((range) => isInRange(address, range))
  }

  /** If a trusted proxy names no valid address, the result is that proxy's. */
  callerOf(peer: string, forwardedFor = ''): string {
    const hops = forwardedFor.split(',')
    let caller = peer
    while (hops.length > 0 && this.has(caller)) {
      const hop = hops.pop()!.trim().replace(WITH_PORT, '$1$2').replace(MAPPED_PREFIX, '')
      if (!isAddress(hop)) break
      caller = hop
    }
    return caller
  }
}
