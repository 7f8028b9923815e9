/** Tests the options, warnings and exit codes of `ottla start`. */
import assert from 'node:assert/strict'
import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { test } from 'node:test'
import { VERSION } from '@ottla/base'
import { Broker } from '@ottla/broker'
import { Child } from '../support/child.ts'
import { reserveAddress } from '../support/ports.ts'
import { OTTLA, run } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const CLEAN_EXIT = { exitCode: 0, signal: null }

test('a broker whose standard output is on a full disk still serves requests, and shuts down cleanly', {
  skip: process.platform !== 'linux' && 'only Linux has /dev/full',
}, async () => {
  const data = mkdtempSync(join(tmpdir(), 'ottla-'))
  const full = openSync('/dev/full', 'w')
  // Setting num.io.threads triggers a log message just before the broker is ready, which the test waits for.
  const args = ['start', '--data', data, '--listen', '127.0.0.1:0', '--set', 'num.io.threads=8']
  await using broker = new Child([OTTLA, ...args], { stdout: full })
  closeSync(full)
  await broker.untilPrinted(/num\.io\.threads/)
  assert.deepEqual(await broker.stop(), CLEAN_EXIT, broker.errors)
  rmSync(data, { recursive: true })
})

test('with --end-with-stdin, a broker exits when its parent process does, even if the parent is killed', async () => {
  const data = mkdtempSync(join(tmpdir(), 'ottla-'))
  const args = ['start', '--data', data, '--listen', '127.0.0.1:0', '--end-with-stdin', '--log-format', 'human']
  const starter = `require('child_process').spawn(${JSON.stringify(OTTLA)}, ${JSON.stringify(args)}, { stdio: ['pipe', 1, 2] })`
  await using starting = new Child([process.execPath, '-e', starter])
  await starting.untilPrinted(/^ready/m)
  // The output pipe closes once every process that has it open has exited, including the broker.
  assert.deepEqual(await starting.kill(), { exitCode: null, signal: 'SIGKILL' }, starting.errors)
  assert.match(starting.errors, /Stopping: standard input was closed/)
  rmSync(data, { recursive: true })
})

test('resolves the same data directory from a properties file encoded in Latin-1, UTF-8 or UTF-16', async () => {
  const parent = mkdtempSync(join(tmpdir(), 'ottla-'))
  const file = join(parent, 'server.properties')
  for (const [index, encoding] of (['latin1', 'utf8', 'utf16le'] as const).entries()) {
    const directory = join(parent, `Bücher-${index}`)
    const text = `log.dirs=${directory}\r\nlisteners=PLAINTEXT://127.0.0.1:0\r\n`
    writeFileSync(file, Buffer.from(encoding === 'latin1' ? text : `\uFEFF${text}`, encoding))
    await using broker = new Child([OTTLA, 'start', file])
    await broker.untilPrinted(/^ready/m)
    assert.deepEqual(await broker.stop(), CLEAN_EXIT, broker.errors)
    assert.ok(existsSync(directory), encoding)
  }
  rmSync(parent, { recursive: true })
})

test('--data wins over log.dirs, except as the default of the systemd unit, and the broker says which it uses', async () => {
  const parent = mkdtempSync(join(tmpdir(), 'ottla-'))
  const [configured, ofUnit, scratch] = [join(parent, 'configured'), join(parent, 'ottla'), join(parent, 'scratch')]
  const logOf = async (...args: string[]): Promise<string> => {
    await using broker = new Child([
      OTTLA,
      'start',
      ...args,
      '--set',
      `log.dirs=${configured}`,
      '--listen',
      '127.0.0.1:0',
    ])
    await broker.untilPrinted(/^ready/m)
    assert.deepEqual(await broker.stop(), CLEAN_EXIT, broker.errors)
    return broker.errors
  }
  mkdirSync(`${ofUnit}-identity`)
  for (const _ of ['first start', 'restart']) {
    const log = await logOf('--data', ofUnit, '--set', `cluster.id.file=${ofUnit}-identity/cluster.id`)
    assert.match(log, /--data \S+ottla has no effect: .* uses \S+configured/)
  }
  assert.match(await logOf('--data', scratch), /log.dirs=\S+configured has no effect: .* in \S+scratch/)
  assert.deepEqual([configured, ofUnit, scratch].map(existsSync), [true, false, true])
  rmSync(parent, { recursive: true })
})

