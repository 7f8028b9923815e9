/**
 * SaslHandshake (17): this handler serves only clients that are already authenticated, or whose listener does not use
 * SASL. network/sasl-authenticator.ts handles all others.
 */

import { ProtocolError } from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { type ServedApi, serve } from './request/handler.ts'

export function saslHandshake(): ServedApi<typeof SaslHandshake> {
  return serve(
    SaslHandshake,
    () => {
      throw new ProtocolError(
        'ILLEGAL_SASL_STATE',
        'This connection is already authenticated, or its listener does not use SASL',
      )
    },
    (_, { code }) => ({ errorCode: code, mechanisms: [] }),
  )
}
