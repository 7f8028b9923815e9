/**
 * The clients in the authentication tests: how each produces and consumes a record, and how it reports an
 * authentication failure.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { deferred } from '@ottla/base'
import { openClient, type SaslOptions, type SaslTokenOptions } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import kafkajs, { type SASLOptions } from 'kafkajs'
import { kafkaJars, kafkaObstacle } from '../../support/apache-kafka.ts'
import { Child } from '../../support/child.ts'
import { OTTLA, PYTHON, succeed } from '../../support/processes.ts'
import { SkipError } from '../../support/run-parts.ts'
import { HANG_MS } from '../../support/wait-until.ts'
import { goProgram } from '../foreign/toolchains.ts'
import { type Credentials, MECHANISMS, type Mechanism } from './sasl-fixture.ts'

const { Kafka, logLevel } = kafkajs

export interface SaslClient {
  readonly name: string
  readonly mechanisms: readonly Mechanism[]
  /** Prepares the client. Throws SkipError if a prerequisite is missing. */
  readonly ready?: () => Promise<void>
  /** Produces the text to the topic, and resolves with the topic's contents. */
  readonly exchange: (credentials: Credentials, topic: string, text: string) => Promise<readonly string[]>
  /** Tries to use the broker. Resolves with the client's own error as soon as the client reports it. */
  readonly authError: (credentials: Credentials) => Promise<string>
  /** Matches this client's message for an authentication failure. */
  readonly errorPattern: RegExp
  /**
   * A mechanism for which the client misses authentication failures, even against Apache Kafka, and fails later with a
   * different error.
   */
  readonly isBlindTo?: Mechanism
}

const lines = (output: Buffer): string[] => output.toString().trim().split('\n')

/** Starts a program, and stops it at its first output line about authentication. */
async function firstMatchingLine(command: readonly string[], wanted: RegExp): Promise<string> {
  await using child = new Child(command)
  const [line] = await child.untilPrinted(new RegExp(`^.*(?:${wanted.source}).*$`, `${wanted.flags}m`))
  return line
}

async function errorOf(attempt: Promise<unknown>): Promise<string> {
  try {
    await attempt
  } catch (error) {
    return `${(error as Error).name}: ${(error as Error).message}`
  }
  throw new Error('The client was authenticated')
}

function saslOf({ mechanism, username, password, token }: Credentials): SaslOptions | SaslTokenOptions {
  if (mechanism === 'OAUTHBEARER') return { mechanism: 'oauthbearer', token: () => token }
  if (mechanism === 'PLAIN') return { mechanism: 'plain', username, password }
  return { mechanism, username, password }
}

const optionsOf = (credentials: Credentials) => ({
  bootstrap: credentials.bootstrap,
  sasl: saslOf(credentials),
  ...(credentials.ca !== null && { ssl: { ca: readFileSync(credentials.ca, 'utf8') } }),
})

const OWN_LIBRARY: SaslClient = {
  name: 'ottla (library)',
  mechanisms: MECHANISMS,
  exchange: async (credentials, topic, value) => {
    await using client = await openClient(optionsOf(credentials))
    await using producer = new Producer(client)
    await producer.send(topic, { value })
    return await readValues(client, topic)
  },
  authError: async (credentials) => await errorOf(openClient(optionsOf(credentials))),
  errorPattern: /^AuthenticationError/,
}

const withProperties = ({ bootstrap, properties }: Credentials): string[] => [
  '-b',
  bootstrap,
  '--command-config',
  properties,
]

const OWN_COMMAND: SaslClient = {
  name: 'ottla (command)',
  mechanisms: MECHANISMS,
  exchange: async (credentials, topic, text) => {
    await succeed(OTTLA, ['produce', topic, ...withProperties(credentials)], { input: `${text}\n` })
    return lines((await succeed(OTTLA, ['consume', topic, ...withProperties(credentials)])).output)
  },
  authError: async (credentials) =>
    await firstMatchingLine([OTTLA, 'topic', 'list', ...withProperties(credentials)], /./),
  errorPattern: /^ottla: .*(log in|login|authenticat)/i,
}

function kafkajsOf(credentials: Credentials) {
  const { username, password, token } = credentials
  const sasl =
    credentials.mechanism === 'OAUTHBEARER'
      ? { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: token }) }
      : { mechanism: credentials.mechanism.toLowerCase(), username, password }
  const { bootstrap, ssl } = { ssl: undefined, ...optionsOf(credentials) }
  return new Kafka({
    brokers: [bootstrap],
    sasl: sasl as SASLOptions,
    logLevel: logLevel.NOTHING,
    ...(ssl !== undefined && { ssl }),
  })
}

