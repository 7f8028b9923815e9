import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BackupFixture } from '@ottla/backup/testing/backup-fixture.ts'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { Intercepts } from '@ottla/client/testing/intercepts.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { runCommand } from '../run.ts'
import { fakeStreams } from '../testing/cli-fixture.ts'

test('a partial backup fails its run, and is marked wherever it is shown', async (t) => {
  await using fixture = await BackupFixture.start()
  const ottla = async (command: string, ...flags: string[]) => {
    const stop = new AbortController()
    const output = { code: 0, out: '', err: '' }
    const write = (text: string | Uint8Array): null => {
      output.out += String(text)
      if (command === 'serve') stop.abort()
      return null
    }
    const writeError = (text: string): void => {
      output.err += text
    }
    output.code = await runCommand(['backup', command, fixture.directory.path, ...flags], {
      streams: fakeStreams({ write, writeError }),
      clock: systemClock,
      disk: new MemoryDisk(),
      signal: stop.signal,
      openClient: () => openClient({ bootstrap: fixture.broker.bootstrap }),
    })
    return output
  }
  for (const name of ['logs', 'orders']) {
    await fixture.createTopic({ name })
    await fixture.send(name, [`of ${name}`])
  }
  assert.equal((await ottla('create')).code, 0)
  new Intercepts(t).on(Fetch, async (_, send) => {
    const response = await send()
    for (const { records } of response.responses.flatMap(({ partitions }) => partitions))
      if (records?.includes('of logs') === true) records.write('X', records.indexOf('of logs'))
    return response
  })
  const created = await ottla('create', '--keep', '1')
  const [whole, partial] = fixture.directory.ids()
  const damage = new RegExp(`The backup ${partial} is partial:\\s+logs-0: Cannot read the batch at offset 0`)
  assert.equal(created.code, 1)
  assert.match(created.out, new RegExp(`^Created the partial backup ${partial}: 2 topics`))
  assert.match(created.err, new RegExp(`${damage.source}.*\\s.* --exclude`))
  assert.match((await ottla('list')).out, new RegExp(`${whole} .* complete\\n${partial} .* partial\\n$`))
  const countsOf = async (...flags: string[]) =>
    JSON.parse((await ottla('list', '--json', ...flags)).out).map((row: { damage: string[] }) => row.damage.length)
  assert.deepEqual(
    [await countsOf(), await countsOf('--backup', partial!)],
    [
      [0, 1],
      [1, 0],
    ],
  )
  assert.match((await ottla('list', '--backup', partial!)).err, damage)
  assert.equal((await ottla('list', '--backup', whole!)).err, '')
  assert.equal((await ottla('verify')).out, `${whole} is intact\n${partial} is partial, and its files are intact\n`)
  const served = await ottla('serve')
  assert.match(served.err, damage)
  assert.match(served.out, /^Serving the partial backup /)
  const { code, out } = await ottla('create', '--json')
  assert.deepEqual([code, JSON.parse(out).damage.length], [1, 1])
})
