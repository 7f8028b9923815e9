/** The options `ssl` and `sasl`. */
// biome-ignore lint/style/noRestrictedImports: Only types are imported.
import type { ConnectionOptions } from 'node:tls'
import { errorMessageOf } from '@ottla/base'
import type { ClientOptions, CustomSaslOptions } from '@ottla/client'
import { ConnectionClosedError } from '@ottla/client/errors'
import { clientOptions } from '@ottla/client/kafkajs/options'
import type { KafkaConfig, Logger, Mechanism, SASLOptions } from '../../types/index.js'
import { verifiesCertificates } from './environment.ts'
import { check } from './error-mapping.ts'
import { KafkaJSSASLAuthenticationError } from './errors.ts'
import { isRetriable } from './retry-policy.ts'

type Sasl = NonNullable<KafkaConfig['sasl']>

const BUILT_IN = ['plain', 'scram-sha-256', 'scram-sha-512', 'oauthbearer', 'aws']
const LENGTH_BYTES = 4

export function nodeTlsOptions(ssl: true | ConnectionOptions): ConnectionOptions {
  return { rejectUnauthorized: verifiesCertificates(), ...(typeof ssl === 'object' ? ssl : {}) }
}

/**
 * A missing mechanism fails only at `connect`, because programs construct clients that they never use with empty
 * settings.
 */
export function checkSasl(sasl: Sasl): void {
  const isKnown = !sasl.mechanism || hasProvider(sasl) || BUILT_IN.includes(sasl.mechanism.toLowerCase())
  check(
    isKnown,
    `The SASL mechanism ${sasl.mechanism} is not built in: pass an authenticationProvider, or choose ${BUILT_IN.join(', ')}`,
  )
}

export function saslOptions(given: Sasl, logger: Logger): Pick<ClientOptions, 'sasl' | 'customSasl' | 'retriesToken'> {
  if (hasProvider(given)) return { customSasl: provided(given, logger) }
  const sasl = { ...given, mechanism: required(given, 'mechanism').toLowerCase() } as SASLOptions
  const { mechanism } = sasl
  if (mechanism === 'oauthbearer') {
    const provide = required(sasl, 'oauthBearerProvider')
    return { ...clientOptions({ sasl: { oauthBearerProvider: () => retriably(provide) } }), retriesToken: false }
  }
  if (mechanism !== 'aws') {
    return clientOptions({
      sasl: { mechanism, username: String(required(sasl, 'username')), password: String(required(sasl, 'password')) },
    })
  }
  const fields = (['authorizationIdentity', 'accessKeyId', 'secretAccessKey'] as const).map((name) =>
    required(sasl, name),
  )
  const token = Buffer.from([...fields, sasl.sessionToken ?? ''].join('\0'))
  return { customSasl: { mechanism, authenticate: async ({ send }) => void (await send(token)) } }
}

function hasProvider(sasl: Sasl): sasl is Mechanism {
  return typeof (sasl as Mechanism).authenticationProvider === 'function'
}

function required<Options, Name extends keyof Options & string>(sasl: Options, name: Name): Options[Name] {
  if (sasl[name] == null)
    throw new KafkaJSSASLAuthenticationError(`Cannot authenticate: the option sasl has no ${name}`)
  return sasl[name]
}

/** Providers write and read each token with its length in front, whereas the client passes bare tokens. */
function provided(sasl: Mechanism, root: Logger): CustomSaslOptions {
  const { mechanism } = sasl
  const logger = root.namespace(`SaslAuthenticator-${mechanism.toUpperCase()}`)
  return {
    mechanism,
    async authenticate({ host, port, send }) {
      let rejection: unknown = null
      const remember = (error: unknown): never => {
        rejection = error
        throw error
      }
      const authenticator = sasl.authenticationProvider({
        host,
        port,
        logger,
        async saslAuthenticate({ request, response }) {
          const reply = await send((await request.encode()).subarray(LENGTH_BYTES)).catch(remember)
          const framed = Buffer.concat([Buffer.alloc(LENGTH_BYTES), reply])
          framed.writeInt32BE(reply.length)
          return response?.parse(await response.decode(framed))
        },
      })
      // A provider may wrap the broker's rejection in an error of its own, which must not make it retriable.
      await retriably(() => authenticator.authenticate()).catch((error: unknown) => {
        throw rejection ?? error
      })
    },
  }
}

/** A provider usually asks another service for credentials. An outage of that service must not end a consumer. */
async function retriably<Result>(provide: () => Promise<Result>): Promise<Result> {
  try {
    return await provide()
  } catch (cause) {
    if (!isRetriable(cause)) throw cause
    throw new ConnectionClosedError(`Cannot authenticate: the provider has failed: ${errorMessageOf(cause)}`, { cause })
  }
}
