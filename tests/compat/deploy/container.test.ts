/**
 * Tests the container's start script with the environment variables of the apache/kafka image. The image itself needs a
 * container engine: see compose/run.ts.
 */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import { openClient } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { reservePort, reservePorts } from '../../support/ports.ts'
import { OTTLA, REPOSITORY, run } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const SCRIPT = `${REPOSITORY}deploy/run`
const HEALTH = `${REPOSITORY}deploy/health`

/** A directory that imitates the container: the command on the PATH, and a data directory. */
function container(): TempDirectory {
  const directory = new TempDirectory('container')
  mkdirSync(directory.of('bin'))
  symlinkSync(OTTLA, directory.of('bin', 'ottla'))
  return directory
}

/**
 * Runs a command line in the imitated container. The broker listens on 127.0.0.1, not on all addresses as in a real
 * container.
 */
function launch(directory: TempDirectory, variables: readonly string[], command: readonly string[]): BrokerProcess {
  const path = `PATH=${directory.of('bin')}:${process.env['PATH']}`
  const places = [`KAFKA_LOG_DIRS=${directory.of('data')}`, `OTTLA_CONFIG=${directory.of('server.properties')}`]
  return BrokerProcess.of(['env', path, ...places, 'OTTLA_HTTP=127.0.0.1:0', ...variables, ...command])
}

test("Testcontainers' apache/kafka module starts the container and detects readiness", async () => {
  using directory = container()
  const [port, innerPort] = await reservePorts(2)
  const variables = [
    'CLUSTER_ID=4L6g3nShT-eMCtK--X86sw',
    `KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:${port},BROKER://127.0.0.1:${innerPort}, CONTROLLER://127.0.0.1:9094`,
    'KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT',
    ...['KAFKA_INTER_BROKER_LISTENER_NAME=BROKER', 'KAFKA_PROCESS_ROLES=broker,controller'],
    ...['KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER', 'KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094'],
    ...['KAFKA_NODE_ID=1', 'KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1', 'KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1'],
    ...['KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1', 'KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1'],
    ...['KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807', 'KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0'],
  ]
  // The client port is known only once the container is running. The Testcontainers module then copies this script into
  // the container.
  const starter = directory.of('testcontainers_start.sh')
  const advertised = `PLAINTEXT://localhost:${port},BROKER://localhost:${innerPort}`
  writeFileSync(starter, `#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=${advertised}\n${SCRIPT} \n`)
  chmodSync(starter, 0o777)
  const wait = `while [ ! -f ${starter} ]; do sleep 0.1; done; exec ${starter}`
  await using broker = launch(directory, variables, ['sh', '-c', wait])
  await broker.ready()
  using _ended = { [Symbol.dispose]: () => endChildOf(broker.pid) }
  assert.equal(broker.bootstrap, `localhost:${port}`)
  assert.match(broker.output, /.*Transitioning from RECOVERY to RUNNING.*/)
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await using producer = new Producer(client)
  assert.equal((await producer.send('t', { value: 'a' })).offset, 0)
})

test('the command of the Testcontainers page for Node waits for its address, and then starts the broker', async () => {
  using directory = container()
  const port = await reservePort()
  const [, start] = /const start = '(.*)'/.exec(readFileSync(`${REPOSITORY}deploy/testcontainers.md`, 'utf8'))!
  const command = start!.replaceAll('/tmp/address', directory.of('address')).replace('/etc/kafka/docker/run', SCRIPT)
  await using broker = launch(directory, [`KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:${port}`], ['sh', '-c', command])
  await waitUntil('the container to wait', () => broker.output.includes('waiting'))
  writeFileSync(directory.of('address'), `KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:${port}`)
  await broker.ready()
  assert.equal(broker.bootstrap, `localhost:${port}`)
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
})

/**
 * Killing only the script's shell would leave its child, the broker, running. Stopping a real container kills all of
 * its processes.
 */
