/**
 * Disk faults on a broker: `npm run interop -- disks [NAME…] [--transcript FILE]`. In each case, clients must receive
 * an error, no acknowledged record may be lost, other partitions must stay available, and the broker must recover
 * automatically. See tests/README.md.
 */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { BrokerProcess } from '../../support/broker-process.ts'
import { run, succeed } from '../../support/processes.ts'
import { connect, createTopic, fetchOnce } from '../../support/requests.ts'
import { runParts, SkipError } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import { checkDurable, goThrough } from './fault-phases.ts'
import { OWN_MOUNTS, readOnlyDirectory } from './read-only.ts'
import { slowDirectory, slowDisk } from './slow-disk.ts'
import { SteadyLoad } from './steady-load.ts'

const HIT = 'rolling'
const SPARED = 'one-file'
const SEGMENT_BYTES = 1024 * 1024
/**
 * An open file limit below what Node itself uses, so that the broker cannot open a file even after it has closed other
 * files.
 */
const FILES_WHILE_SHORT = 16

const { values, positionals } = parseArgs({ allowPositionals: true, options: { transcript: { type: 'string' } } })

if (await needsMountNamespace()) process.exitCode = runUnshared()
else await runHere()

async function needsMountNamespace(): Promise<boolean> {
  if (process.env[OWN_MOUNTS] !== undefined || process.platform !== 'linux') return false
  return (await run('unshare', ['--mount', 'true']).catch(() => null))?.exitCode === 0
}

/**
 * Runs this program again with its own mount namespace. Its mounts are invisible to other processes, and are removed
 * when it exits.
 */
function runUnshared(): number {
  const args = ['--mount', process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const { status } = spawnSync('unshare', args, { stdio: 'inherit', env: { ...process.env, [OWN_MOUNTS]: '1' } })
  return status ?? 1
}

async function runHere(): Promise<void> {
  const facts = ['acks=all, one batch in flight for each partition that is written to, 100 KB in a batch']
  await runParts(
    [
      { name: 'a directory that is read-only for a while', run: readOnlyDirectory },
      { name: 'too many open files for a while', run: tooManyOpenFiles },
      { name: 'a disk that is slow for a while', run: slowDisk },
      { name: 'one of two directories is slow', run: slowDirectory },
    ],
    { wanted: positionals, transcript: { path: values.transcript, title: 'Ottla under disk faults', facts } },
  )
}

/**
 * Lowers the open file limit below the broker's current usage, so that it cannot open files or accept connections. This
 * stops a partition that must create files, but not a partition whose segment is already open.
 */
async function tooManyOpenFiles(steps: Step[]): Promise<string> {
  if ((await run('prlimit', ['--version'])).exitCode !== 0) throw new SkipError('needs prlimit')
  using directory = new TempDirectory('open-files')
  const dataDir = directory.of('data')
  await using broker = await BrokerProcess.start({ dataDir })
  await using connection = await connect(broker)
  await createTopic(connection, { name: HIT, configs: { 'segment.bytes': String(SEGMENT_BYTES) } })
  await createTopic(connection, { name: SPARED })
  await using hit = await SteadyLoad.start(broker, { topic: HIT, partition: 0 })
  await using spared = await SteadyLoad.start(broker, { topic: SPARED, partition: 0 })
  const limitBefore = await limitOf(broker.pid)
  const found = await goThrough(
    {
      broker,
      hit,
      spared,
      begin: () => limit(broker.pid, String(FILES_WHILE_SHORT)),
      meanwhile: async () => {
        const { error } = await fetchOnce(connection, { topic: SPARED, offset: 0 })
        assert.equal(error, 'NONE', 'A segment that is already open can still be read')
      },
      end: () => limit(broker.pid, limitBefore),
    },
    steps,
  )
  return `${found}; ${await checkDurable(broker, dataDir, [hit, spared])}`
}

/** Changes only the soft limit, which can be raised again. */
async function limit(pid: number, files: string): Promise<void> {
  await succeed('prlimit', ['--pid', String(pid), `--nofile=${files}:`])
}

async function limitOf(pid: number): Promise<string> {
  const { output } = await succeed('prlimit', ['--pid', String(pid), '--nofile', '--noheadings', '--output=SOFT'])
  return output.toString().trim()
}
