/**
 * Chooses the address to listen on for a host name: an IPv4 address if there is one, as Java does. On most machines `localhost` has
 * an IPv4 and an IPv6 address. Java clients try only the family of the first address, so they could not connect to a broker
 * that listens on ::1 only.
 */
import { isIP } from 'node:net'
import { deferred } from '../deferred.ts'

/** Resolves a host name. An IP address or the empty string (all interfaces) is returned unchanged. Rejects with the resolver's error. */
export async function listenAddress(host: string): Promise<string> {
  if (host === '' || isIP(host) !== 0) return host
  const { promise, resolve, reject } = deferred<string>()
  // Load the module lazily, because most brokers use IP addresses.
  process.getBuiltinModule('node:dns').lookup(host, { order: 'ipv4first' }, (error, address) => {
    if (error === null) resolve(address)
    else reject(error)
  })
  return await promise
}
