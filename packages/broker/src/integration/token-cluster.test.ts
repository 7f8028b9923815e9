import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeNetwork } from '@ottla/base/network'
import { systemClock, systemTimers } from '@ottla/base/time'
import { BrokerConnection, type BrokerConnectionOptions } from '@ottla/client/connection'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { errorName } from '@ottla/protocol'
import { CreateDelegationToken } from '@ottla/protocol/apis/38-create-delegation-token.ts'
import { RenewDelegationToken } from '@ottla/protocol/apis/39-renew-delegation-token.ts'
import { ExpireDelegationToken } from '@ottla/protocol/apis/40-expire-delegation-token.ts'
import { DescribeDelegationToken } from '@ottla/protocol/apis/41-describe-delegation-token.ts'
import { Broker } from '../broker.ts'

const settings = {
  // Clients use the first listener, and brokers use the second.
  listeners: 'SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0',
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config': 'PlainLoginModule required user_ann="a";',
  'delegation.token.secret.key': 'of all brokers',
}

function connect({ port }: Broker, sasl: BrokerConnectionOptions['sasl']): Promise<BrokerConnection> {
  const ports = { network: new NodeNetwork(), clock: systemClock, timers: systemTimers }
  return BrokerConnection.open({ ...ports, host: '127.0.0.1', port, clientId: 'test', ...(sasl && { sasl }) })
}

test('a delegation token issued by one broker is accepted by all brokers, and a renewal or expiry applies cluster-wide immediately', async () => {
  const store = new MemoryStore()
  const start = (id: number): Promise<Broker> => {
    const ports = { openStore: async () => new StoreView(store) }
    return Broker.start({ storage: 'memory', settings: { ...settings, 'node.id': String(id) }, ports })
  }
  await using controller = await start(1)
  await using other = await start(2)
  const ann = { mechanism: 'plain', username: 'ann', password: 'a' } as const
  await using byOther = await connect(other, ann)
  await using byController = await connect(controller, ann)
  const request = { ownerPrincipalType: null, ownerPrincipalName: null, renewers: [], maxLifetimeMs: -1 }
  const created = await byOther.request(CreateDelegationToken, request)
  assert.equal(errorName(created.errorCode), 'NONE')
  const hmac = Buffer.from(created.hmac)
  const renewed = await byController.request(RenewDelegationToken, { hmac, renewPeriodMs: -1 })
  assert.equal(errorName(renewed.errorCode), 'NONE')
  const token = { username: created.tokenId, password: hmac.toString('base64'), tokenauth: true }
  for (const broker of [controller, other]) {
    await using _ = await connect(broker, { mechanism: 'scram-sha-256', ...token })
  }
  const second = await byController.request(CreateDelegationToken, request)
  for (const removed of [hmac, Buffer.from(second.hmac)]) {
    const { errorCode } = await byOther.request(ExpireDelegationToken, { hmac: removed, expiryTimePeriodMs: -1 })
    assert.equal(errorName(errorCode), 'NONE')
  }
  assert.deepEqual((await byOther.request(DescribeDelegationToken, { owners: null })).tokens, [])
})