function endChildOf(pid: number): void {
  process.kill(Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')))
}

test("a compose file's environment variables and arguments take effect, and the health check reports broker health", async () => {
  using directory = container()
  const variables = ['KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0', 'KAFKA_NUM_PARTITIONS=3', 'KAFKA_HEAP_OPTS=-Xmx1G']
  await using broker = launch(directory, variables, [SCRIPT, 'KAFKA_NUM_PARTITIONS=4'])
  await broker.ready()
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await using producer = new Producer(client)
  await producer.send('t', { value: 'a' })
  assert.equal(client.metadata.topic('t')?.partitions.length, 4)
  const { port: httpPort } = new URL(broker.httpUrl)
  for (const env of [{ OTTLA_HTTP_PORT: httpPort }, { OTTLA_HTTP: `0.0.0.0:${httpPort}` }]) {
    assert.equal((await run(HEALTH, [], { env })).exitCode, 0)
  }
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  assert.notEqual((await run(HEALTH, [], { env: { OTTLA_HTTP_PORT: httpPort } })).exitCode, 0)
})

for (const [how, variables, args] of [
  ['OTTLA_OPTIONS', ['OTTLA_OPTIONS=--memory --topic orders:3', 'OTTLA_BROKERS=2'], []],
  ['arguments', [], ['KAFKA_NUM_PARTITIONS=3', '--memory', '--topic', 'orders']],
] as const) {
  test(`the container starts a test broker with options in ${how}`, async () => {
    using directory = container()
    await using broker = launch(directory, ['KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0', ...variables], [SCRIPT, ...args])
    await broker.ready()
    await using client = await openClient({ bootstrap: broker.bootstrap })
    assert.equal((await describeTopics(client, ['orders']))[0]!.partitions.length, 3)
    assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
    assert.deepEqual(readdirSync(directory.path), ['bin'])
    assert.doesNotMatch(broker.logLines.join('\n'), /"level":"(warn|error)"/)
  })
}

test('KAFKA_CREATE_TOPICS gets a warning that names the option to use', async () => {
  using directory = container()
  const variables = ['KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0', 'KAFKA_CREATE_TOPICS=orders:3:1']
  await using broker = launch(directory, variables, [SCRIPT, '--memory'])
  await broker.ready()
  await broker.stop()
  assert.match(broker.logLines.join('\n'), /"level":"warn".*KAFKA_CREATE_TOPICS is ignored: use --topic/)
})

test('the health check also works with a TLS endpoint', async () => {
  using directory = container()
  const { key, chain } = selfSigned('container')
  const keyStore = directory.of('broker.pem')
  writeFileSync(keyStore, key + chain)
  const variables = ['KAFKA_SSL_KEYSTORE_TYPE=PEM', `KAFKA_SSL_KEYSTORE_LOCATION=${keyStore}`]
  const http = 'OTTLA_HTTP=https://127.0.0.1:0'
  await using broker = launch(directory, ['KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0', http, ...variables], [SCRIPT])
  await broker.ready()
  const { port: httpPort } = new URL(broker.httpUrl)
  const env = { OTTLA_HTTP: 'https://127.0.0.1:0', OTTLA_HTTP_PORT: httpPort }
  assert.equal((await run(HEALTH, [], { env })).exitCode, 0)
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  assert.notEqual((await run(HEALTH, [], { env })).exitCode, 0)
})

test("a compose file's TLS key stores and passwords are read from the secrets directory", {
  ...(await needs('openssl')),
}, async () => {
  using directory = container()
  const { key, chain } = selfSigned('container')
  writeFileSync(directory.of('both.pem'), key + chain)
  const secret = 'it has a " and a $'
  const store = ['pkcs12', '-export', '-in', directory.of('both.pem'), '-out', directory.of('broker.jks')]
  assert.equal((await run('openssl', [...store, '-passout', `pass:${secret}`])).exitCode, 0)
  writeFileSync(directory.of('creds'), `${secret}\n`)
  const variables = [
    ...[
      'KAFKA_LISTENERS=SSL://127.0.0.1:0',
      'KAFKA_INTER_BROKER_LISTENER_NAME=SSL',
      `OTTLA_SECRETS=${directory.of('.')}`,
    ],
    ...['KAFKA_SSL_KEYSTORE_FILENAME=broker.jks', 'KAFKA_SSL_KEYSTORE_CREDENTIALS=creds'],
    ...['KAFKA_SSL_TRUSTSTORE_FILENAME=broker.jks', 'KAFKA_SSL_TRUSTSTORE_CREDENTIALS=creds'],
    ...['KAFKA_SSL_KEY_CREDENTIALS=creds', 'KAFKA_SSL_CLIENT_AUTH=required'],
  ]
  await using broker = launch(directory, variables, [SCRIPT])
  await broker.ready()
  const ssl = { ca: chain, key, cert: chain }
  await using client = await openClient({ bootstrap: broker.bootstrap, ssl })
  await using producer = new Producer(client)
  assert.equal((await producer.send('t', { value: 'a' })).offset, 0)
})

test('OTTLA_BROKERS runs several brokers at the configured addresses', async () => {
  using directory = container()
  const variables = ['KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0', 'OTTLA_BROKERS=2']
  await using broker = launch(directory, variables, [SCRIPT])
  await broker.ready()
  assert.equal(broker.bootstrap.split(',').length, 2)
  assert.deepEqual(
    readdirSync(directory.of('data'))
      .filter((name) => name.startsWith('broker-'))
      .toSorted(),
    ['broker-1', 'broker-2'],
  )
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
})

test('a mounted server.properties is read, and environment variables override it', async () => {
  using directory = container()
  const file = ['listeners=PLAINTEXT://127.0.0.1:0', 'num.partitions=2', 'auto.create.topics.enable=true']
  writeFileSync(directory.of('server.properties'), file.join('\n'))
  await using broker = launch(directory, ['KAFKA_NUM_PARTITIONS=5'], [SCRIPT])
  await broker.ready()
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await using producer = new Producer(client)
  await producer.send('t', { value: 'a' })
  assert.equal(client.metadata.topic('t')?.partitions.length, 5)
})

/**
 * Returns environment variables that make the start script run `program` instead of the broker, and the path of the
 * settings file.
 */
function instead(directory: TempDirectory, program: string): { env: Record<string, string>; file: string } {
  const [file, command] = [directory.of('server.properties'), directory.of('told', 'ottla')]
  mkdirSync(directory.of('told'))
  writeFileSync(command, `#!/bin/sh\n${program}\n`)
  chmodSync(command, 0o755)
  return { env: { PATH: `${directory.of('told')}:${process.env['PATH']}`, OTTLA_CONFIG: file }, file }
}

test('several brokers store their data in the directory that a mounted server.properties specifies', async () => {
  using directory = container()
  const { env, file } = instead(directory, 'shift $(($# - 2)); echo "$1 $2 $KAFKA_LOG_DIRS$KAFKA_LOG_DIR"')
  for (const [text, variables, expected] of [
    ['num.partitions=2', {}, '/var/lib/kafka/data'],
    ['log.dirs=/old\nlog.dirs = /disk 1 \r\nnode.id=1', {}, '/disk 1'],
    [' log.dir /d', {}, '/d'],
    ['log.dirs=/d', { KAFKA_LOG_DIRS: '/e' }, '/e'],
    ['log.dirs=/d', { KAFKA_LOG_DIR: '/e' }, '/e'],
  ] as const) {
    writeFileSync(file, text)
    const { output } = await run(SCRIPT, [], { env: { ...env, OTTLA_BROKERS: '2', ...variables } })
    assert.equal(String(output), `--data ${expected} \n`, text)
  }
  const volume = directory.of('volume')
  mkdirSync(`${volume}/broker-1`, { recursive: true })
  writeFileSync(file, 'log.dirs=/d')
  const { output } = await run(SCRIPT, [], { env: { ...env, OTTLA_BROKERS: '2', OTTLA_VOLUME: volume } })
  assert.equal(String(output), `--data ${volume} \n`, 'The directory must stay where earlier versions stored the data')
  for (const given of [['--data', '/scratch'], ['--data=/scratch']]) {
    const trial = await run(SCRIPT, given, { env: { ...env, OTTLA_BROKERS: '2', OTTLA_VOLUME: volume } })
    assert.equal(String(trial.output), '--brokers 2 \n', 'No later --data must replace the given one')
  }
})

test('a test broker advertises localhost, unless it is given an address', async () => {
  using directory = container()
  const { env } = instead(directory, 'echo "$KAFKA_ADVERTISED_LISTENERS"')
  for (const [variables, expected] of [
    [{ OTTLA_OPTIONS: '--memory' }, 'PLAINTEXT://localhost:9092'],
    [{ OTTLA_OPTIONS: '--memory', KAFKA_LISTENERS: 'PLAINTEXT://:1' }, ''],
    [{ OTTLA_OPTIONS: '--memory --listen 0.0.0.0:1' }, ''],
    [{}, ''],
  ] as const)
    assert.equal(String((await run(SCRIPT, [], { env: { ...env, ...variables } })).output), `${expected}\n`)
})

test('the container’s defaults apply if a mounted server.properties sets no listeners or log directories', async () => {
  using directory = container()
  const { env, file } = instead(directory, 'echo "$KAFKA_LISTENERS $KAFKA_LOG_DIRS"')
  const advertised = { KAFKA_ADVERTISED_LISTENERS: 'PLAINTEXT://localhost:29092' }
  for (const [text, variables, expected] of [
    ['num.partitions=2', {}, 'PLAINTEXT://:9092 /var/lib/kafka/data'],
    ['num.partitions=2', advertised, 'PLAINTEXT://0.0.0.0:29092 /var/lib/kafka/data'],
    ['#listeners=X\nadvertised.listeners=PLAINTEXT://a:9092\nlog.dir = /d', {}, 'PLAINTEXT://:9092 '],
    [' listeners : PLAINTEXT://:1\nlog.dirs=/d', advertised, ' '],
    ['listeners=SASL_SSL://:1', { KAFKA_CFG_LISTENERS: 'PLAINTEXT://:2' }, ' /var/lib/kafka/data'],
    ['listeners=PLAINTEXT://:1', { KAFKA_LISTENERS: 'PLAINTEXT://:2' }, 'PLAINTEXT://:2 /var/lib/kafka/data'],
    ['\ufefflisteners=SASL_SSL://:1\r\nlog.dirs=/d\r\n', advertised, ' '],
  ] as const) {
    writeFileSync(file, text)
    const { output } = await run(SCRIPT, [], { env: { ...env, ...variables } })
    assert.equal(String(output), `${expected}\n`, text)
  }
  writeFileSync(file, '\ufefflisteners=SASL_SSL://:1\nlog.dirs=/d\n', 'utf16le')
  assert.equal(String((await run(SCRIPT, [], { env })).output), ' \n', 'PowerShell writes UTF-16')
})

test('startup fails if a mounted server.properties is unreadable, instead of running unsecured', async () => {
  using directory = container()
  const { env, file } = instead(directory, 'echo started')
  symlinkSync('gone', file)
  const { exitCode, output, errors } = await run(SCRIPT, [], { env })
  assert.deepEqual([exitCode, String(output)], [1, ''])
  assert.match(errors, /^Cannot reach .*server\.properties: /)
  assert.equal((await run(SCRIPT, [], { env: { ...env, OTTLA_CONFIG: directory.of('none') } })).exitCode, 0)
})

test('a pod of the chart does not start without its settings file', async () => {
  using directory = container()
  const { env, file } = instead(directory, 'echo started')
  const start = () => run(SCRIPT, [], { env: { ...env, OTTLA_CONFIG_REQUIRED: 'true' } })
  const { exitCode, output, errors } = await start()
  assert.deepEqual([exitCode, String(output)], [1, ''])
  assert.match(errors, /raise the chart's value "brokers"/)
  writeFileSync(file, 'node.id=3')
  assert.equal(String((await start()).output), 'started\n')
})

test('startup fails if any parent directory of server.properties is not searchable by the broker’s user', async () => {
  using directory = container()
  const { env } = instead(directory, 'echo started')
  const [above, place] = [directory.of('above'), directory.of('above/config')]
  mkdirSync(place, { recursive: true })
  writeFileSync(`${place}/server.properties`, 'listeners=SASL_SSL://:1\n')
  chmodSync(above, 0)
  // The script is passed as text, because the other user may not be able to read the script file.
  const start = ['sh', '-c', readFileSync(SCRIPT, 'utf8')]
  const [command, ...args] = process.getuid!() === 0 ? ['setpriv', '--reuid=65534', '--clear-groups', ...start] : start
  const settings = { ...env, OTTLA_CONFIG: `${place}/server.properties` }
  const { exitCode, errors } = await run(command!, args, { env: settings })
  chmodSync(above, 0o700)
  assert.equal(exitCode, 1)
  assert.match(errors, /^Cannot reach .*server\.properties: /)
})

test('a Bitnami service admits its users with each mechanism, and no other client', async () => {
  using directory = container()
  const users = ['KAFKA_CLIENT_USERS=ann,bob', 'KAFKA_CLIENT_PASSWORDS=a,"b"\\$]']
  await using broker = launch(directory, ['KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://127.0.0.1:0', ...users], [SCRIPT])
  await broker.ready()
  const { bootstrap } = broker
  for (const mechanism of ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
    await using _ = await openClient({ bootstrap, sasl: { mechanism, username: 'bob', password: '"b"\\$]' } })
    const sasl = { mechanism, username: 'user', password: 'bitnami' }
    await assert.rejects(openClient({ bootstrap, sasl }), { name: 'AuthenticationError' })
  }
  await assert.rejects(openClient({ bootstrap }))
})

test("another image's data directory is used, unless the image's own has data", async () => {
  using directory = container()
  const { env } = instead(directory, 'echo "$KAFKA_LOG_DIRS $KAFKA_CFG_NODE_ID$KAFKA_CFG_LOG_DIRS"')
  const own = directory.of('own')
  mkdirSync(`${own}/lost+found`, { recursive: true })
  const start = async (mount: string, variables = {}): Promise<string> => {
    const mounts = directory.write('mounts', [`1 1 8:1 /bitnami ${mount} rw - ext4 /dev/sda1 rw`])
    const places = { OTTLA_VOLUME: own, OTTLA_MOUNTS: mounts, KAFKA_CFG_NODE_ID: '0' }
    return String((await run(SCRIPT, [], { env: { ...env, ...places, ...variables } })).output).trim()
  }
  for (const mount of ['/bitnami', '/bitnami/kafka', '/bitnami/kafka/data'])
    assert.equal(await start(mount), '/bitnami/kafka/data 0')
  assert.equal(await start('/bitnami/kafka/config'), `${own} 0`)
  assert.equal(await start('/bitnami', { KAFKA_CFG_LOG_DIRS: '/a' }), `${own} 0`)
  assert.equal(await start('/a', { KAFKA_CFG_LOG_DIRS: '/a/b/' }), '/a/b/ 0')
  assert.equal(await start('/bitnami', { KAFKA_LOG_DIRS: '/b' }), '/b 0')
  writeFileSync(`${own}/meta.properties`, 'node.id=0\n')
  assert.equal(await start('/bitnami'), `${own} 0`)
  assert.equal(await start('/', { KAFKA_CFG_LOG_DIRS: `/a, ${own}` }), `/a, ${own} 0`)
  writeFileSync(`${own}/meta.properties`, 'node.id=1\n')
  assert.equal(await start('/a', { KAFKA_CFG_LOG_DIRS: '/a' }), own, 'Release 0.6.0 ignored both variables')
})

test('no data directory is begun outside the volumes, whichever setting names it', async () => {
  using directory = container()
  const { env } = instead(directory, 'echo "$KAFKA_LOG_DIRS"')
  const [own, layer, disk] = [directory.of('own'), directory.of('layer'), directory.of('a disk')]
  for (const path of [own, layer]) mkdirSync(path)
  const start = async (variables: object, points = [own, disk]): Promise<string> => {
    const lines = points.map((point) => `1 1 8:1 / ${point.replace(' ', '\\040')} rw - ext4 /dev/sda1 rw`)
    const places = { OTTLA_VOLUME: own, OTTLA_MOUNTS: directory.write('mounts', lines) }
    return String((await run(SCRIPT, [], { env: { ...env, ...places, ...variables } })).output).trim()
  }
  assert.equal(await start({ KAFKA_LOG_DIRS: layer }), own)
  assert.equal(await start({ KAFKA_LOG_DIR: layer }), own)
  assert.equal(await start({ OTTLA_CONFIG: directory.write('named.properties', [`log.dirs=${layer}`]) }), own)
  assert.equal(await start({ KAFKA_LOG_DIRS: `${layer}, ${disk}/a` }), `${disk}/a`)
  assert.equal(await start({ KAFKA_LOG_DIRS: layer }, []), layer, 'There is no better place')
  writeFileSync(`${own}/meta.properties`, 'node.id=1\n')
  assert.equal(await start({ KAFKA_LOG_DIRS: layer }), own)
  assert.equal(await start({ KAFKA_LOG_DIRS: disk }), disk)
  writeFileSync(`${layer}/meta.properties`, 'node.id=1\n')
  assert.equal(await start({ KAFKA_LOG_DIRS: layer }), layer)
})
