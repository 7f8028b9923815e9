/**
 * Tests wildcard addresses with IPv4, IPv6 and both. Each test has its own network namespace, so its fixed ports
 * collide with nothing.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { LoggedProcess } from '../../chaos/kubernetes/logged-process.ts'
import type { Container } from '../../chaos/kubernetes/objects.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { NetworkNamespace } from '../../support/network-namespace.ts'
import { OTTLA, REPOSITORY, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const NAMESPACES = NetworkNamespace.needed()
const POD = 'ottla-single-broker-0'
const POD_HOST = `${POD}.ottla-single-broker.ottla.svc`
const POD_ADDRESS = 'fd00::10'

async function evaluate(network: NetworkNamespace, scriptAndArguments: readonly string[]): Promise<string> {
  const { output } = await network.succeed([process.execPath, '--input-type=module', '--eval', ...scriptAndArguments])
  return String(output).trim()
}

/** The HTTP status of each URL, or the code of the connection error. */
async function statuses(network: NetworkNamespace, urls: readonly string[]): Promise<string[]> {
  const script = `for (const url of process.argv.slice(1))
    console.log(await fetch(url).then(({ status }) => String(status), ({ cause }) => cause.code))`
  return (await evaluate(network, [script, ...urls])).split('\n')
}

/** The host that the listener at this address advertises. */
async function advertisedAt(network: NetworkNamespace, address: string): Promise<string> {
  const { output } = await network.succeed([OTTLA, 'cluster', '--json'], { env: { OTTLA_BOOTSTRAP: address } })
  return JSON.parse(String(output)).brokers[0].host
}

/** The broker's container in the manifest that is generated from the chart, with its files below the directory. */
async function podIn(directory: TempDirectory): Promise<{ container: Container; variables: string[] }> {
  const text = readFileSync(`${REPOSITORY}deploy/kubernetes/one-broker.yaml`, 'utf8')
  const relocated = text.replaceAll(/\/mnt\/shared\/config|\/var\/lib\/kafka\/data/g, directory.path)
  const objects = parseAllDocuments(relocated.replaceAll('$(POD_NAME)', POD)).map((one) => one.toJS())
  const pod = objects.find((one) => one?.kind === 'StatefulSet').spec.template.spec
  // The init container writes the settings. The kubelet reads "$$" in a command as "$".
  const [shell, ...words] = pod.initContainers[0].command.map((word: string) => word.replaceAll('$$', '$'))
  await succeed(shell, words, { env: { POD_NAME: POD } })
  mkdirSync(directory.of('bin'))
  symlinkSync(OTTLA, directory.of('bin', 'ottla'))
  const container: Container = pod.containers[0]
  const variables = container.env!.map(({ name, value = POD }) => `${name}=${value}`)
  return { container, variables: [`PATH=${directory.of('bin')}:${process.env['PATH']}`, ...variables] }
}

for (const store of ['SQLite', 'etcd']) {
  const options = { ...(store === 'etcd' && (await needs('etcd-server'))), ...NAMESPACES }
  test(`a pod of the chart on ${store} passes its probes and serves clients with only IPv6`, options, async () => {
    using directory = new TempDirectory('ipv6')
    using network = await NetworkNamespace.create(
      // A real pod always has 127.0.0.1. Go needs it to detect that a wildcard can serve both families, but the broker
      // does not.
      ...(store === 'etcd' ? [] : ['ip address del 127.0.0.1/8 dev lo']),
      `ip address add ${POD_ADDRESS} dev lo nodad`,
      `mount --bind ${directory.write('hosts', [`${POD_ADDRESS} ${POD_HOST} etcd.ottla.svc`])} /etc/hosts`,
    )
    await using stack = new AsyncDisposableStack()
    const { container, variables } = await podIn(directory)
    if (store === 'etcd') {
      const clients = ['--listen-client-urls=http://0.0.0.0:2379', '--advertise-client-urls=http://etcd.ottla.svc:2379']
      const etcd = ['etcd', `--data-dir=${directory.of('etcd')}`, '--listen-peer-urls=http://0.0.0.0:2380', ...clients]
      stack.use(new LoggedProcess([...network.wrapper, ...etcd], { log: directory.of('etcd.log') }))
      const health = [`http://[${POD_ADDRESS}]:2379/health`]
      await waitUntil('etcd', async () => (await statuses(network, health))[0] === '200', { intervalMs: 500 })
      variables.push('KAFKA_METADATA_STORE=etcd://etcd.ottla.svc:2379/ottla')
    }
    const broker = stack.use(BrokerProcess.of([...network.wrapper, 'env', ...variables, `${REPOSITORY}deploy/run`]))
    await broker.ready()
    const urls = [container.startupProbe!, container.readinessProbe!, container.livenessProbe!].map(({ httpGet }) => {
      const { containerPort } = container.ports!.find(({ name }) => name === httpGet.port)!
      return `http://[${POD_ADDRESS}]:${containerPort}${httpGet.path}`
    })
    assert.deepEqual(await statuses(network, urls), ['200', '200', '200'])
    await network.succeed(['env', ...variables, 'ottla', 'produce', 't'], { input: 'first\n' })
    const env = { OTTLA_BOOTSTRAP: `[${POD_ADDRESS}]:9092` }
    assert.equal(String((await network.succeed([OTTLA, 'consume', 't'], { env })).output), 'first\n')
    await network.succeed([`${REPOSITORY}deploy/health`], { env: { OTTLA_HTTP: `[${POD_ADDRESS}]:9644` } })
  })
}

