/**
 * A broker that requires SASL on both of its listeners, one with TLS and one without, and an identity provider. Creates
 * both the broker's configuration and the clients' credentials.
 */
import type { BrokerProcess } from '../../support/broker-process.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { IdentityProvider, PROVIDER_CLIENT } from '../../support/identity-provider.ts'
import { reservePorts } from '../../support/ports.ts'
import { startSecured, storeSettings } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

export const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const
export type Mechanism = (typeof MECHANISMS)[number]

/** The credentials of a client. */
export interface Credentials {
  readonly bootstrap: string
  readonly mechanism: Mechanism
  /** The path of the CA that signed the broker's certificate. Null without TLS. */
  readonly ca: string | null
  readonly username: string
  readonly password: string
  /** A token from the identity provider, for OAUTHBEARER. */
  readonly token: string
  /** The endpoint from which clients that fetch their own token obtain the same token. */
  readonly tokenUrl: string
  /** The path of a Kafka client properties file with the same credentials. */
  readonly properties: string
}

const USER = PROVIDER_CLIENT.id
const PASSWORD = 'right-secret'
const WRONG = 'wrong-secret'
/** The secrets that must not appear in the log. */
const SECRETS: readonly string[] = [PASSWORD, WRONG, PROVIDER_CLIENT.secret]
const MODULES = 'org.apache.kafka.common.security'

export class SaslFixture implements AsyncDisposable {
  readonly #stack: AsyncDisposableStack
  readonly #directory: TempDirectory
  readonly #ca: CertificateAuthority
  readonly #provider: IdentityProvider
  readonly #ports: readonly number[]
  readonly broker: BrokerProcess
  #credentialsCount = 0

  static async start(): Promise<SaslFixture> {
    await using stack = new AsyncDisposableStack()
    const directory = stack.use(new TempDirectory('logins'))
    const issuer = stack.use(await CertificateAuthority.make())
    const provider = stack.use(await IdentityProvider.start())
    const ports = await reservePorts(2)
    const settings = [
      `sasl.enabled.mechanisms=${MECHANISMS.join(',')}`,
      ...['sasl_plaintext', 'sasl_ssl'].map(
        (name) => `listener.name.${name}.plain.sasl.jaas.config=PlainLoginModule required user_${USER}="${PASSWORD}";`,
      ),
      `sasl.oauthbearer.jwks.endpoint.url=${provider.urlOf('keys')}`,
      'sasl.oauthbearer.allow.unverified.issuer=true',
      'sasl.oauthbearer.expected.audience=kafka',
      'group.initial.rebalance.delay.ms=0',
      `super.users=User:${USER}`,
    ]
    const users = directory.write('users.scram', [
      ...(['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const).map((name) => `${name}=[name=${USER},password=${PASSWORD}]`),
    ])
    const listeners = [`SASL_SSL://127.0.0.1:${ports[1]}`, `SASL_PLAINTEXT://127.0.0.1:${ports[0]}`]
    const args = ['--add-scram', users]
    const broker = stack.use(await startSecured({ directory, issuer, listeners, settings, args }))
    return new SaslFixture({ stack: stack.move(), directory, issuer, provider, ports, broker })
  }

  private constructor(parts: {
    stack: AsyncDisposableStack
    directory: TempDirectory
    issuer: CertificateAuthority
    provider: IdentityProvider
    ports: readonly number[]
    broker: BrokerProcess
  }) {
    this.#stack = parts.stack
    this.#directory = parts.directory
    this.#ca = parts.issuer
    this.#provider = parts.provider
    this.#ports = parts.ports
    this.broker = parts.broker
  }

  /** Invalid credentials have a wrong password, or a token for another audience. */
  credentials(mechanism: Mechanism, { hasTls, isRight }: { hasTls: boolean; isRight: boolean }): Credentials {
    const ca = hasTls ? this.#ca.cert : null
    const password = isRight ? PASSWORD : WRONG
    const tokenUrl = this.#provider.urlOf(isRight ? 'token' : 'token-for-others')
    const name = `client-${this.#credentialsCount++}.properties`
    return {
      bootstrap: `127.0.0.1:${this.#ports[hasTls ? 1 : 0]}`,
      mechanism,
      ca,
      username: USER,
      password,
      token: this.#provider.token(USER, isRight ? {} : { aud: 'others' }),
      tokenUrl,
      properties: this.#directory.write(name, propertiesOf({ mechanism, ca, password, tokenUrl })),
    }
  }

  /** The secrets that appear in the log. */
  secretsInLog(): readonly string[] {
    const log = this.broker.logLines.join('\n')
    // Every JWT begins with this prefix.
    return [...SECRETS, 'eyJ'].filter((secret) => log.includes(secret))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack[Symbol.asyncDispose]()
  }
}

function propertiesOf(credentials: Pick<Credentials, 'mechanism' | 'ca' | 'password' | 'tokenUrl'>): string[] {
  const { mechanism, ca, password, tokenUrl } = credentials
  const tls = ca === null ? [] : storeSettings({ trustStore: ca })
  const common = [
    `security.protocol=${ca === null ? 'SASL_PLAINTEXT' : 'SASL_SSL'}`,
    ...tls,
    `sasl.mechanism=${mechanism}`,
  ]
  if (mechanism !== 'OAUTHBEARER') {
    const module = mechanism === 'PLAIN' ? 'plain.PlainLoginModule' : 'scram.ScramLoginModule'
    return [...common, `sasl.jaas.config=${MODULES}.${module} required username="${USER}" password="${password}";`]
  }
  return [
    ...common,
    `sasl.oauthbearer.token.endpoint.url=${tokenUrl}`,
    `sasl.oauthbearer.client.credentials.client.id=${PROVIDER_CLIENT.id}`,
    `sasl.oauthbearer.client.credentials.client.secret=${PROVIDER_CLIENT.secret}`,
    `sasl.login.callback.handler.class=${MODULES}.oauthbearer.OAuthBearerLoginCallbackHandler`,
    `sasl.jaas.config=${MODULES}.oauthbearer.OAuthBearerLoginModule required;`,
  ]
}