test('starts with a configuration file that has only custom listener names', async () => {
  const parent = mkdtempSync(join(tmpdir(), 'ottla-'))
  const file = join(parent, 'server.properties')
  const settings = [
    'listeners=OUTSIDE://127.0.0.1:0,INSIDE://127.0.0.1:0',
    'listener.security.protocol.map=OUTSIDE:PLAINTEXT,INSIDE:PLAINTEXT',
    'inter.broker.listener.name=INSIDE',
  ]
  writeFileSync(file, settings.join('\n'))
  for (const more of [[], ['--listen', '127.0.0.1:0']]) {
    const args = ['start', file, '--data', join(parent, 'data'), ...more]
    await using broker = new Child([OTTLA, ...args])
    await broker.untilPrinted(/^ready/m)
    assert.deepEqual(await broker.stop(), CLEAN_EXIT, broker.errors)
  }
  rmSync(parent, { recursive: true })
})

test('rejects a SCRAM password on the command line, without echoing it', async () => {
  const { code, err } = await ended('--add-scram', 'SCRAM-SHA-256=[name=admin,password=secret]')
  assert.equal(code, 2)
  assert.match(err, /OTTLA_ADD_SCRAM/)
  assert.doesNotMatch(err, /secret/)
})

test('warns about a secret in --set, because other users can see the command line', async () => {
  // An unknown setting name makes the broker exit instead of starting.
  const { code, err } = await ended('--set', 'console.token=hush', '--set', 'num.partitions=3', '--set', 'nothing=1')
  assert.equal(code, 2)
  assert.match(err, /can see console\.token in the process command line/)
  assert.doesNotMatch(err, /hush|num\.partitions/)
})

test('Ctrl-C during a multi-broker startup shuts all brokers down cleanly', {
  skip: process.platform === 'win32' && 'Windows has no process groups',
}, async () => {
  const data = mkdtempSync(join(tmpdir(), 'ottla-'))
  const args = ['start', '--brokers', '2', '--data', data, '--listen', '127.0.0.1:0', '--log-format', 'human']
  await using first = new Child([OTTLA, ...args], { detached: true })
  await first.untilPrinted(/Started broker process/)
  // Signal all processes, as Ctrl-C in a terminal does.
  process.kill(-first.pid, 'SIGINT')
  assert.deepEqual(await first.exited, CLEAN_EXIT, first.errors)
  assert.doesNotMatch(first.errors, /ottla: |ERROR/)
  rmSync(data, { recursive: true })
})

test('--brokers 1 uses the listeners from the configuration file', async () => {
  const data = mkdtempSync(join(tmpdir(), 'ottla-'))
  const file = join(data, 'server.properties')
  writeFileSync(file, 'listeners=PLAINTEXT://localhost:0')
  const args = ['start', file, '--brokers', '1', '--data', join(data, 'data')]
  await using broker = new Child([OTTLA, ...args])
  await broker.untilPrinted(/^ready/m)
  assert.deepEqual(await broker.stop(), CLEAN_EXIT, broker.errors)
  assert.match(broker.output, /^ready kafka:\/\/localhost:/)
  rmSync(data, { recursive: true })
})

/** Runs the command until it exits. */
async function ended(...args: string[]): Promise<{ code: number | null; out: string; err: string }> {
  const { exitCode, output, errors } = await run(OTTLA, ['start', ...args])
  return { code: exitCode, out: String(output), err: errors }
}

test('--version prints the version, and an unknown option is rejected with a suggestion and a pointer to the help', async () => {
  for (const option of ['--version', '-V']) {
    assert.deepEqual(await ended(option), { code: 0, out: `${VERSION}\n`, err: '' })
  }
  const rows = [
    [['--broker', '3'], `ottla: Unknown option --broker: did you mean --brokers?\n(see ottla start --help)\n`],
    [['--xyz'], `ottla: Unknown option --xyz\n(see ottla start --help)\n`],
    [['--data'], `ottla: Option '--data <value>' argument missing\n(see ottla start --help)\n`],
    [['no.properties'], `ottla: Cannot read "${resolve('no.properties')}": ENOENT: no such file or directory\n`],
  ] as const
  for (const [args, err] of rows) assert.deepEqual(await ended(...args), { code: 2, out: '', err })
})

test('a startup error includes a suggested fix and the absolute path of the data directory', async (t) => {
  const data = mkdtempSync(join(tmpdir(), 'ottla-'))
  t.after(() => rmSync(data, { recursive: true }))
  await using broker = await Broker.start({ dataDirectory: data, port: 0 })
  const { port } = broker
  const busy = await ended('--data', join(data, 'other'), '--listen', `127.0.0.1:${port}`)
  const advice = 'Stop the process that uses this port, or choose another port.'
  assert.deepEqual(
    [busy.code, busy.err],
    [1, `ottla: Cannot listen on 127.0.0.1:${port}: listen EADDRINUSE: address already in use. ${advice}\n`],
  )
  for (const brokers of [[], ['--brokers', '2']]) {
    const second = await ended('--data', relative('.', data), '--listen', '127.0.0.1:0', ...brokers)
    assert.equal(second.code, 1)
    assert.ok(
      second.err.startsWith(`ottla: Cannot use the data directory "${data}": it is in use by another broker.`),
      second.err,
    )
  }
})