const KAFKAJS: SaslClient = {
  name: 'kafkajs',
  mechanisms: MECHANISMS,
  exchange: async (credentials, topic, value) => {
    const kafka = kafkajsOf(credentials)
    const producer = kafka.producer()
    await producer.connect()
    await producer.send({ topic, messages: [{ value }] })
    await producer.disconnect()
    const consumer = kafka.consumer({ groupId: topic })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    const { promise, resolve } = deferred<string>()
    await consumer.run({ eachMessage: async ({ message }) => resolve(`${message.value}`) })
    const text = await promise
    await consumer.disconnect()
    return [text]
  },
  authError: async (credentials) => {
    const admin = kafkajsOf(credentials).admin()
    return await errorOf(admin.connect().then(() => admin.listTopics()))
  },
  errorPattern: /^KafkaJSSASLAuthenticationError/,
  isBlindTo: 'OAUTHBEARER',
}

const kcatArgs = ({ bootstrap, mechanism, ca, username, password }: Credentials): string[] => [
  ...['-b', bootstrap],
  ...Object.entries({
    'security.protocol': ca === null ? 'sasl_plaintext' : 'sasl_ssl',
    ...(ca !== null && { 'ssl.ca.location': ca }),
    'sasl.mechanism': mechanism,
    'sasl.username': username,
    'sasl.password': password,
  }).flatMap(([name, value]) => ['-X', `${name}=${value}`]),
]

const KCAT: SaslClient = {
  name: 'kcat',
  // This client can create only unsigned tokens, and has no setting to supply another token.
  mechanisms: MECHANISMS.filter((name) => name !== 'OAUTHBEARER'),
  exchange: async (credentials, topic, text) => {
    await succeed('kcat', [...kcatArgs(credentials), '-P', '-t', topic], { input: `${text}\n` })
    return lines((await succeed('kcat', [...kcatArgs(credentials), '-C', '-t', topic, '-e', '-q'])).output)
  },
  authError: async (credentials) => await firstMatchingLine(['kcat', ...kcatArgs(credentials), '-L'], /authenticat/i),
  errorPattern: /SASL authentication error/,
}

/** A program that takes the topic, the text and the credentials as JSON. */
function program(
  text: Pick<SaslClient, 'name' | 'errorPattern'> & { prepare: () => Promise<readonly string[]> },
): SaslClient {
  let made: Promise<readonly string[]> | undefined
  const command = async (): Promise<readonly string[]> => {
    made ??= text.prepare()
    return await made
  }
  return {
    ...text,
    mechanisms: MECHANISMS,
    ready: async () => void (await command()),
    exchange: async (credentials, topic, value) => {
      const [file, ...args] = await command()
      return lines((await succeed(file!, [...args, topic, value, JSON.stringify(credentials)])).output)
    },
    authError: async (credentials) =>
      await firstMatchingLine([...(await command()), 'refused', 'x', JSON.stringify(credentials)], text.errorPattern),
  }
}

export const CONFLUENT = program({
  name: 'confluent-kafka (python)',
  prepare: async () => [PYTHON, join(import.meta.dirname, '../../support/clients/confluent_login.py')],
  errorPattern: /_AUTHENTICATION/,
})

const FRANZ = program({
  name: 'franz-go',
  prepare: async () => await goProgram('go-login', []),
  // The second alternative matches the error for a rejected token.
  errorPattern: /SASL_AUTHENTICATION_FAILED|unexpected data in oauth response/,
})

async function javaTool(name: string, credentials: Credentials): Promise<string[]> {
  const allowed = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${credentials.tokenUrl}`
  const jvm = [allowed, '-Xmx256M', '-XX:TieredStopAtLevel=1', '-cp', join(await kafkaJars(), '*')]
  const args = ['--bootstrap-server', credentials.bootstrap, '--command-config', credentials.properties]
  return ['java', ...jvm, `org.apache.kafka.tools.${name}`, ...args]
}

const JAVA: SaslClient = {
  name: 'Java’s console tools',
  mechanisms: MECHANISMS,
  ready: async () => {
    const obstacle = kafkaObstacle()
    if (obstacle !== null) throw new SkipError(obstacle)
  },
  exchange: async (credentials, topic, text) => {
    const [java, ...writing] = await javaTool('ConsoleProducer', credentials)
    await succeed(java!, [...writing, '--topic', topic], { input: `${text}\n` })
    const [, ...reading] = await javaTool('consumer.ConsoleConsumer', credentials)
    const limits = ['--from-beginning', '--max-messages', '1', '--timeout-ms', `${HANG_MS}`]
    return lines((await succeed(java!, [...reading, '--topic', topic, ...limits])).output)
  },
  authError: async (credentials) => {
    return await firstMatchingLine([...(await javaTool('TopicCommand', credentials)), '--list'], /^Error/)
  },
  errorPattern: /Authentication failed|invalid_token/,
}

export const SASL_CLIENTS: readonly SaslClient[] = [OWN_LIBRARY, OWN_COMMAND, KAFKAJS, KCAT, CONFLUENT, FRANZ, JAVA]
