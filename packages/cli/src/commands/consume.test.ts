import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterGroupOffsets } from '@ottla/client/admin'
import { offsetsOf, onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { commandLine } from '../testing/cli-fixture.ts'

test(
  'a group and a share group consume exactly the records that the command has printed',
  onTwoBrokers(async (fixture) => {
    const ottla = commandLine(fixture)
    await fixture.fill('a')
    for (const kind of ['group', 'share']) {
      await alterGroupOffsets(fixture.client, kind, { offsets: offsetsOf('a0=1 a1=4'), share: kind === 'share' })
      assert.equal(await ottla(`consume a --${kind} ${kind} --count 2`), 'x\nx\n')
      assert.equal(await fixture.committed(kind), 'a0=3 a1=4', kind)
    }
    assert.match(await ottla('consume a --share share --key k --count 1', { code: 2 }), /cannot be used with --share/)
  }),
)
