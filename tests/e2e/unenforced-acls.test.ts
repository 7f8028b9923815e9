/** Tests that a broker without an authorizer does not serve a cluster that has ACLs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerProcess } from '../support/broker-process.ts'
import { OTTLA, run, succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const AUTHORIZER = [
  '--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  '--set=super.users=User:ANONYMOUS',
]

for (const more of [[], ['--brokers=2', '--in-process']]) {
  test(`with ${JSON.stringify(more)}, the authorizer can be turned off only after the last ACL is removed`, async () => {
    using directory = new TempDirectory('unenforced-acls')
    const start = (args: readonly string[]) =>
      BrokerProcess.start({ dataDir: directory.path, args: [...more, ...args] })
    const check = (...args: string[]) => run(OTTLA, ['start', '--check', '--data', directory.path, ...more, ...args])
    const refusal = /Cannot start without authorizer\.class\.name: the cluster has 1 ACL,.*super\.users=User:NAME/s
    {
      await using broker = await start(AUTHORIZER)
      assert.equal((await check()).exitCode, 0)
      await succeed(OTTLA, ['acl', 'add', 'User:dave', '--deny', 'all', '--topic', 'cards', '-b', broker.bootstrap])
      const [without, guarded] = [await check(), await check(...AUTHORIZER)]
      assert.deepEqual([without.exitCode, guarded.exitCode], [2, 0])
      assert.match(without.errors, refusal)
    }
    await assert.rejects(start([]), { exitCode: 2, errors: refusal })
    {
      await using broker = await start(AUTHORIZER)
      await succeed(OTTLA, ['acl', 'remove', 'User:dave', '-b', broker.bootstrap])
    }
    await using _ = await start([])
  })
}
