/**
 * Tests one client with one mechanism, with or without TLS: authenticates with valid and invalid credentials, and
 * checks the broker's log.
 */
import type { BrokerProcess } from '../../support/broker-process.ts'
import type { SaslClient } from './login-clients.ts'
import type { Mechanism, SaslFixture } from './sasl-fixture.ts'

export interface Trial {
  readonly client: SaslClient
  readonly mechanism: Mechanism
  readonly hasTls: boolean
}

export interface TrialResult {
  /** The time from the client's start until it had produced and consumed a record. */
  readonly exchangeMs: number
  /** The time from the client's start until it reported its error. */
  readonly rejectedMs: number
  /** The time from the broker's log line until the client reported its error. */
  readonly reportDelayMs: number
  readonly error: string
  /** The failed checks. Empty if the test passed. */
  readonly faults: readonly string[]
}

export function trialsOf(clients: readonly SaslClient[]): Trial[] {
  return clients.flatMap((client) =>
    client.mechanisms.flatMap((mechanism) => [false, true].map((hasTls) => ({ client, mechanism, hasTls }))),
  )
}

export const nameOf = ({ client, mechanism, hasTls }: Trial): string =>
  `${client.name} ${mechanism} ${hasTls ? 'with' : 'without'} TLS`

export async function runTrial({ client, mechanism, hasTls }: Trial, broker: SaslFixture): Promise<TrialResult> {
  const faults: string[] = []
  // Try the invalid credentials first, because kafkajs keeps using a password that was once accepted.
  const before = broker.broker.logLines.length
  const wrong = broker.credentials(mechanism, { hasTls, isRight: false })
  const wrongMs = performance.now()
  const logged = firstWarning(broker.broker, before)
  const error = await client.authError(wrong)
  const rejectedAtMs = performance.now()
  const isSeen = client.isBlindTo !== mechanism
  if (isSeen && !client.errorPattern.test(error)) faults.push(`the client says: ${error}`)
  const { line, atMs } = await logged
  if (!line.includes(`user "${wrong.username}" at 127.0.0.1`)) faults.push(`the log says: ${line}`)
  const reportDelayMs = rejectedAtMs - atMs

  const right = broker.credentials(mechanism, { hasTls, isRight: true })
  const topic = nameOf({ client, mechanism, hasTls }).replaceAll(/[^a-zA-Z0-9]+/g, '-')
  const rightMs = performance.now()
  const read = await client.exchange(right, topic, 'written')
  const exchangeMs = performance.now() - rightMs
  if (read.join() !== 'written') faults.push(`the client has read: ${read.join()}`)
  const secrets = broker.secretsInLog()
  if (secrets.length > 0) faults.push(`the log has ${secrets.join(' and ')}`)
  return { exchangeMs, rejectedMs: rejectedAtMs - wrongMs, reportDelayMs, error, faults }
}

/** Returns the first warning in the broker's log after line `from`. */
async function firstWarning(broker: BrokerProcess, from: number): Promise<{ line: string; atMs: number }> {
  for (let seen = from; ; seen++) {
    const [text] = await broker.logLinesFrom(seen, 1)
    const { level, message } = JSON.parse(text!) as { level: string; message: string }
    if (level === 'warn') return { line: message, atMs: performance.now() }
  }
}
