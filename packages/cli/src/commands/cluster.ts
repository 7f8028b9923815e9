/** Implements `ottla cluster`, which shows the cluster id, the controller and the brokers. */
import { describeCluster } from '@ottla/client/admin'
import { type BrokerOptions, type CommandContext, print } from '../context.ts'
import { fields, json, table } from '../output.ts'
import { registeredBrokers } from '../registered-brokers.ts'

export async function describe(context: CommandContext, options: BrokerOptions & { json?: boolean }): Promise<void> {
  await using client = await context.openClient(options.bootstrap)
  const { clusterId, controllerId, brokers } = await describeCluster(client, { signal: context.signal })
  if (options.json === true) return await print(context, json({ clusterId, controllerId, brokers }))
  const registered = await registeredBrokers(client, context.signal)
  const stopped = [...registered].filter(([, state]) => state === 'stopped').map(([id]) => id)
  const head = fields([
    ['cluster', clusterId],
    ['controller', controllerId < 0 ? null : controllerId],
    ...(stopped.length === 0 ? [] : [['not running', stopped.join(', ')] as const]),
  ])
  const rows = brokers.map(({ nodeId, host, port, rack }) => [nodeId, host, port, rack])
  await print(context, `${head}${table(['BROKER', 'HOST', 'PORT', 'RACK'], rows)}`)
}
