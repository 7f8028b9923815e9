/** The Network interface, with its implementations on sockets and in memory. */

export { listenAddress } from './listen-address.ts'
export { localAddressTowards } from './local-address.ts'
export { MemoryNetwork } from './memory-network.ts'
export {
  type Connection,
  type ConnectionHandlers,
  type ConnectOptions,
  HandshakeError,
  type Listening,
  type ListenOptions,
  type Network,
  NetworkError,
} from './network.ts'
export { NodeNetwork } from './node-network.ts'
export { reuseReadBuffers } from './socket-internals.ts'
