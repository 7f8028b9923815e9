/** Tests the `ottla acl` commands against an in-process broker. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Broker } from '@ottla/broker'
import { ottlaAt } from '../../support/ottla-command.ts'

const settings = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
}
const broker = await Broker.start({ storage: 'memory', port: 0, settings })
const ottla = ottlaAt(broker.bootstrap)
after(() => broker[Symbol.asyncDispose]())

test('ACLs can be added, listed by matching resource name, and removed', async () => {
  const reading = ['--topic', 'orders', '--group', 'g', '--allow', 'read']
  const added = await ottla(['acl', 'add', 'User:alice', ...reading])
  assert.match(added, /User:alice +allow +read +topic +orders +\*\n.*group +g/)
  await ottla(['acl', 'add', 'User:bob', '--topic', 'ord', '--prefix', '--deny', 'all', '--host', '10.0.0.0/8'])
  const found = JSON.parse(await ottla(['acl', 'list', '--topic', 'orders', '--json'])) as {
    principal: string
    host: string
  }[]
  assert.deepEqual(found.map(({ principal, host }) => [principal, host]).toSorted(), [
    ['User:alice', '*'],
    ['User:bob', '10.0.0.0/8'],
  ])
  const removal = ['acl', 'remove', 'User:alice', '--topic', 'orders']
  assert.match(await ottla([...removal, '--dry-run']), /alice +allow +read +topic +orders[\s\S]*Nothing was deleted/)
  const removed = await ottla(removal)
  assert.match(removed, /alice +allow +read +topic +orders/)
  assert.match(await ottla(['acl', 'remove', 'User:alice']), /group +g/)
  const left = await ottla(['acl', 'list'])
  assert.match(left, /User:bob +deny +all +topic +ord… +10\.0\.0\.0\/8/)
  assert.doesNotMatch(left, /alice/)
})

test('rejects an ACL that would have no effect, and suggests an alternative', async () => {
  const rejected = (...args: string[]) => ottla(['acl', 'add', ...args], { code: 2 })
  assert.match(await rejected('alice', '--topic', 't', '--allow', 'read'), /use User:alice/)
  assert.match(await rejected('User:a', '--allow', 'read'), /--topic, --group/)
  assert.match(await rejected('User:a', '--topic', 't'), /--allow or --deny/)
  assert.match(
    await rejected('User:a', '--group', 'g', '--allow', 'write'),
    /operation for a group: expected one of all, read/,
  )
  assert.match(await rejected('User:a', '--topic', 't', '--allow', 'eat'), /not a known operation/)
})

test('rejects an ACL that can never match and suggests the correct form, but allows removing such an ACL', async () => {
  const add = async (code: number, ...args: string[]) => await ottla(['acl', 'add', 'User:a', ...args], { code })
  assert.match(await add(2, '--deny', 'write', '-t', 'pay*'), /names that begin with pay: --topic pay --prefix/)
  assert.match(await add(2, '--deny', 'write', '-t', 'pay*', '--prefix'), /--topic pay --prefix/)
  assert.match(await add(2, '--allow', 'read', '-t', 'orders.*'), /--topic orders\. --prefix/)
  assert.match(await add(2, '--allow', 'read', '-t', '.*'), /for all names: --topic '\*'/)
  assert.match(await add(2, '--allow', 'read', '-t', '*', '--prefix'), /without --prefix/)
  assert.match(await add(2, '--allow', 'read', '-t', 'a,b'), /repeat --topic/)
  assert.match(await add(2, '--allow', 'read', '-t', 'zoë'), /invalid for a topic/)
  assert.match(await add(2, '--allow', 'read', '-t', 't', '--host', 'app1.example.com'), /expected an IP address/)
  assert.match(await ottla(['acl', 'add', 'user:test', '--allow', 'read', '-t', 't'], { code: 2 }), /use User:test/)
  // The asterisk is accepted here, because a group id may contain any character.
  assert.match(await add(0, '--allow', 'read', '-g', 'bill*'), /bill\*[\s\S]*Correct syntax.*--group bill --prefix/)
  assert.match(await ottla(['acl', 'remove', 'User:a', '-g', 'bill*']), /bill\*/)
  assert.match(await ottla(['acl', 'remove', 'user:test', '-t', 'pay*']), /No ACL matches: nothing was removed/)
})

test('reset-offsets reports which offsets it set when the user is authorized for only some of them', async () => {
  const { 'authorizer.class.name': authorizer } = settings
  const open = { 'authorizer.class.name': authorizer, 'allow.everyone.if.no.acl.found': 'true' }
  await using other = await Broker.start({ storage: 'memory', port: 0, settings: open })
  const command = ottlaAt(other.bootstrap)
  await command(['topic', 'create', 'free', 'closed', '--partitions', '1'])
  await command(['acl', 'add', 'User:ANONYMOUS', '--allow', 'describe', '--topic', 'closed'])
  const reset = ['group', 'reset-offsets', 'g', '--topic', 'free', '--topic', 'closed', '--to', 'earliest', '--execute']
  const printed = await command(reset, { code: 6 })
  assert.match(
    printed,
    /\nTOPIC.*\nfree .*\nOnly these offsets were reset\.\nottla: Cannot set the offset of "closed-0"/,
  )
})
