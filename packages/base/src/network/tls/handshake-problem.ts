/** Translates the error codes of Node and OpenSSL into readable reasons for a failed TLS handshake. */

const NO_TLS = [
  'ERR_SSL_WRONG_VERSION_NUMBER',
  'ERR_SSL_HTTP_REQUEST',
  'ERR_SSL_HTTPS_PROXY_REQUEST',
  'ERR_SSL_PACKET_LENGTH_TOO_LONG',
  'ERR_SSL_BAD_RECORD_TYPE',
  'ERR_SSL_UNEXPECTED_MESSAGE',
]

export const NO_CERTIFICATE = [
  'the client sent no certificate, but ssl.client.auth=required',
  'ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE',
] as const

/** The patterns match only the end of OpenSSL's error code, because its prefix depends on the TLS version. */
const ALERTS: readonly (readonly [RegExp, string])[] = [
  [/ALERT_(UNKNOWN_CA|BAD_CERTIFICATE|CERTIFICATE_UNKNOWN)$/, 'the peer does not trust our certificate'],
  [/ALERT_CERTIFICATE_REQUIRED$/, 'the peer requires a client certificate: configure a keystore'],
  [/ALERT_CERTIFICATE_EXPIRED$/, 'our certificate has expired'],
  [/ALERT_UNSUPPORTED_CERTIFICATE$/, 'the peer rejects the key usage of our certificate'],
  [/ALERT_PROTOCOL_VERSION$|UNSUPPORTED_PROTOCOL$|VERSION_TOO_LOW$/, 'no TLS version is enabled on both sides'],
  [/ALERT_HANDSHAKE_FAILURE$|NO_SHARED_CIPHER$/, 'no shared cipher suite, or a required certificate is missing'],
]

/**
 * Returns the message and the code of the error. `error` is null if the only failure is a rejected peer certificate.
 * ECONNRESET means that the peer disconnected, possibly for a reason unrelated to TLS.
 */
export function handshakeProblem(error: Error | null, certificateError?: Error | string): [text: string, code: string] {
  if (certificateError) {
    const code =
      typeof certificateError === 'string'
        ? certificateError
        : ((certificateError as NodeJS.ErrnoException).code ?? certificateError.message)
    return [`the peer's certificate is not trusted (${code})`, code]
  }
  const { code = 'EUNKNOWN', message, reason } = (error ?? {}) as Error & { code?: string; reason?: string }
  if (NO_TLS.includes(code)) return ['the peer does not use TLS', code]
  if (code === 'ERR_TLS_HANDSHAKE_TIMEOUT') return ['the handshake timed out', code]
  if (code === 'ECONNRESET') return ['the peer closed the connection during the handshake', code]
  const known = ALERTS.find(([pattern]) => pattern.test(code))
  return [known?.[1] ?? reason ?? message ?? code, code]
}
