/**
 * Chooses the address to listen on, as Java does. A wildcard address stands for both IPv4 and IPv6.
 *
 * A host name stands for its IPv4 address if it has one. On most machines `localhost` has an IPv4 and an IPv6 address.
 * Java clients try only the family of the first address, so they could not connect to a broker that listens on ::1
 * only.
 */
import { isIP, type ListenOptions as NodeListenOptions, type Server } from 'node:net'
import { deferred } from '../deferred.ts'
import type { ListenOptions } from './network.ts'

const IPV4_WILDCARD = '0.0.0.0'
const IPV6_WILDCARD = /^[0:]+$/

type Binding = Pick<ListenOptions, 'host' | 'port' | 'isOneFamily'> & { readonly backlog?: number }

/** Makes the server listen. Rejects with the error of the resolver or of the system. */
export async function listenOn(server: Server, { host, isOneFamily = false, ...place }: Binding): Promise<void> {
  const address = await listenAddress(host)
  const isWildcard = address === IPV4_WILDCARD || IPV6_WILDCARD.test(address)
  if (isOneFamily || !isWildcard)
    return await bind(server, { ...place, host: address, ipv6Only: isOneFamily && isIP(address) === 6 })
  try {
    // Without a host, Node binds both families, or only IPv4 if the system has no IPv6.
    await bind(server, place)
  } catch (error) {
    if (address !== IPV4_WILDCARD) throw error
    // Another program may use this port on an IPv6 address only, which does not conflict with the requested address.
    await bind(server, { ...place, host: address })
  }
}

async function bind(server: Server, options: NodeListenOptions): Promise<void> {
  const { promise, resolve, reject } = deferred<void>()
  server.once('error', reject).once('listening', resolve)
  try {
    server.listen(options)
    await promise
  } finally {
    server.off('error', reject).off('listening', resolve)
  }
}

/**
 * Resolves a host name. An IP address or the empty string (all interfaces) is returned unchanged. Rejects with the
 * resolver's error.
 */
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
