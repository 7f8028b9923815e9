/**
 * An operator finds and removes the strays that an earlier release has left. The simulator's `strays` covers those that
 * remove themselves.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { BrokerProcess } from '../../support/broker-process.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const STRAYS = ['a', 'b'].map((digit) => `orders-0.${digit.repeat(32)}-stray`)

test('strays are shown by a metric and two commands, and removed by name or all at once', async () => {
  using directory = new TempDirectory('strays')
  const dataDir = directory.of('data')
  await (await BrokerProcess.start({ dataDir })).stop()
  for (const name of STRAYS) {
    mkdirSync(`${dataDir}/${name}`)
    writeFileSync(`${dataDir}/${name}/00000000000000000000.log`, Buffer.alloc(1024))
  }
  await using broker = await BrokerProcess.start({ dataDir, args: ['--http', '127.0.0.1:0'] })
  const ottla = ottlaAt(broker.bootstrap)
  await ottla(['topic', 'create', 'orders'])
  assert.match(await (await fetch(`${broker.httpUrl}/metrics`)).text(), /^ottla_stray_bytes\{.*\} 2048$/m)
  assert.match(await ottla(['broker', 'disks']), /STRAYS +STRAY BYTES\n.* 2 +2\.0 KiB\n$/)
  assert.match(await ottla(['broker', 'strays']), /a-stray +1\.0 KiB +left by an earlier release/)
  await ottla(['broker', 'strays', '--remove', '--name', 'orders-0'], { code: 4 })
  const preview = await ottla(['broker', 'strays', '--remove', '--name', STRAYS[1]!, '--dry-run'])
  assert.match(preview, /^BROKER.*\n.*b-stray +1\.0 KiB +left by.*\nNothing was deleted/)
  await ottla(['broker', 'strays', '--remove', '--name', STRAYS[0]!])
  const left = () => readdirSync(dataDir).filter((name) => name.includes('stray'))
  await waitUntil('one stray to be left', () => `${left()}` === STRAYS[1])
  assert.match(await ottla(['broker', 'strays', '--remove']), /b-stray +1\.0 KiB +removed\n$/)
  await waitUntil('no stray to be left', () => left().length === 0)
  assert.doesNotMatch(await ottla(['broker', 'disks']), /STRAY/)
  assert.ok(existsSync(`${dataDir}/orders-0`))
})
