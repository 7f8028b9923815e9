/** A scripted broker on a real socket, which kafkajs can reach too. It returns metadata, and never responds to CreateTopics. */
import { type Listening, type Network, NodeNetwork } from '@ottla/base/network'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'

const HOST = '127.0.0.1'

export async function brokerThatCreatesNothing(): Promise<AsyncDisposable & { readonly address: string }> {
  let listener!: Listening
  const listen: Network['listen'] = async (options) => {
    listener = await new NodeNetwork().listen({ ...options, host: HOST })
    return listener
  }
  const broker = await FakeBroker.start({ listen } as Network, 0)
  const { port } = listener
  broker.on(Metadata, () => ({ brokers: [{ nodeId: 1, host: HOST, port }], controllerId: 1, topics: [] }))
  broker.on(CreateTopics, () => null)
  return {
    address: `${HOST}:${port}`,
    async [Symbol.asyncDispose]() {
      broker.hangUp()
      await listener.stop()
    },
  }
}
