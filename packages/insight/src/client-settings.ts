/**
 * The security settings of Java's client and of librdkafka, for `ottla user settings` and the console's samples. It
 * imports nothing, because the console's pages run it in the browser.
 */

export type Settings = Readonly<Record<string, string>>

export interface ClientSecurity {
  readonly tls: boolean
  /** Null for a listener without SASL. */
  readonly mechanism: string | null
  readonly clientCertificate?: boolean
  /** The certificates to trust, as PEM. By default, a client trusts the public CAs. */
  readonly ca?: string | null
}

export interface Login {
  readonly username: string
  readonly password: string
}

export const TOKEN_URL = 'https://PROVIDER/TOKEN_ENDPOINT'

/** The command line reads the same settings. Those of OAuth and of a client certificate have placeholders. */
export function javaSettings(security: ClientSecurity, { username, password }: Login): Settings {
  const { clientCertificate, mechanism, ca } = security
  const module = (name: string): string => `org.apache.kafka.common.security.${name}`
  const quoted = (text: string): string => `"${text.replaceAll(/["\\]/g, '\\$&')}"`
  const login = module(mechanism === 'PLAIN' ? 'plain.PlainLoginModule' : 'scram.ScramLoginModule')
  const sasl =
    mechanism === 'OAUTHBEARER'
      ? {
          'sasl.oauthbearer.token.endpoint.url': TOKEN_URL,
          'sasl.login.callback.handler.class': module('oauthbearer.OAuthBearerLoginCallbackHandler'),
          'sasl.jaas.config': `${module('oauthbearer.OAuthBearerLoginModule')} required clientId="CLIENT_ID" clientSecret="SECRET";`,
        }
      : { 'sasl.jaas.config': `${login} required username=${quoted(username)} password=${quoted(password)};` }
  return {
    ...commonSettings(security),
    ...(mechanism !== null && sasl),
    ...(clientCertificate === true && { 'ssl.keystore.type': 'PEM', 'ssl.keystore.location': 'client.pem' }),
    ...(typeof ca === 'string' && { 'ssl.truststore.type': 'PEM', 'ssl.truststore.certificates': ca.trim() }),
  }
}

export function librdkafkaSettings(security: ClientSecurity, { username, password }: Login): Settings {
  const { clientCertificate, mechanism, ca } = security
  const sasl =
    mechanism === 'OAUTHBEARER'
      ? {
          'sasl.oauthbearer.method': 'oidc',
          'sasl.oauthbearer.token.endpoint.url': TOKEN_URL,
          'sasl.oauthbearer.client.id': 'CLIENT_ID',
          'sasl.oauthbearer.client.secret': 'SECRET',
        }
      : { 'sasl.username': username, 'sasl.password': password }
  return {
    ...commonSettings(security),
    ...(mechanism !== null && sasl),
    ...(clientCertificate === true && { 'ssl.certificate.location': 'client.crt', 'ssl.key.location': 'client.key' }),
    ...(typeof ca === 'string' && { 'ssl.ca.pem': ca }),
  }
}

function commonSettings({ tls, mechanism }: ClientSecurity): Settings {
  const transport = tls ? 'SSL' : 'PLAINTEXT'
  if (mechanism !== null) return { 'security.protocol': `SASL_${transport}`, 'sasl.mechanism': mechanism }
  return tls ? { 'security.protocol': transport } : {}
}
