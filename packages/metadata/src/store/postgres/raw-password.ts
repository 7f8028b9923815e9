/**
 * PostgreSQL normalizes a SCRAM password with SASLprep, but uses it as it is if SASLprep rejects one of its characters,
 * such as an emoji. The driver always normalizes. The exact rule needs the tables of Unicode 3.2, so a connection tries
 * the likelier form first, and then the other.
 */
// biome-ignore-all lint/style/noRestrictedImports: A metadata store is itself an I/O adapter.
import { createHash, createHmac, pbkdf2 } from 'node:crypto'
import { promisify } from 'node:util'

export type PasswordForm = 'normalized' | 'raw'

/** The internals of the driver's client that take part in SCRAM. */
export interface ScramDriver {
  readonly saslSession: { readonly clientNonce: string; serverSignature: string }
  readonly connection: {
    once(event: 'authenticationSASLContinue', listener: (message: { data: string }) => void): void
    emit(event: 'error', error: unknown): void
    sendSCRAMClientFinalMessage(message: string): void
  }
}

export function formsOf(password: string): PasswordForm[] {
  if (/^[ -~]*$/.test(password)) return ['normalized']
  return /[\u{10000}-\u{10FFFF}]/u.test(password) ? ['raw', 'normalized'] : ['normalized', 'raw']
}

/** Replaces the driver's proof, and the signature that it expects from the server (RFC 5802, section 3). */
export function proveRawPassword(driver: ScramDriver, password: string): void {
  const { connection } = driver
  const send = connection.sendSCRAMClientFinalMessage.bind(connection)
  const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest()
  const prove = async (challenge: string, message: string): Promise<void> => {
    const fields = new Map(challenge.split(',').map((field) => [field[0], field.slice(2)]))
    const salt = Buffer.from(fields.get('s')!, 'base64')
    const salted = await promisify(pbkdf2)(password, salt, Number(fields.get('i')), 32, 'sha256')
    const unsigned = message.slice(0, message.lastIndexOf(',p='))
    const exchange = `n=*,r=${driver.saslSession.clientNonce},${challenge},${unsigned}`
    const key = hmac(salted, 'Client Key')
    const signature = hmac(createHash('sha256').update(key).digest(), exchange)
    driver.saslSession.serverSignature = hmac(hmac(salted, 'Server Key'), exchange).toString('base64')
    send(`${unsigned},p=${Buffer.from(key.map((byte, i) => byte ^ signature[i]!)).toString('base64')}`)
  }
  connection.once('authenticationSASLContinue', ({ data }) => {
    // The driver calls this only after it has validated the challenge.
    connection.sendSCRAMClientFinalMessage = (message) =>
      void prove(data, message).catch((error) => connection.emit('error', error))
  })
}
