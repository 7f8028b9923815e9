/**
 * Makes the shutdown of the real commands hang, and waits for their real deadlines. A module that Node loads first
 * plants the fault. `packages/base/src/process/exit-deadline.test.ts` has the quick tests.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { describe, test } from 'node:test'
import { useKeys } from '@ottla/base/testing/s3-fixture.ts'
import { BUCKET, S3Server } from '@ottla/base/testing/s3-server.ts'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../support/broker-process.ts'
import type { Exit } from '../support/child.ts'
import { OTTLA, succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

const BLOCK = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)'
const FAULTS = {
  listenerHangs: `require('node:net').Server.prototype.close = function () { return this }`,
  threadHangs: `require('node:worker_threads').Worker.prototype.terminate = () => new Promise(() => {})`,
  listenerBlocks: `require('node:net').Server.prototype.close = () => ${BLOCK}`,
  exitBlocks: `if (require('node:worker_threads').isMainThread) process.on('exit', () => ${BLOCK})`,
}
const KILLED: Exit = { exitCode: null, signal: 'SIGKILL' }
const FAILED: Exit = { exitCode: 1, signal: null }
const CLEAN: Exit = { exitCode: 0, signal: null }

/** Runs the command with the fault until it is ready, stops it, and returns how it ended and its log. */
async function stop(args: readonly string[], fault: keyof typeof FAULTS): Promise<[Exit, string]> {
  using directory = new TempDirectory('hanging-exit')
  directory.write('fault.cjs', [FAULTS[fault]])
  const data = args[0] === 'start' ? ['--data', directory.of('data')] : []
  const preload = `NODE_OPTIONS=--require=${directory.of('fault.cjs')}`
  await using command = BrokerProcess.of(['env', preload, OTTLA, ...args, ...data, '--listen', '127.0.0.1:0'])
  await waitUntil(
    'the command to be ready',
    () => command.output.includes('ready ') || { missing: `${command.logLines}` },
  )
  return [await command.stop(), command.logLines.join('\n')]
}

const CASES: readonly (readonly [args: string, fault: keyof typeof FAULTS, exit: Exit, log: RegExp])[] = [
  ['start', 'threadHangs', FAILED, /still waiting for the broker's .*Timed out waiting for the broker's DiskWatchdog/s],
  ['start', 'listenerBlocks', KILLED, /blocked while waiting for the broker's \w*Listeners/],
  ['start', 'exitBlocks', KILLED, /blocked while waiting for Node to exit/],
  [
    'start --brokers 2',
    'listenerBlocks',
    CLEAN,
    /still waiting for the broker's \w*Listeners.*supervisor\.broker-killed/s,
  ],
  ['start --brokers 2', 'exitBlocks', KILLED, /Node to exit.*"process":"broker-\d"/],
  ['serve gateway', 'listenerHangs', FAILED, /Timed out waiting for the gateway to stop/],
  ['serve gateway', 'exitBlocks', KILLED, /blocked while waiting for Node to exit/],
]

/** A thread's reads of the topic "hung" wait in the kernel, to open a FIFO that has no writer. */
const HUNG_READS = `
const fs = require('node:fs')
const { isMainThread } = require('node:worker_threads')
for (const [name, open] of isMainThread ? [] : [['read', 'open'], ['readSync', 'openSync']]) {
  const read = fs[name]
  fs[name] = (fd, ...rest) => {
    if (!fs.readlinkSync('/proc/self/fd/' + fd).includes('/hung-0/')) return read(fd, ...rest)
    fs.writeFileSync(__dirname + '/has-hung', '')
    fs[open](__dirname + '/fifo', 'r', 0, () => {})
  }
}`

/** Creates a tiered topic with one closed segment, which is large enough for the upload thread. */
async function closeSegment({ bootstrap }: BrokerProcess, name: string): Promise<void> {
  await using client = await openClient({ bootstrap })
  const configs = { 'remote.storage.enable': 'true', 'segment.bytes': '6000000' }
  await createTopics(client, [{ name, partitions: 1, configs }])
  await using producer = new Producer(client)
  for (let count = 0; count < 7; count++) await producer.send(name, { value: Buffer.alloc(900_000) })
}

describe('a shutdown that hangs', { concurrency: 3 }, () => {
  for (const [args, fault, expected, log] of CASES) {
    test(`ottla ${args} ends, and says what it waited for: ${fault}`, async () => {
      using directory = new TempDirectory('hanging-exit')
      await using broker = args.startsWith('serve') ? await BrokerProcess.start({ dataDir: directory.path }) : null
      const [exit, text] = await stop([...args.split(' '), ...(broker ? ['--bootstrap', broker.bootstrap] : [])], fault)
      assert.match(text, log)
      assert.deepEqual(exit, expected)
    })
  }

  const skip = process.platform !== 'linux' && 'needs /proc'
  test('a hung read of one upload stops neither the other uploads nor the exit', { skip }, async () => {
    using directory = new TempDirectory('hanging-exit')
    directory.write('fault.cjs', [HUNG_READS])
    await succeed('mkfifo', [directory.of('fifo')])
    useKeys()
    await using server = await S3Server.start()
    const settings = [
      'remote.log.storage.system.enable=true',
      'remote.log.manager.task.interval.ms=100',
      `object.store=s3://${BUCKET}?endpoint=${server.endpoint}&region=us-east-1`,
    ]
    await using broker = await BrokerProcess.start({
      dataDir: directory.of('data'),
      wrapper: ['env', `NODE_OPTIONS=--require=${directory.of('fault.cjs')}`],
      args: settings.flatMap((setting) => ['--set', setting]),
    })
    await closeSegment(broker, 'hung')
    await waitUntil('the read to hang', () => existsSync(directory.of('has-hung')))
    await closeSegment(broker, 'healthy')
    await broker.untilPrinted(/tiering\.segment-uploaded.*"topic":"healthy"/)
    assert.deepEqual(await broker.stop(), KILLED)
    assert.match(broker.errors, /blocked while waiting for Node to exit.*Check the disks/)
  })
})
