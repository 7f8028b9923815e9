/**
 * Makes one of two log directories temporarily read-only. A file system with open writers cannot be remounted, so the
 * directory is covered with a read-only bind mount instead. Opening a file for writing then fails with EROFS, as after
 * a remount by the kernel; only files that were already open remain writable.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { errorName } from '@ottla/protocol'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { succeed } from '../../support/processes.ts'
import { connect, createTopic } from '../../support/requests.ts'
import { SkipError } from '../../support/run-parts.ts'
import { SmallDisk } from '../../support/small-disk.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import { checkDurable, goThrough } from './fault-phases.ts'
import { SteadyLoad } from './steady-load.ts'

/** Set by run.ts for a process that has its own mount namespace. */
export const OWN_MOUNTS = 'OTTLA_OWN_MOUNTS'

const DISK_BYTES = 512 * 1024 * 1024
const TOPIC = 'read-only'
const PARTITIONS = 4
/** The minimum segment size, so that several files are created per second. */
const SEGMENT_BYTES = 1024 * 1024

export async function readOnlyDirectory(steps: Step[]): Promise<string> {
  requirePrivateMounts()
  using directory = new TempDirectory('read-only')
  const disk = await SmallDisk.mount(DISK_BYTES)
  if ('skip' in disk) throw new SkipError(disk.skip)
  await using _disk = disk
  const dataDir = `${directory.of('data')},${disk.path}`
  await using broker = await BrokerProcess.start({ dataDir })
  await using connection = await connect(broker)
  await createTopic(connection, {
    name: TOPIC,
    partitions: PARTITIONS,
    configs: { 'segment.bytes': String(SEGMENT_BYTES) },
  })
  const [onDisk, elsewhere] = [partitionIn(disk.path), partitionIn(directory.of('data'))]
  await using hit = await SteadyLoad.start(broker, { topic: TOPIC, partition: onDisk })
  await using spared = await SteadyLoad.start(broker, { topic: TOPIC, partition: elsewhere })
  const found = await goThrough(
    {
      broker,
      hit,
      spared,
      begin: () => coverReadOnly(disk.path),
      meanwhile: async () => {
        const { results } = await connection.request(DescribeLogDirs, { topics: null })
        const errors = results.map(({ logDir, errorCode }) => [logDir === disk.path, errorName(errorCode)])
        assert.deepEqual(errors.toSorted(), [
          [false, 'NONE'],
          [true, 'KAFKA_STORAGE_ERROR'],
        ])
      },
      end: async () => void (await succeed('umount', ['--lazy', disk.path])),
    },
    steps,
  )
  return `${found}; ${await checkDurable(broker, dataDir, [hit, spared])}`
}

async function coverReadOnly(path: string): Promise<void> {
  await succeed('mount', ['--bind', path, path])
  await succeed('mount', ['-o', 'remount,bind,ro', path])
}

function partitionIn(path: string): number {
  const name = readdirSync(path).find((one) => one.startsWith(`${TOPIC}-`))
  assert(name !== undefined, `Every log directory, including ${path}, is assigned a partition`)
  return Number(name.slice(TOPIC.length + 1))
}

/** Ensures that no mount is left on the machine, even after a failure. */
function requirePrivateMounts(): void {
  if (process.env[OWN_MOUNTS] === undefined) throw new SkipError('needs unshare and root to create a mount namespace')
}