test('warns only of a new cluster if --listen replaces a plaintext listener', async () => {
  const data = mkdtempSync(join(tmpdir(), 'ottla-'))
  const file = join(data, 'server.properties')
  writeFileSync(file, 'listeners=PLAINTEXT://127.0.0.1:9092\nnum.io.threads=3\n')
  const args = [file, '--data', join(data, 'data'), '--listen', '127.0.0.1:0', '--no-console', '--log-level', 'warn']
  await using broker = new Child([OTTLA, 'start', ...args, '--end-with-stdin'], { stdin: 'pipe' })
  await broker.untilPrinted(/^ready/m)
  broker.endInput()
  await broker.exited
  assert.match(broker.errors, /^\{.*"warn".*Created a new, empty cluster in .*\}\n$/)
  rmSync(data, { recursive: true })
})

test('warns if the data directory contains data for more brokers than are started, and reports the expected count', async () => {
  const data = mkdtempSync(join(tmpdir(), 'ottla-'))
  for (const name of ['broker-1', 'broker-2', 'broker-3']) mkdirSync(join(data, name))
  const args = ['--brokers', '1', '--data', data, '--listen', '127.0.0.1:0', '--no-console', '--end-with-stdin']
  const { err } = await ended(...args, '--log-level', 'warn')
  assert.match(err, /"warn".*data for 3 brokers, but only 1 will start: .*--brokers 3/)
  rmSync(data, { recursive: true })
})

test('--check accepts valid settings without opening the port, the data directory or the store', async () => {
  using directory = new TempDirectory('check')
  await using running = await Broker.start({ storage: 'memory', port: 0 })
  const args = ['start', '--check', '--data', directory.of('data'), '--listen', running.bootstrap]
  const replicated = ['--set', 'offsets.topic.replication.factor=2']
  assert.match((await run(OTTLA, [...args, ...replicated])).errors, /a single broker cannot create __consumer_offsets/)
  for (const more of [
    ['--brokers', '2'],
    ['--set', `metadata.store=etcd://${await reserveAddress()}`],
  ]) {
    const { exitCode, output, errors } = await run(OTTLA, [
      ...args,
      ...more,
      ...replicated,
      '--set',
      'num.io.threads=8',
    ])
    assert.deepEqual([exitCode, String(output)], [0, 'The settings are valid\n'], errors)
    assert.match(errors, /num\.io\.threads has no effect/)
  }
  assert.ok(!existsSync(directory.of('data')))
})

test('--check rejects invalid settings with the message and the exit code of a start', async () => {
  using directory = new TempDirectory('check')
  const missing = directory.of('missing')
  const only = (protocol: string) => [
    `--set=listeners=${protocol}://127.0.0.1:0`,
    `--set=inter.broker.listener.name=${protocol}`,
  ]
  const plain = only('PLAINTEXT')
  for (const [args, message] of [
    [[...plain, '--set=log.retention.hours=7d'], /log\.retention\.hours/],
    [[...plain, '--set=brokers.per.host=2'], /brokers\.per\.host/],
    [[...plain, '--brokers=2', '--set=node.id=3'], /node\.id/],
    [[...plain, `--set=metadata.store=etcds://${await reserveAddress()}?ca=${missing}`], /missing/],
    [[...plain, '--add-scram', directory.write('users', ['nobody'])], /SCRAM user/],
    [[...plain, '--http=https://127.0.0.1:0'], /keystore/],
    [[...only('SSL'), `--set=ssl.keystore.location=${missing}`], /missing/],
    [[...only('SASL_PLAINTEXT'), '--set=sasl.enabled.mechanisms=SCRAM-SHA512'], /SCRAM-SHA512/],
  ] as const) {
    const outcomeOf = async (...more: string[]) => {
      const { exitCode, errors } = await run(OTTLA, ['start', '--data', directory.of('data'), ...args, ...more])
      return { exitCode, reason: errors.slice(errors.indexOf('ottla: ')) }
    }
    const checked = await outcomeOf('--check')
    assert.match(checked.reason, message)
    assert.deepEqual(checked, await outcomeOf())
  }
})
