import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { configFor } from '@ottla/broker/options'
import { withIntendedDirectory } from './intended-directory.ts'

const UNIT = readFileSync(new URL('../../../deploy/ottla.service', import.meta.url), 'utf8')
const [, DATA = '', OF_UNIT = ''] = /^ExecStart=.* --data (\S+) --set (\S+)/m.exec(UNIT)!

const CASES: [rule: string, text: string, files: string[], isShared: boolean, expected: string[]][] = [
  ['a new cluster uses log.dirs', 'log.dirs=/a,/b', [], false, ['/a', '/b']],
  ['a new cluster uses log.dir', 'log.dir=/a', [`${DATA}/notes`], false, ['/a']],
  ['without the setting, it uses --data', 'num.partitions=2', [], false, [DATA]],
  ["Kafka's sample value does not replace --data", 'log.dirs=/tmp/kraft-combined-logs', [], false, [DATA]],
  ['a cluster in log.dirs stays there', 'log.dirs=/a', ['/a/meta.properties'], false, ['/a']],
  ['a cluster in --data stays there', 'log.dirs=/a', [`${DATA}/meta.properties`, '/a/meta.properties'], false, [DATA]],
  ['new brokers of one machine share log.dirs', 'log.dirs=/a', [], true, ['/a']],
  ['brokers of one machine stay in --data', 'log.dirs=/a', [`${DATA}/broker-1`], true, [DATA]],
]

for (const [rule, text, files, isShared, expected] of CASES) {
  test(`under the unit, ${rule}`, () => {
    const disk = new MemoryDisk()
    for (const path of files) {
      disk.makeDirectory(path.slice(0, path.lastIndexOf('/')))
      disk.replaceFile(path, Buffer.alloc(0))
    }
    const given = { dataDirectory: DATA, files: [{ name: 'server.properties', text }] }
    const options = withIntendedDirectory(given, { disk, isShared, assignments: [OF_UNIT, 'cluster.id.file=/other'] })
    assert.deepEqual(isShared ? [options.dataDirectory] : configFor(options).config.logDirs, expected)
  })
}

test('a directory that cannot be read is not taken for an empty one', () => {
  const disk = new MemoryDisk()
  disk.makeDirectory('/var/lib')
  disk.replaceFile(DATA, Buffer.alloc(0))
  const given = { dataDirectory: DATA, settings: { 'log.dirs': '/a' } }
  assert.equal(withIntendedDirectory(given, { disk, isShared: false, assignments: [OF_UNIT] }), given)
})

test('any other --data wins over log.dirs, whatever guards the real cluster', () => {
  const disk = new MemoryDisk()
  disk.makeDirectory('/real')
  disk.replaceFile('/real/meta.properties', Buffer.alloc(0))
  const files = [{ name: 'server.properties', text: `log.dirs=/real\n${OF_UNIT}` }]
  const cases: [dataDirectory: string, assignments: string[]][] = [
    ['/scratch', []],
    ['/scratch', ['cluster.id.file=/scratch.id']],
    ['/scratch', [OF_UNIT]],
    [DATA, []],
  ]
  for (const [dataDirectory, assignments] of cases) {
    const given = { dataDirectory, files }
    for (const isShared of [false, true])
      assert.equal(withIntendedDirectory(given, { disk, isShared, assignments }), given)
  }
})

test('without --data, the brokers of one machine use log.dirs', () => {
  const [given, disk] = [{ settings: { 'log.dirs': '/a' } }, new MemoryDisk()]
  assert.equal(withIntendedDirectory(given, { disk, isShared: true, assignments: [] }).dataDirectory, '/a')
  assert.equal(withIntendedDirectory(given, { disk, isShared: false, assignments: [] }), given)
})
