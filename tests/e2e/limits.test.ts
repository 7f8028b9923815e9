/** Broker startup, startup failures and shutdown. Each broker runs in its own process. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { BrokerProcess, type BrokerProcessOptions, NotReadyError } from '../support/broker-process.ts'
import { recordsOf } from '../support/partition-contents.ts'
import { reserveAddress } from '../support/ports.ts'
import { OTTLA, REPOSITORY } from '../support/processes.ts'
import { batchOf, connect, createTopic, endOffset, fetchOnce, produce } from '../support/requests.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const CANNOT_START = 1
const WRONG_ARGUMENTS = 2
const BROKER_RESOURCE = 4
/** The maximum wait time of a fetch. It is longer than the test, so that the broker stops while the fetch waits. */
const LONG_POLL_MS = 60_000

const directory = new TempDirectory('limits')
after(() => directory[Symbol.dispose]())

test('a second broker fails to start on a locked data directory and reports the path, while the first broker keeps running', async () => {
  const dataDir = directory.of('shared')
  await using first = await BrokerProcess.start({ dataDir })
  const errors = await startupError({ dataDir }, CANNOT_START)
  assert.match(errors, new RegExp(dataDir))
  assert.match(errors, /another broker/)
  assert.equal(errors.trim().split('\n').length, 1, 'The error is one line, without a stack trace')
  await using client = await connect(first)
  await createTopic(client, { name: 'topic' })
})

test('a killed broker leaves no stale lock', async () => {
  const dataDir = directory.of('killed')
  const first = await BrokerProcess.start({ dataDir })
  await first.kill()
  await using second = await BrokerProcess.start({ dataDir })
  assert(second.isRunning)
})

test('startup fails with an error that names the port if the port is in use', async () => {
  await using first = await BrokerProcess.start({ dataDir: directory.of('holder') })
  const errors = await startupError({ dataDir: directory.of('late'), listen: first.bootstrap }, CANNOT_START)
  assert.match(errors, new RegExp(`${first.host}:${first.port}`))
  assert.match(errors, /in use/)
})

test('rejects 0.0.0.0 as an advertised address, and suggests a fix', async () => {
  const errors = await startupError({ dataDir: directory.of('everywhere'), listen: '0.0.0.0:0' }, WRONG_ARGUMENTS)
  assert.match(errors, /Cannot advertise 0\.0\.0\.0/)
  assert.match(errors, /Set advertised\.listeners=PLAINTEXT:\/\/<.+>/)
})

// tests/compat/system-calls/ipv6.test.ts does the same with a wildcard address, in a network namespace.
test('a broker advertises the configured address instead of the one that it listens on', async () => {
  const options = { dataDir: directory.of('advertised'), listen: '127.0.0.1:0', args: ['--advertise', 'localhost:0'] }
  await using broker = await BrokerProcess.start(options)
  assert.equal(broker.host, 'localhost')
  await using client = await connect({ host: '127.0.0.1', port: broker.port })
  await createTopic(client, { name: 'topic' })
})

test('rejects an unknown setting, and suggests the closest known name', async () => {
  const args = ['--set', 'log.retention.huors=1']
  const errors = await startupError({ dataDir: directory.of('unknown'), args }, WRONG_ARGUMENTS)
  assert.match(errors, /Unknown configuration key "log\.retention\.huors"/)
  assert.match(errors, /did you mean "log\.retention\.hours"/)
})

test('rejects a malformed value with an error that names the setting', async () => {
  const args = ['--set', 'num.partitions=many']
  const errors = await startupError({ dataDir: directory.of('malformed'), args }, WRONG_ARGUMENTS)
  assert.match(errors, /num\.partitions=many/)
})

test("Kafka's own server.properties starts a broker, and each ignored key is logged once", async () => {
  const text = readFileSync(`${REPOSITORY}tests/support/fixtures/server.properties`, 'utf8')
  const path = directory.of('server.properties')
  writeFileSync(
    path,
    text.replaceAll(/:909[23]/g, ':0').replace(/^log\.dirs=.*$/m, `log.dirs=${directory.of('stock')}`),
  )
  await using broker = BrokerProcess.of([OTTLA, 'start', path])
  await broker.ready()
  assert.equal(broker.host, 'localhost')
  await using client = await connect({ host: '127.0.0.1', port: broker.port })
  const resources = [{ resourceType: BROKER_RESOURCE, resourceName: '1', configurationKeys: ['log.retention.hours'] }]
  const { results } = await client.request(DescribeConfigs, { resources })
  assert.equal(results[0]!.configs[0]!.value, '168', 'Broker 1 applies the setting from the file')
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  for (const key of ['controller.quorum.bootstrap.servers', 'num.network.threads', 'num.io.threads']) {
    const lines = broker.logLines.filter((line) => line.includes(` ${key} `))
    assert.equal(lines.length, 1, `${key} is logged once`)
  }
})

for (const signal of ['SIGTERM', 'SIGINT'] as const) {
  test(`on ${signal}, a broker with pending requests exits with code 0 and loses no records`, async () => {
    const dataDir = directory.of(signal)
    const broker = await BrokerProcess.start({ dataDir })
    const client = await connect(broker)
    await createTopic(client, { name: 'topic' })
    assert.equal((await produce(client, { topic: 'topic', acks: 1 }, batchOf(['kept']))).error, 'NONE')
    const end = await endOffset(client, 'topic')
    const waiting = fetchOnce(client, { topic: 'topic', offset: end, waitMs: LONG_POLL_MS }).catch(() => null)
    broker.signal(signal)
    assert.deepEqual(await broker.exited, { exitCode: 0, signal: null })
    await waiting
    await using next = await BrokerProcess.start({ dataDir, args: ['--no-console'] })
    await using reader = await connect(next)
    const records = await recordsOf(reader, { topic: 'topic' })
    assert.deepEqual(records, [{ offset: 0, value: 'kept' }])
    assert.deepEqual(next.logLines, [], 'No recovery is needed after a clean shutdown')
  })
}

test('--http serves only /live, /ready, /metrics and the console', async () => {
  const http = await reserveAddress()
  await using broker = await BrokerProcess.start({ dataDir: directory.of('http'), args: ['--http', http] })
  await using client = await connect(broker)
  await createTopic(client, { name: 'topic' })
  const get = async (path: string) => await fetch(`http://${http}${path}`)
  assert.equal((await get('/live')).status, 200)
  assert.equal((await get('/ready')).status, 200)
  const metrics = await get('/metrics')
  assert.equal(metrics.status, 200)
  assert.match(metrics.headers.get('content-type') ?? '', /text\/plain/)
  assert.match(await metrics.text(), /^# TYPE \w+ (counter|gauge|histogram)$/m)
  assert.match(await (await get('/topics')).text(), /^<!doctype html>/i)
  assert.equal((await get('/secret')).status, 404)
})

/** Starts a broker that must fail to start. Returns its error message. */
async function startupError(options: BrokerProcessOptions, exitCode: number): Promise<string> {
  await using broker = BrokerProcess.launch(options)
  try {
    await broker.ready()
  } catch (error) {
    if (!(error instanceof NotReadyError)) throw error
    assert.equal(error.exitCode, exitCode)
    return error.errors
  }
  return assert.fail('The broker started although startup should have failed')
}
