import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { configFor } from '@ottla/broker/options'
import { withIntendedDirectory } from './intended-directory.ts'

const CASES: [rule: string, text: string, files: string[], isShared: boolean, expected: string[]][] = [
  ['a new cluster uses log.dirs', 'log.dirs=/a,/b', [], false, ['/a', '/b']],
  ['a new cluster uses log.dir', 'log.dir=/a', ['/data/notes'], false, ['/a']],
  ['without the setting, it uses --data', 'num.partitions=2', [], false, ['/data']],
  ["Kafka's sample value does not replace --data", 'log.dirs=/tmp/kraft-combined-logs', [], false, ['/data']],
  ['a cluster in log.dirs stays there', 'log.dirs=/a', ['/a/meta.properties'], false, ['/a']],
  ['a cluster in --data stays there', 'log.dirs=/a', ['/data/meta.properties', '/a/meta.properties'], false, ['/data']],
  ['new brokers of one machine share log.dirs', 'log.dirs=/a', [], true, ['/a']],
  ['brokers of one machine stay in --data', 'log.dirs=/a', ['/data/broker-1'], true, ['/data']],
]

for (const [rule, text, files, isShared, expected] of CASES) {
  test(rule, () => {
    const disk = new MemoryDisk()
    for (const path of files) {
      disk.makeDirectory(path.slice(0, path.lastIndexOf('/')))
      disk.replaceFile(path, Buffer.alloc(0))
    }
    const given = { dataDirectory: '/data', files: [{ name: 'server.properties', text }] }
    const options = withIntendedDirectory(given, { disk, isShared })
    assert.deepEqual(isShared ? [options.dataDirectory] : configFor(options).config.logDirs, expected)
  })
}

test('a directory that cannot be read is not taken for an empty one', () => {
  const disk = new MemoryDisk()
  disk.replaceFile('/data', Buffer.alloc(0))
  const given = { dataDirectory: '/data', settings: { 'log.dirs': '/a' } }
  assert.equal(withIntendedDirectory(given, { disk, isShared: false }), given)
})
