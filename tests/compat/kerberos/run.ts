/**
 * Kerberos with Apache Kafka's own code: `npm run interop -- kerberos`. Java's client uses an Ottla broker past the end
 * of its tickets, and reports the cause of a rejection. Then a link migrates a topic from a Kafka whose clients and
 * brokers use only Kerberos.
 */
import assert from 'node:assert/strict'
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs'
import { ApacheKafka, reserveKafkaPorts, runKafkaTool } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { reservePort } from '../../support/ports.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { runParts } from '../../support/run-parts.ts'
import { HANG_MS, outlast } from '../../support/wait-until.ts'
import { anHourAhead, Kdc, removeClockFiles } from './kdc.ts'

/** Java's client resolves 127.0.0.1 to this name. */
const BROKER = 'kafka/localhost'
const LIFETIME_SECONDS = 20
const SESSION_MS = 3_000
const [RECORDS, RECORDS_PER_SECOND] = [300, 10]
const JVM = '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto'

const { skip } = await needs('kerberos')
if (skip !== undefined) throw new Error(`Cannot run: it ${skip}`)
await using kdc = await Kdc.start()
Object.assign(process.env, kdc.environment, {
  JAVA_TOOL_OPTIONS: `${JVM} -Djava.security.krb5.conf=${kdc.environment.KRB5_CONFIG}`,
})
for (const name of [BROKER, 'admin', 'eve']) await kdc.add(name)
for (const name of ['writer', 'reader', 'link']) await kdc.add(name, { lifetimeSeconds: LIFETIME_SECONDS })

await using broker = await startOttla('ottla')
const parts = [javaClients, rejections, migration].map((part) => ({ name: part.name, run: () => part(broker.address) }))
if (!(await runParts(parts))) console.error(broker.logLines.slice(-20).join('\n'))

async function startOttla(name: string, wrapper: readonly string[] = []) {
  const port = await reservePort()
  const file = kdc.directory.write(`${name}.properties`, [
    `listeners=SASL_PLAINTEXT://127.0.0.1:${port}`,
    `advertised.listeners=SASL_PLAINTEXT://localhost:${port}`,
    `connections.max.reauth.ms=${SESSION_MS}`,
    ...kdc.settingsOf(BROKER),
  ])
  const started = await BrokerProcess.start({ dataDir: kdc.directory.of(name), listen: null, args: [file], wrapper })
  return Object.assign(started, { address: `localhost:${port}` })
}

async function ottla(bootstrap: string, args: readonly string[], input = ''): Promise<string> {
  const access = ['--bootstrap', bootstrap, '--command-config', kdc.propertiesOf('admin')]
  return (await succeed(OTTLA, [...args, ...access], { input })).output.toString()
}

function java(tool: string, { bootstrap, user, args }: { bootstrap: string; user: string; args: readonly string[] }) {
  const settings = [readFileSync(kdc.propertiesOf(user), 'utf8'), 'sasl.kerberos.min.time.before.relogin=1000']
  const access = ['--bootstrap-server', bootstrap, '--command-config', kdc.directory.write(`${user}.java`, settings)]
  return runKafkaTool(`org.apache.kafka.tools.${tool}`, [...access, ...args], { timeoutMs: HANG_MS })
}

