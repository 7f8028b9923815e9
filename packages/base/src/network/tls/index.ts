/** TLS support for the Network interface, and Kafka's `ssl.*` settings. */
export { certificateBlocks } from './ambiguous-issuers.ts'
export { type DerValue, derValues, objectIdentifier } from './der.ts'
export {
  clientTls,
  peerConnectionProblem,
  serverTls,
  TlsSettingsError,
  type TlsSources,
} from './kafka-tls.ts'
export { secureContextProblem } from './secure-context.ts'
export { securedNetwork } from './secured-network.ts'
export type { ClientTls, ServerTls, TlsIdentity } from './tls-settings.ts'
