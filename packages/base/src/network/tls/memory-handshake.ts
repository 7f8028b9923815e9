/** Lets OpenSSL judge a server's certificates as a client would, by a TLS handshake without a socket. */
import { once } from 'node:events'
import { duplexPair } from 'node:stream'
import { connect, createSecureContext, TLSSocket } from 'node:tls'
import type { TlsIdentity } from './tls-settings.ts'

export interface Verification {
  readonly host: string
  readonly trusted: string
  /** Whether an intermediate CA may be the trust anchor, as for Java and a broker. librdkafka needs the root. */
  readonly allowsPartialChain: boolean
}

/** Rejects with the error of OpenSSL, which uses the system's clock. */
export async function handshakeInMemory({ key, chain }: TlsIdentity, verification: Verification): Promise<void> {
  // The security level is Debian's. Without `ca`, the server would complete its chain
  // from this machine's CAs.
  const shared = { ca: verification.trusted, ciphers: 'DEFAULT:@SECLEVEL=2' }
  const secureContext = createSecureContext({ ...shared, key, cert: chain })
  const [near, socket] = duplexPair()
  // A failure of the server reaches the client as an alert.
  new TLSSocket(near, { isServer: true, secureContext })
  const { host, allowsPartialChain: allowPartialTrustChain } = verification
  const client = connect({ ...shared, socket, host, allowPartialTrustChain, rejectUnauthorized: true })
  await once(client, 'secureConnect').finally(() => client.destroy())
}
