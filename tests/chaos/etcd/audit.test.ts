/** The audit trail of three broker processes, while the controller is killed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeNetwork } from '@ottla/base/network'
import { systemClock, systemTimers } from '@ottla/base/time'
import { AUDIT_LOG, lineOf, type StoredEvent, untilAudited } from '@ottla/broker/testing/audit-events.ts'
import { openClient } from '@ottla/client'
import { listTopics } from '@ottla/client/admin'
import { BrokerConnection } from '@ottla/client/connection'
import { errorName } from '@ottla/protocol'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { BrokerCluster, untilIsr } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { HANG_MS } from '../../support/wait-until.ts'

const NAMES = Array.from({ length: 300 }, (_, index) => `audited-${index}`)
const KILLED_AT = 150

function namesIn(events: readonly StoredEvent[], operation: string): string[] {
  const own = events.filter(
    ({ api, actor, status }) => api?.operation === operation && actor!.app_name === 'operator' && status !== 'Failure',
  )
  return own.map(({ resources }) => resources![0]!.name)
}

test(
  '300 topics are created and deleted one by one while the controller is killed: the trail has each change, or reports the gap',
  await needs('etcd-server'),
  async (t) => {
    await using cluster = await BrokerCluster.start({ brokers: 3, settings: ['audit.enable=true'] })
    const controllerId = await cluster.controllerId()
    const survivorId = cluster.ids.find((id) => id !== controllerId)!
    await using client = await openClient({ bootstrap: cluster.broker(survivorId).bootstrap })
    await untilAudited(client, 'Start Success')
    await untilIsr(client, AUDIT_LOG, [1, 2, 3])
    const ports = { network: new NodeNetwork(), clock: systemClock, timers: systemTimers }
    const connect = (id: number) =>
      BrokerConnection.open({ ...ports, host: '127.0.0.1', port: cluster.broker(id).port, clientId: 'operator' })
    await using toController = await connect(controllerId)
    await using toSurvivor = await connect(survivorId)
    const options = { timeoutMs: HANG_MS }
    const topics = NAMES.map((name) => ({ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }))
    await toSurvivor.request(CreateTopics, { topics, timeoutMs: HANG_MS }, options)
    const remove = async (name: string, connection: BrokerConnection): Promise<string> => {
      const { responses } = await connection.requestAt(DeleteTopics, 5, {
        value: { topicNames: [name], timeoutMs: HANG_MS },
        ...options,
      })
      return errorName(responses[0]!.errorCode)
    }

    // The controller receives every second request, so that it holds events when it dies. A request to each broker is
    // in flight then.
    for (const [index, name] of NAMES.slice(0, KILLED_AT).entries())
      assert.equal(await remove(name, index % 2 === 0 ? toSurvivor : toController), 'NONE')
    const inFlight = Promise.allSettled([
      remove(NAMES[KILLED_AT]!, toSurvivor),
      remove(NAMES[KILLED_AT + 1]!, toController),
    ])
    await cluster.broker(controllerId).kill()
    const [forwarded] = await inFlight
    for (const name of NAMES.slice(KILLED_AT)) await remove(name, toSurvivor)
    assert.deepEqual(
      (await listTopics(client)).map(({ name }) => name),
      [AUDIT_LOG],
    )

    // The killed broker is not restarted, so another one must report it.
    const isGap = (event: StoredEvent): boolean =>
      lineOf(event) === 'Gap EVENTS_MAY_BE_LOST' && event.unmapped!.broker === controllerId
    const events = await untilAudited(
      client,
      (all) => all.some(isGap) && namesIn(all, 'DeleteTopics').includes(NAMES.at(-1)!),
    ).catch((error) => assert.fail(`${error}\n${cluster.logs}`))
    assert.deepEqual(namesIn(events, 'CreateTopics'), NAMES)
    const deleted = new Set(namesIn(events, 'DeleteTopics'))
    const missing = NAMES.filter((name) => !deleted.has(name))
    const confirmed = missing.filter((name) => name !== NAMES[KILLED_AT + 1])
    const ofKilled = NAMES.filter((_, index) => index % 2 === 1 && index < KILLED_AT)
    assert.deepEqual(
      confirmed,
      ofKilled.slice(ofKilled.length - confirmed.length),
      'only the last events of the killed broker may be missing',
    )
    const ofForwarded = events.find((event) => lineOf(event).includes(`DeleteTopics topic ${NAMES[KILLED_AT]} `))!
    const isConfirmed = forwarded.status === 'fulfilled' && forwarded.value === 'NONE'
    assert.equal(ofForwarded.status, isConfirmed ? 'Success' : 'Unknown')
    t.diagnostic(
      `300 creations and ${deleted.size} deletions recorded, ${missing.length} in the gap; the forwarded one in flight: ${ofForwarded.status}`,
    )
  },
)
