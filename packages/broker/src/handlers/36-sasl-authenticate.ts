/**
 * SaslAuthenticate (36): this handler serves only clients that are already authenticated, or whose listener does not
 * use SASL. network/sasl-authenticator.ts handles all others.
 */

import { ProtocolError } from '@ottla/protocol'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { type ServedApi, serve } from './request/handler.ts'

export function saslAuthenticate(): ServedApi<typeof SaslAuthenticate> {
  return serve(
    SaslAuthenticate,
    () => {
      throw new ProtocolError(
        'ILLEGAL_SASL_STATE',
        'This connection is already authenticated, or its listener does not use SASL',
      )
    },
    (_, { code, message }) => ({ errorCode: code, errorMessage: message, authBytes: Buffer.alloc(0) }),
  )
}
