/**
 * Makes the shutdown of the real commands hang, and waits for their real deadlines. A module that Node loads first plants the fault.
 * `packages/base/src/process/exit-deadline.test.ts` has the quick tests.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { BrokerProcess } from '../support/broker-process.ts'
import type { Exit } from '../support/child.ts'
import { OTTLA } from '../support/processes.ts'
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
})
