/**
 * SaslAuthenticate (36): here only for clients that are logged in already, or whose listener has no SASL. network/sasl-authenticator.ts answers all
 * others.
 */

import { ProtocolError } from '@ottla/protocol'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { type ServedApi, serve } from './request/served-api.ts'

export function saslAuthenticate(): ServedApi<typeof SaslAuthenticate> {
  return serve(
    SaslAuthenticate,
    () => {
      throw new ProtocolError('ILLEGAL_SASL_STATE', 'This connection needs no login now')
    },
    (_, { code, message }) => ({ errorCode: code, errorMessage: message, authBytes: Buffer.alloc(0) }),
  )
}
