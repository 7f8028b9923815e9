import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Broker } from '../broker.ts'

const memoryDisk = () => new MemoryDisk({ random: seededRandom('cluster id') })

/** Starts a broker whose metadata is empty, stops it, and returns its warnings. */
async function startEmpty(
  disk: MemoryDisk,
  options: { dataDirectory: string; warnsOfNewCluster?: boolean },
): Promise<string[]> {
  const logger = new MemoryLogger()
  const settings = { 'cluster.id.file': '/cluster.id' }
  const broker = await Broker.start({ storage: 'memory', port: 0, settings, ...options, ports: { disk, logger } })
  await broker[Symbol.asyncDispose]()
  return logger.lines.filter(({ level }) => level === 'warn').map(({ message }) => message)
}

test('a broker says where it has created a cluster, and creates no second one until cluster.id.file is deleted', async () => {
  const disk = memoryDisk()
  const [warning] = await startEmpty(disk, { dataDirectory: '/data', warnsOfNewCluster: true })
  assert.match(warning!, /^Created a new, empty cluster in "\/data".*disk is mounted/)
  const clusterId = `${disk.readFile('/cluster.id')}`.trim()
  assert.ok(`${disk.readFile('/data/meta.properties')}`.includes(`cluster.id=${clusterId}\n`))
  await assert.rejects(startEmpty(disk, { dataDirectory: '/typo' }), {
    name: 'LogDirectoryError',
    message: new RegExp(`belongs to cluster ${clusterId}, but there is no cluster in "/typo"`),
  })
  assert.equal(disk.exists('/typo/meta.properties'), false)
  disk.remove('/cluster.id')
  assert.deepEqual(await startEmpty(disk, { dataDirectory: '/typo' }), [])
})
