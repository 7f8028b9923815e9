import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceTrail } from '@ottla/broker/options'
import { AuditReceiver, AuditSender } from './audit-channel.ts'

const CALLER = { user: 'ann', address: '10.0.0.7', listener: 'CLIENT' }
const CHANGES = [
  { operation: 'DELETE /subjects/:subject', activity: 'delete', resource: { type: 'subject', name: 's' } },
] as const

function connected({ isRecording }: { isRecording: boolean }) {
  const lines: string[] = []
  const begin: ServiceTrail['begin'] =
    ({ principal, address }) =>
    (actions) =>
      lines.push(...Array.from(actions, ({ resource, status }) => `${principal} ${address} ${resource.name} ${status}`))
  const receiver = new AuditReceiver({ service: 'registry', trail: () => ({ isRecording, begin }) as ServiceTrail })
  const sender: AuditSender = new AuditSender((message) => {
    const response = receiver.receive(message)
    if (response !== null) sender.receive(response)
  })
  return { lines, receiver, sender }
}

test('a change whose thread ends before it reports the result has an unknown outcome', async () => {
  const { lines, receiver, sender } = connected({ isRecording: true })
  const finish = await sender.begin(CALLER, CHANGES)
  await sender.begin(CALLER, CHANGES)
  finish({ changes: CHANGES, status: 'success' })
  receiver[Symbol.dispose]()
  assert.deepEqual(lines, ['User:ann 10.0.0.7 s success', 'User:ann 10.0.0.7 s unknown'])
})

test('a caller without a user is anonymous', async () => {
  const { lines, sender } = connected({ isRecording: true })
  const finish = await sender.begin({ ...CALLER, user: null }, CHANGES)
  finish({ changes: CHANGES, status: 'success' })
  assert.deepEqual(lines, ['User:ANONYMOUS 10.0.0.7 s success'])
})

test('a change is rejected in a process whose broker does not serve', async () => {
  await assert.rejects(connected({ isRecording: false }).sender.begin(CALLER, CHANGES), { status: 503 })
})

test('reads and rejections reach the trail with their caller, their service and what was denied', () => {
  const calls: unknown[][] = []
  const [accessedInConsole, failed, login] = ['access', 'denial', 'login'].map(
    (kind) =>
      (...args: unknown[]) =>
        calls.push([kind, ...args]),
  )
  let trail: unknown = { accessedInConsole, failed, login }
  const receiver = new AuditReceiver({ service: 'console', trail: () => trail as ServiceTrail })
  const sender = new AuditSender((message) =>
    assert.deepEqual([message.kind, receiver.receive(message)], ['audit', null]),
  )
  const caller = { ...CALLER, fullName: 'Ann Lee', groups: ['Group:ops'] }
  const access = {
    operation: 'GET /',
    activity: 'read',
    resource: { type: 'topic', name: 't' },
    status: 'success',
  } as const
  const send = (): void => {
    sender.accessed(caller, access)
    for (const named of [{}, { topic: 't' }, { topic: 't', permission: 'Read' }])
      sender.rejected({ caller, status: 403, method: 'GET', path: '/p', ...named })
  }
  send()
  trail = null
  send()
  const { user: _, ...rest } = caller
  const actor = { ...rest, principal: 'User:ann', port: 0, clientId: '' }
  const denial = {
    activity: 'denied',
    status: 'failure',
    code: '403',
    isRoutine: true,
    service: 'console',
    operation: 'GET',
  }
  assert.deepEqual(calls, [
    ['access', actor, { ...access, service: 'console' }],
    ['denial', actor, { ...denial, resource: { type: 'route', name: '/p' } }],
    ['denial', actor, { ...denial, resource: access.resource, route: '/p' }],
    ['denial', actor, { ...denial, resource: { ...access.resource, data: { permission: 'Read' } }, route: '/p' }],
  ])
})
