/** Owns the client's side of a SASL login: one exchange on a new connection, and again before the session ends (KIP-368). */
import { systemRandom } from '@ottla/base'
import { type AnyApi, errorCode, errorName, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { isScram, ScramClient, ScramError, type ScramMechanism } from '@ottla/protocol/sasl'
import { AuthenticationError } from './errors.ts'

export interface SaslOptions {
  /** In any case. PLAIN sends the password, so use it with `ssl` only. */
  readonly mechanism: 'plain' | 'scram-sha-256' | 'scram-sha-512' | 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
  readonly username: string
  readonly password: string
  /** For SCRAM: `username` is the id of a delegation token, and `password` is its HMAC in base64. */
  readonly tokenauth?: boolean
}

/** Logs in with a token of an identity provider. */
export interface SaslTokenOptions {
  readonly mechanism: 'oauthbearer' | 'OAUTHBEARER'
  /** Called for each login, also when the client logs in again: keep the token as long as it is valid. Use it with `ssl` only. */
  readonly token: () => string | Promise<string>
  /** What the broker wants to know besides. Most want nothing. */
  readonly extensions?: Readonly<Record<string, string>>
}

/** The connection that authenticates. Its other requests wait for those that are sent here. */
interface SaslChannel {
  readonly address: string
  request<A extends AnyApi>(api: A, value: RequestInputOf<A>, options?: { versionMin: number }): Promise<ResponseOf<A>>
}

const NONCE_BYTES = 18
/** As Java's client, which logs in again after a random part of the session between these two. */
const SESSION_SHARE = { least: 0.85, most: 0.95 }

/** Sends a token to the broker and returns its answer. */
type Ask = (token: string) => Promise<string>

/**
 * Resolves with the time after which to log in again, in ms; infinite if the session does not end. Rejects with
 * AuthenticationError if the broker refuses the user.
 */
export async function logIn(connection: SaslChannel, sasl: SaslOptions | SaslTokenOptions): Promise<number> {
  const mechanism = sasl.mechanism.toUpperCase()
  const { address } = connection
  await agree(connection, mechanism)
  let sessionMs = 0
  const ask: Ask = async (token) => {
    const answer = await connection.request(SaslAuthenticate, { authBytes: Buffer.from(token) })
    sessionMs = answer.sessionLifetimeMs
    if (answer.errorCode === 0) return answer.authBytes.toString()
    const why = answer.errorMessage ?? errorName(answer.errorCode)
    throw new AuthenticationError(
      `Cannot log in to ${address} ${'token' in sasl ? 'with a token' : `as "${sasl.username}"`}: ${why}`,
    )
  }
  try {
    if ('token' in sasl) await showToken(sasl, ask)
    else if (isScram(mechanism)) await proveByScram(mechanism, sasl, ask)
    else await ask(`\0${sasl.username}\0${sasl.password}`)
  } catch (error) {
    if (!(error instanceof ScramError)) throw error
    throw new AuthenticationError(`Cannot log in to ${address}: ${error.message}`, { cause: error })
  }
  const { least, most } = SESSION_SHARE
  return sessionMs > 0 ? sessionMs * (least + (most - least) * systemRandom.float()) : Number.POSITIVE_INFINITY
}

async function agree(connection: SaslChannel, mechanism: string): Promise<void> {
  const { address } = connection
  const { errorCode: code, mechanisms } = await connection.request(SaslHandshake, { mechanism }, { versionMin: 1 })
  // Brokers without SASL on this listener answer so: the user expects a login, so the address is wrong.
  if (code === errorCode('ILLEGAL_SASL_STATE')) {
    throw new AuthenticationError(`Cannot log in to ${address}: it listens without SASL there`)
  }
  if (code !== 0) {
    throw new AuthenticationError(`Cannot log in to ${address} with ${mechanism}: it accepts ${mechanisms.join(', ')}`)
  }
}

/** Rejects with ScramError. */
async function proveByScram(mechanism: ScramMechanism, user: SaslOptions, ask: Ask): Promise<void> {
  const scram = new ScramClient(mechanism, { ...user, nonce: systemRandom.bytes(NONCE_BYTES).toString('base64url') })
  scram.verify(await ask(scram.final(await ask(scram.first()))))
}

/** A broker that refuses the token answers with the reason, and with the error only when it has been heard. */
async function showToken({ token, extensions = {} }: SaslTokenOptions, ask: Ask): Promise<void> {
  const fields = Object.entries({ auth: `Bearer ${await token()}`, ...extensions })
  const refusal = await ask(`n,,\x01${fields.map(([name, value]) => `${name}=${value}\x01`).join('')}\x01`)
  if (refusal === '') return
  await ask('\x01')
  throw new AuthenticationError(`Cannot log in with a token: ${refusal}`)
}
