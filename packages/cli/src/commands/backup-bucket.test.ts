import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { BackupFixture, valuesOf } from '@ottla/backup/testing/backup-fixture.ts'
import { MemoryDisk } from '@ottla/base/disk'
import { useKeys } from '@ottla/base/testing/s3-fixture.ts'
import { BUCKET, S3Server } from '@ottla/base/testing/s3-server.ts'
import { systemClock } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { alterGroupOffsets } from '@ottla/client/admin'
import { TempDirectory } from '../../../../tests/support/temp-directory.ts'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { runCommand } from '../run.ts'
import { fakeStreams } from '../testing/cli-fixture.ts'

useKeys()

async function start(t: TestContext) {
  const [fixture, server] = [await BackupFixture.start(), await S3Server.start()]
  t.after(() => Promise.all([fixture, server].map((part) => part[Symbol.asyncDispose]())))
  const url = `s3://${BUCKET}/prod?endpoint=${server.endpoint}`
  const launch = (line: string, { destination = url, aheadMs = 0 } = {}) => {
    const [command, ...flags] = line.split(' ')
    const stop = new AbortController()
    const output = { code: 0, out: '', err: '' }
    const write = (text: string | Uint8Array): null => {
      output.out += String(text)
      return null
    }
    const writeError = (text: string): void => {
      output.err += text
    }
    const ended = runCommand(['backup', command!, destination, ...flags], {
      streams: fakeStreams({ write, writeError }),
      clock: { ...systemClock, wallMs: () => Date.now() + aheadMs },
      disk: new MemoryDisk(),
      signal: stop.signal,
      openClient: () => openClient({ bootstrap: fixture.broker.bootstrap }),
    }).then((code) => ({ ...output, code }))
    const printed = async (pattern: RegExp) => {
      await waitUntil('the address', () => pattern.test(output.out) || { missing: output.err })
      return pattern.exec(output.out)![1]!
    }
    return {
      ended,
      output,
      printed,
      [Symbol.asyncDispose]: async () => void (await Promise.all([stop.abort(), ended])),
    }
  }
  const ottla = (...values: Parameters<typeof launch>) => launch(...values).ended
  const succeed = async (line: string) => {
    const { code, out, err } = await ottla(line)
    assert.deepEqual([code, err], [0, ''])
    return out
  }
  for (const name of ['logs', 'orders']) {
    await fixture.createTopic({ name, partitions: 2 })
    await fixture.send(name, ['first'])
  }
  return { fixture, server, launch, ottla, succeed }
}

test('a write-once bucket takes backups, which are listed, verified, served and restored', async (t) => {
  const { fixture, server, launch, succeed } = await start(t)
  server.isWriteOnce = true
  await succeed('create')
  await fixture.send('orders', ['second'], 1)
  assert.match(await succeed('create'), /of which 80 B is new/)
  assert.deepEqual(
    server.requests.filter(({ line }) => /^(DELETE|POST)/.test(line)),
    [],
  )
  assert.match(await succeed('list --max-age 1h'), /complete\n.* complete\n$/)
  assert.match(await succeed('verify'), /^(\S+ is intact\n){2}$/)
  {
    await using serving = launch('serve')
    await using client = await openClient({ bootstrap: await serving.printed(/read-only at (\S+)\. /) })
    assert.deepEqual(await valuesOf(client, 'orders'), ['first', 'second'])
  }
  await fixture.loseCluster()
  assert.match(
    await succeed('restore --execute'),
    /The download needs \S+ \S+ of scratch space in .*\nRestored 2 topics/,
  )
  assert.deepEqual(await valuesOf(fixture.client, 'orders'), ['first', 'second'])
})

test('a restore from a bucket replaces a topic or offsets only with a directory to save them in', async (t) => {
  const { fixture, ottla, succeed } = await start(t)
  using saved = new TempDirectory('saved')
  const commit = (offset: number) =>
    alterGroupOffsets(fixture.client, 'billing', { offsets: [{ topic: 'logs', partition: 0, offset }] })
  await commit(1)
  await succeed('create')
  await commit(0)
  await fixture.deleteTopic('orders')
  await fixture.createTopic({ name: 'orders' })
  await fixture.send('orders', ['first'])
  await fixture.producer[Symbol.asyncDispose]()
  for (const line of ['restore --topic orders --execute', 'restore --group billing --execute']) {
    assert.match((await ottla(line)).err, /Nothing was restored\.\n.*Add --save-to DIRECTORY/)
    assert.match((await ottla(`${line} --save-to ${saved.path}`)).out, /Restored 1 /)
  }
  assert.deepEqual(await valuesOf(fixture.client, 'orders'), ['first', 'first'])
})

test('a changed object fails verify by name, and the next run does not share it', async (t) => {
  const { server, ottla, succeed } = await start(t)
  server.failNext({ request: /list-type/, kind: 'refuse', status: 200 })
  assert.match((await ottla('create')).err, /^Warning: Cannot list objects .*\. Retrying\n$/)
  const key = server.objects.keys().find((one) => one.includes('orders-0'))!
  server.fill([key], 'x'.repeat(server.objects.get(key)!.content.length))
  const problem = new RegExp(`s3://${BUCKET}/${key} is damaged: its checksum is wrong`)
  assert.match((await ottla('verify')).err, problem)
  assert.match((await ottla('create --keep 1')).err, problem)
  assert.match(await succeed('verify'), /^\S+ is intact\n$/)
})

test('a missing or old backup fails --max-age, and the monitor keeps its time through a failure', async (t) => {
  const { fixture, server, launch, ottla, succeed } = await start(t)
  assert.match((await ottla('list --max-age 26h')).err, /has no complete backup/)
  await using monitor = launch('monitor --max-age 5s --listen 127.0.0.1:0')
  const address = await monitor.printed(/^ready (\S+)\n/)
  const scrape = async () => await (await fetch(`${address}/metrics`)).text()
  const label = `\\{destination="s3://${BUCKET}/prod"\\}`
  assert.match(await scrape(), new RegExp(`timestamp_seconds${label} 0\n.*age_max_seconds${label} 5\n$`, 's'))
  const seconds = Date.parse(JSON.parse(await succeed('create --json')).time) / 1000
  const hasBackup = async () => (await scrape()).includes(`} ${seconds}`)
  await waitUntil('the metric', hasBackup)
  server.failNext({ request: /list-type/, kind: 'refuse', status: 403, code: 'AccessDenied' })
  await waitUntil('the warning', () => monitor.output.err.includes('AccessDenied'))
  assert.deepEqual([await hasBackup(), (await fetch(address)).status], [true, 404])
  await fixture.create()
  for (const where of [{}, { destination: `file://${fixture.directory.path}` }]) {
    const after = (hours: number) => ottla('list --max-age 26h', { ...where, aheadMs: hours * 3_600_000 })
    assert.deepEqual([(await after(25.9)).code, (await after(26.1)).code], [0, 1])
    assert.match((await after(48)).err, /is 2 days old, which exceeds --max-age/)
  }
  for (const destination of ['s4://bucket/prod', 's3:/bucket'])
    assert.match((await ottla('create', { destination })).err, /Invalid destination: expected/)
})
