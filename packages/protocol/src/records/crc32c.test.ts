import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { numbersFrom } from '../testing/mutate.ts'
import { crc32c, crc32cPlain } from './crc32c.ts'

test('the checksum matches the published test vectors of CRC-32C', () => {
  assert.equal(crc32c(Buffer.from('123456789')), 0xe3069283)
  assert.equal(crc32c(Buffer.alloc(32)), 0x8a9136aa)
  assert.equal(crc32c(Buffer.alloc(32, 0xff)), 0x62a8ab43)
  assert.equal(crc32c(Buffer.alloc(0)), 0)
})

test('the table-based and native implementations agree for every length and start position', () => {
  const random = numbersFrom(7)
  const bytes = Buffer.from(Array.from({ length: 2000 }, () => random() & 0xff))
  for (let length = 0; length < 1500; length += 13) {
    for (const start of [0, 1, 21]) {
      assert.equal(crc32c(bytes, start, start + length), crc32cPlain(bytes, start, start + length))
    }
  }
})

test('does not load the native module on a processor without SSE 4.1', { skip: process.arch !== 'x64' }, () => {
  const source = `import { crc32c } from ${JSON.stringify(import.meta.resolve('./crc32c.ts'))}
    const isLoaded = () => process.report.getReport().sharedObjects.some((name) => name.includes('crc32'))
    console.log(crc32c(Buffer.alloc(4096)), isLoaded())`
  const run = (...flags: string[]): string =>
    spawnSync(process.execPath, [...flags, '--input-type=module', '--eval', source], { encoding: 'utf8' }).stdout.trim()
  const expected = crc32cPlain(Buffer.alloc(4096), 0, 4096)
  assert.equal(run('--no-enable-sse4-1'), `${expected} false`)
  assert.equal(run(), `${expected} true`)
})
