/** Starts a broker under a filter that kills the process for a system call which only an optional feature makes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerProcess } from '../../support/broker-process.ts'
import { compileC } from '../../support/c-compiler.ts'
import { needs } from '../../support/debian.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const options = process.platform === 'linux' ? await needs('gcc') : { skip: 'needs seccomp' }
const USES_SENDFILE = /Fetches send records with sendfile/

for (const [call, expected] of [
  ['mincore', /Fetches copy records.*kills the process for mincore\. .*SystemCallFilter=/],
  ['memfd_create', /Fetches copy records.*kills the process for memfd_create/],
  ['socketpair', /Fetches copy records.*kills the process for socketpair/],
  ['cachestat', USES_SENDFILE],
  ['reboot', USES_SENDFILE],
] as const) {
  test(
    `a broker serves under a filter that kills for ${call}, and says whether it uses sendfile`,
    options,
    async () => {
      using directory = new TempDirectory('filter')
      const program = directory.of('kill-on-call')
      await compileC(['-o', program, `${import.meta.dirname}/kill-on-call.c`])
      await using broker = await BrokerProcess.start({ dataDir: directory.of('data'), wrapper: [program, call] })
      await waitUntil('the log line', () => broker.sendfileLine !== undefined)
      assert.match(broker.sendfileLine!, expected)
      const ottla = ottlaAt(broker.bootstrap)
      const value = `${'x'.repeat(500_000)}\n`
      await ottla(['topic', 'create', 't'])
      await ottla(['produce', 't'], { file: value })
      assert.ok((await ottla(['consume', 't'])) === value, 'the record is read back')
      assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
    },
  )
}