test('0.0.0.0 serves both families, and an IPv4 client keeps its IPv4 address', NAMESPACES, async () => {
  using directory = new TempDirectory('ipv6')
  using network = await NetworkNamespace.create()
  const limit = ['--set', 'max.connections.per.ip.overrides=127.0.0.2:0']
  const args = ['--advertise', '[::1]:9092', '--http', '0.0.0.0:9644', ...limit]
  const { wrapper } = network
  await using broker = await BrokerProcess.start({ dataDir: directory.path, listen: '0.0.0.0:9092', args, wrapper })
  for (const address of ['127.0.0.1:9092', '[::1]:9092']) assert.equal(await advertisedAt(network, address), '::1')
  assert.deepEqual(await statuses(network, ['http://127.0.0.1:9644/ready', 'http://[::1]:9644/ready']), ['200', '200'])
  const connect = `import { connect } from 'node:net'
    connect({ host: '127.0.0.1', port: 9092, localAddress: '127.0.0.2' }).on('error', () => {}).resume()`
  await evaluate(network, [connect])
  await broker.stop()
  assert.match(broker.logLines.join(), /Refused a connection from 127\.0\.0\.2:/)
  assert.doesNotMatch(broker.logLines.join(), /::ffff:/)
})

for (const listeners of [
  'V4://0.0.0.0:9092,V6://[::]:9092',
  'V6://[::]:9092,V4://127.0.0.1:9092',
  'V4://0.0.0.0:9092,V6://[::1]:9092',
]) {
  test(`each family reaches its own listener with ${listeners}`, NAMESPACES, async () => {
    using directory = new TempDirectory('ipv6')
    using network = await NetworkNamespace.create()
    const file = directory.write('server.properties', [
      `listeners=${listeners}`,
      'advertised.listeners=V4://127.0.0.1:9092,V6://[::1]:9092',
      'listener.security.protocol.map=V4:PLAINTEXT,V6:PLAINTEXT',
      'inter.broker.listener.name=V4',
    ])
    const options = { dataDir: directory.of('data'), listen: null, args: [file], wrapper: network.wrapper }
    await using _broker = await BrokerProcess.start(options)
    assert.equal(await advertisedAt(network, '127.0.0.1:9092'), '127.0.0.1')
    assert.equal(await advertisedAt(network, '[::1]:9092'), '::1')
  })
}

/** Listens on each address in turn, and prints the address that was bound or the code of the error. */
const LISTEN = `import { createServer } from 'node:net'
  import { listenOn } from '${REPOSITORY}packages/base/src/network/listen-address.ts'
  for (const host of process.argv.slice(1)) {
    const server = createServer().unref()
    console.log(await listenOn(server, { host, port: 9092 }).then(() => server.address().address, ({ code }) => code))
  }`

test('0.0.0.0 yields IPv6 to a program that has the port there, but fails if IPv4 is taken', NAMESPACES, async () => {
  using network = await NetworkNamespace.create()
  assert.equal(await evaluate(network, [LISTEN, '::1', '::', '0.0.0.0']), '::1\nEADDRINUSE\n0.0.0.0')
  assert.equal(await evaluate(network, [LISTEN, '127.0.0.1', '0.0.0.0']), '127.0.0.1\nEADDRINUSE')
  assert.equal(await evaluate(network, [LISTEN, '0.0.0.0', '0.0.0.0']), '::\nEADDRINUSE')
})

test('a wildcard means IPv4 if the kernel has no IPv6', { ...(await needs('strace')), ...NAMESPACES }, async () => {
  using network = await NetworkNamespace.create()
  // The first socket is the one for IPv6.
  const withoutIpv6 = [
    'strace',
    '-o',
    '/dev/null',
    '-e',
    'trace=socket',
    '-e',
    'inject=socket:error=EAFNOSUPPORT:when=1',
  ]
  for (const host of ['0.0.0.0', '::', '']) {
    const command = [...withoutIpv6, process.execPath, '--input-type=module', '--eval', LISTEN, host]
    assert.equal(String((await network.succeed(command)).output), '0.0.0.0\n', host)
  }
})