async function javaClients(bootstrap: string): Promise<void> {
  await ottla(bootstrap, ['topic', 'create', 'orders', '--partitions', '1'])
  await ottla(bootstrap, ['acl', 'add', 'User:writer', '--allow', 'write', '--topic', 'orders'])
  await ottla(bootstrap, ['acl', 'add', 'User:reader', '--allow', 'read', '--topic', 'orders', '--group', 'bills'])
  const all = ['--topic', 'orders', '--max-messages', `${RECORDS}`]
  const consume = [...all, '--group', 'bills', '--from-beginning']
  const [produced, consumed] = await Promise.all([
    java('VerifiableProducer', { bootstrap, user: 'writer', args: [...all, '--throughput', `${RECORDS_PER_SECOND}`] }),
    java('consumer.ConsoleConsumer', { bootstrap, user: 'reader', args: consume }),
  ])
  assert.equal(produced.stdout.match(/producer_send_success/g)?.length, RECORDS, produced.stderr)
  assert.equal(consumed.stdout, Array.from({ length: RECORDS }, (_, i) => `${i}\n`).join(''), consumed.stderr)
  const tickets = ['writer', 'reader'].map((user) => kdc.ticketsOf(user))
  assert.ok(Math.min(...tickets) >= 2, `${tickets}`)
  assert.deepEqual(
    broker.logLines.filter((line) => /Authentication failed/.test(line)),
    [],
  )
  console.log(
    `Java produced and consumed ${RECORDS} records, with ${tickets.join(' and ')} tickets of ${LIFETIME_SECONDS} s`,
  )
  const denied = await java('VerifiableProducer', {
    bootstrap,
    user: 'eve',
    args: ['--topic', 'orders', '--max-messages', '1'],
  })
  report('a principal without ACLs', denied.stdout + denied.stderr, /\w+AuthorizationException/)
}

async function rejections(bootstrap: string): Promise<void> {
  const list = async (address: string): Promise<string> => {
    const { stdout, stderr } = await java('TopicCommand', { bootstrap: address, user: 'admin', args: ['--list'] })
    return stdout + stderr
  }
  const next = kdc.directory.of('next.keytab')
  await kdc.rotate(BROKER, next)
  report('a broker with an outdated keytab', await list(bootstrap), /Authentication failed.*current key/)
  copyFileSync(next, kdc.keytabOf(BROKER))
  report('the same broker, after the file was replaced', await list(bootstrap), /^orders$/m)
  const shifted = ['env', ...Object.entries(anHourAhead()).map((pair) => pair.join('='))]
  await using ahead = await startOttla('ahead', shifted)
  using cleanup = new DisposableStack()
  cleanup.defer(() => removeClockFiles(ahead.pid))
  report('a broker whose clock is an hour ahead', await list(ahead.address), /Authentication failed.*clocks.*/)
}

/** The plaintext listener serves only to detect that Kafka has started. */
async function migration(bootstrap: string): Promise<void> {
  const [ports, directory] = [await reserveKafkaPorts(), kdc.directory.of('kafka')]
  const source = `localhost:${ports.morePort}`
  mkdirSync(directory)
  const settings = {
    ...Object.fromEntries(kdc.settingsOf(BROKER).map((line) => line.split(/=(.*)/, 2))),
    'super.users': 'User:admin;User:kafka;User:link;User:ANONYMOUS',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT',
    'advertised.listeners': `PLAINTEXT://127.0.0.1:${ports.port},SASL_PLAINTEXT://${source}`,
    'connections.max.reauth.ms': `${SESSION_MS}`,
  }
  await using _kafka = await ApacheKafka.start({
    directory,
    ports,
    settings,
    moreListener: 'SASL_PLAINTEXT',
    jvm: ['-Xmx512M'],
  })
  await ottla(source, ['topic', 'create', 'old', '--partitions', '1'])
  await ottla(source, ['produce', 'old'], 'before\n')
  const from = ['--from', source, '--from-config', kdc.propertiesOf('link'), '--topics', 'old']
  await ottla(bootstrap, ['link', 'create', 'kafka', ...from])
  const ticketsBefore = kdc.ticketsOf('link')
  await outlast(LIFETIME_SECONDS * 1000 + SESSION_MS)
  await ottla(source, ['produce', 'old'], 'later\n')
  await ottla(bootstrap, ['link', 'promote', 'kafka'])
  await ottla(bootstrap, ['produce', 'old'], 'after\n')
  assert.equal(await ottla(bootstrap, ['consume', 'old', '--count', '3']), 'before\nlater\nafter\n')
  assert.ok(kdc.ticketsOf('link') > ticketsBefore)
  console.log('A link mirrored a topic from Apache Kafka past the end of its ticket, and was promoted')
}

function report(what: string, output: string, expected: RegExp): void {
  assert.match(output, expected)
  console.log(`Java, with ${what}: ${expected.exec(output)![0]}`)
}
