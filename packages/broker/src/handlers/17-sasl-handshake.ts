/**
 * SaslHandshake (17): here only for clients that are logged in already, or whose listener has no SASL. network/sasl-authenticator.ts answers all
 * others.
 */

import { ProtocolError } from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { type ServedApi, serve } from './request/served-api.ts'

export function saslHandshake(): ServedApi<typeof SaslHandshake> {
  return serve(
    SaslHandshake,
    () => {
      throw new ProtocolError('ILLEGAL_SASL_STATE', 'This connection needs no login now')
    },
    (_, { code }) => ({ errorCode: code, mechanisms: [] }),
  )
}
