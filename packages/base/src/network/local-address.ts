/** Finds the address of this machine that a peer sees, unless there is NAT in between. */
import { isIP } from 'node:net'
import { deferred } from '../deferred.ts'
import { listenAddress } from './listen-address.ts'

/** Sends nothing: connecting a UDP socket only chooses the route. Rejects with the system's error. */
export async function localAddressTowards({ host, port }: { host: string; port: number }): Promise<string> {
  const address = await listenAddress(host)
  const socket = process.getBuiltinModule('node:dgram').createSocket(isIP(address) === 6 ? 'udp6' : 'udp4')
  const { promise, resolve, reject } = deferred<void>()
  socket.once('error', reject).once('connect', resolve).connect(port, address)
  try {
    await promise
    return socket.address().address
  } finally {
    socket.close()
  }
}
