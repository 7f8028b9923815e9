/** The OpenSSL options for the settings that TLS clients and servers share. */
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { CAN_OVERRIDE_VERIFICATION } from '../socket-internals.ts'
import { withoutAmbiguousIssuers } from './ambiguous-issuers.ts'
import type { TlsSettings } from './tls-settings.ts'

export function contextOptions(settings: TlsSettings): SecureContextOptions {
  const { identity, trusted, ciphers, versionMin, versionMax } = settings
  const ca = trusted !== null && CAN_OVERRIDE_VERIFICATION ? withoutAmbiguousIssuers(trusted) : trusted
  return {
    ...(identity === null ? {} : { key: identity.key, cert: identity.chain }),
    // As in Java, any trusted certificate is a trust anchor, even if it is not self-signed. Node's servers ignore this
    // option.
    ...(ca === null ? {} : { ca, allowPartialTrustChain: true }),
    ...(ciphers === null ? {} : { ciphers }),
    minVersion: versionMin,
    maxVersion: versionMax,
  }
}

/**
 * Returns the reason why OpenSSL rejects the settings, such as a short key, or null if it accepts them. Without this
 * check, the first connection would fail instead.
 */
export function secureContextProblem(settings: TlsSettings): string | null {
  try {
    createSecureContext(contextOptions(settings))
    return null
  } catch (error) {
    const { reason, message } = error as Error & { reason?: string }
    return reason ?? message
  }
}
