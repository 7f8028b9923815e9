/**
 * Tests the image's versions of Kafka's scripts. `npm run record -- kafka-scripts` records what Kafka's own print.
 */
import assert from 'node:assert/strict'
import { readFileSync, symlinkSync } from 'node:fs'
import { test } from 'node:test'
import { NodeDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { openClient } from '@ottla/client'
import { reservePort } from '../../support/ports.ts'
import { OTTLA, REPOSITORY, run } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { runCommands } from './commands.ts'

interface Invocation {
  readonly args: readonly string[]
  readonly input?: string
  readonly environment?: Record<string, string>
  /** Called when a first attempt to connect has failed. */
  readonly onUnreachable?: () => void
}

async function runScript(script: string, { args, input = '', environment = {}, onUnreachable }: Invocation) {
  const printed = { stdout: '', stderr: '' }
  const streams = fakeStreams({
    async *input() {
      yield Buffer.from(input)
    },
    write(text) {
      printed.stdout += text
      return null
    },
    writeError(text) {
      printed.stderr += text
    },
  })
  const code = await runCommand(['kafka-script', script, ...args], {
    streams,
    environment,
    clock: systemClock,
    disk: new NodeDisk(),
    signal: new AbortController().signal,
    openClient(bootstrap, settings) {
      const opening = openClient({ bootstrap, ...settings })
      if (onUnreachable !== undefined) openClient({ bootstrap }).catch(onUnreachable)
      return opening
    },
  })
  return { code, ...printed }
}

function runLine(line: string, more: Omit<Invocation, 'args'> = {}) {
  const [script, ...args] = line.split(' ')
  return runScript(script!, { args, ...more })
}

test("the scripts print what Kafka's print, and have their exit codes", async () => {
  const recorded = JSON.parse(readFileSync(new URL('recorded.json', import.meta.url), 'utf8'))
  assert.deepEqual(await runCommands(runScript), recorded)
})

test('what a script lacks is rejected by its name, before it connects', async () => {
  for (const [line, message] of [
    ['kafka-topics.sh --zookeeper zookeeper:2181 --list', /--zookeeper is not supported.*Use --bootstrap-server/],
    ['kafka-topics --describe --topic-id a', /--topic-id is not supported/],
    ['kafka-topics --list --bootstrap-server', /--bootstrap-server requires an argument/],
    ['kafka-console-producer --line-reader a.B', /--line-reader is not supported/],
    ['kafka-console-consumer --topic a --formatter a.B', /Unsupported --formatter "a.B"/],
    ['kafka-console-consumer --topic a --property print.epoch=true', /print.epoch is not supported/],
    ['kafka-console-consumer --topic a --value-deserializer a.B', /Unsupported value.deserializer "a.B"/],
    ['kafka-configs --describe --entity-type broker-loggers', /Unsupported --entity-type "broker-loggers"/],
    ['kafka-configs --alter --broker= --add-config a=1', /needs a name/],
    ['kafka-consumer-groups --delete --group a --dry-run', /--dry-run can be used only with --reset-offsets/],
    ['kafka-storage format -t a', /Remove "format"/],
    ['kafka-acls.sh --list', /Use ottla acl/],
    ['cub zk-ready zookeeper:2181 1', /Unsupported command "zk-ready"/],
  ] as const) {
    const { code, stdout, stderr } = await runLine(line)
    assert.deepEqual([code, stdout], [1, ''], line)
    assert.match(stderr, message)
  }
})

test('a script waits for a broker that is starting, and cub counts the brokers', async () => {
  const port = await reservePort()
  assert.equal((await runLine(`cub kafka-ready -b 127.0.0.1:${port} 1 0`)).code, 1)
  const unreachable = Promise.withResolvers<void>()
  const create = `kafka-topics --bootstrap-server INSIDE://:${port} --create --topic a`
  const creating = runLine(create, { onUnreachable: unreachable.resolve })
  await unreachable.promise
  await using broker = await Broker.start({ storage: 'memory', port })
  assert.equal((await creating).stdout, 'Created topic a.\n')
  assert.match((await runLine(create)).stderr, /TopicExistsException/)
  assert.equal((await runLine(`cub kafka-ready -b ${broker.bootstrap} 1 0`)).code, 0)
  assert.match((await runLine(`cub kafka-ready -b ${broker.bootstrap} 2 0`)).stderr, /found only 1/)
})

test('credentials come from a file, from options that override it, or from the JAAS file of KAFKA_OPTS', async () => {
  using directory = new TempDirectory('scripts')
  const settings = {
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'inter.broker.listener.name': 'SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config': 'PlainLoginModule required user_ann="secret";',
    'group.initial.rebalance.delay.ms': '0',
    'offsets.topic.num.partitions': '1',
  }
  await using broker = await Broker.start({ storage: 'memory', settings })
  const file = directory.write('client', ['\ufeffsecurity.protocol=SASL_PLAINTEXT\r', 'sasl.mechanism=GSSAPI\r'])
  const access = `--bootstrap-server ${broker.bootstrap} --command-config ${file} --command-property sasl.mechanism=PLAIN`
  const withPassword = (password: string) => {
    const jaas = directory.write('jaas', [
      `KafkaClient { PlainLoginModule required username=ann password=${password}; };`,
    ])
    return { input: `${password}\n`, environment: { KAFKA_OPTS: `-Djava.security.auth.login.config=${jaas}` } }
  }
  assert.equal((await runLine(`kafka-console-producer ${access} --topic a`, withPassword('wrong'))).code, 1)
  assert.equal((await runLine(`kafka-console-producer ${access} --topic a`, withPassword('secret'))).code, 0)
  const consume = `kafka-console-consumer ${access} --topic a`
  const read = await runLine(`${consume} --from-beginning --max-messages 1`, withPassword('secret'))
  assert.deepEqual(read, { code: 0, stdout: 'secret\n', stderr: 'Processed a total of 1 messages\n' })
  const idle = await runLine(`${consume} --timeout-ms 50`, withPassword('secret'))
  assert.deepEqual([idle.code, idle.stdout], [0, ''])
})

test('a link runs the script of its name, and makes a container without a broker healthy', async () => {
  using directory = new TempDirectory('scripts')
  symlinkSync(OTTLA, directory.of('ottla'))
  for (const name of ['kafka-storage.sh', 'kafka-topics'])
    symlinkSync(`${REPOSITORY}deploy/kafka-script`, directory.of(name))
  const env = {
    PATH: `${directory.path}:${process.env['PATH']}`,
    OTTLA_MARKERS: directory.path,
    OTTLA_HTTP_PORT: `${await reservePort()}`,
  }
  const isHealthy = async () => (await run(`${REPOSITORY}deploy/health`, [], { env })).exitCode === 0
  assert.match(String((await run('kafka-storage.sh', ['random-uuid'], { env })).output), /^\w[\w-]{21}\n$/)
  assert.equal(await isHealthy(), false)
  assert.match((await run('kafka-topics', ['--help'], { env })).errors, /--if-not-exists/)
  assert.equal(await isHealthy(), true)
  await run(`${REPOSITORY}deploy/run`, ['--version'], { env })
  assert.equal(await isHealthy(), false)
})

test('the consumer prints integers, and a property that Kafka ignores gets only a warning', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  const access = `--bootstrap-server ${broker.bootstrap} --topic counts --property parse.key=true --property print.key=true`
  const produced = await runLine(`kafka-console-producer ${access}`, { input: 'all\t\0\0\0\0\0\0\x01\x02\n' })
  assert.match(produced.stderr, /no effect: print.key\n/)
  const consume = (type: string) =>
    runLine(
      `kafka-console-consumer ${access} --partition 0 --offset 0 --max-messages 1 --value-deserializer org.apache.kafka.common.serialization.${type}Deserializer`,
    )
  assert.equal((await consume('Long')).stdout, 'all\t258\n')
  assert.match((await consume('Integer')).stderr, /expected 4 bytes, but a record has 8/)
})
