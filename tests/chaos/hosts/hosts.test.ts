/**
 * Tests the host fixture itself: network partitions affect only their targets, and cleanup is complete. Skipped without
 * network namespaces, even in CI, because not every CI system allows them. The cluster tests on these hosts are manual:
 * see run.ts.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { Child } from '../../support/child.ts'
import { run } from '../../support/processes.ts'
import { Hosts } from './hosts.ts'
import { BROKER_PORT, type NetworkPartition, rulesOf } from './network-partitions.ts'

const options = Hosts.areAvailable() ? {} : { skip: 'needs root, iproute2, iptables and network namespaces' }
/** The connect timeout. Packets that are not dropped arrive much sooner than this. */
const CONNECT_MS = 500
const SERVER = `require('node:net').createServer((socket) => socket.destroy()).listen(${BROKER_PORT}, () => console.log('listens'))`
const CONNECT = `const [host] = process.argv.slice(1)
const socket = require('node:net').connect({ host, port: ${BROKER_PORT}, timeout: ${CONNECT_MS} })
socket.on('connect', () => process.exit(0)).on('timeout', () => process.exit(1)).on('error', () => process.exit(1))`

/** Creates two hosts. The first host listens on the broker port. */
async function fixture() {
  const stack = new DisposableStack()
  const hosts = stack.use(new Hosts(2))
  const [first, second] = hosts.all as [Hosts['all'][0], Hosts['all'][0]]
  const server = new Child([...first.wrapper, process.execPath, '-e', SERVER], { stderr: 'inherit' })
  stack.defer(() => server.signal('SIGKILL'))
  await server.untilPrinted(/./s)
  return {
    hosts,
    cut: (partition: NetworkPartition) =>
      hosts.drop(0, rulesOf(partition, { others: [second], clientAddress: hosts.clientAddress })),
    isReachedByClients: () => connects([], first.address),
    isReachedByPeers: () => connects(second.wrapper, first.address),
    [Symbol.dispose]: () => stack[Symbol.dispose](),
  }
}

async function connects(wrapper: readonly string[], address: string): Promise<boolean> {
  const [command, ...args] = [...wrapper, process.execPath, '-e', CONNECT, address]
  return (await run(command!, args)).exitCode === 0
}

test(
  'a network partition blocks traffic between a host and selected peers, in either direction, until it is healed',
  options,
  async () => {
    using made = await fixture()
    const seen = async () => await Promise.all([made.isReachedByClients(), made.isReachedByPeers()])
    assert.deepEqual(await seen(), [true, true])
    const cuts: [NetworkPartition, boolean[]][] = [
      [{ from: 'clients' }, [false, true]],
      [{ from: 'clients', direction: 'out' }, [false, true]],
      [{ from: 'peers' }, [true, false]],
      [{ from: 'peers', direction: 'in' }, [true, false]],
      [{ from: 'etcd' }, [true, true]],
      [{ from: 'everything' }, [false, false]],
      [{ from: 'everything', direction: 'out' }, [false, false]],
    ]
    for (const [partition, expected] of cuts) {
      made.cut(partition)
      assert.deepEqual(await seen(), expected, JSON.stringify(partition))
      made.hosts.heal(0)
    }
    assert.deepEqual(await seen(), [true, true])
  },
)

test('disposing hosts removes all their resources, and leaves other hosts intact', options, () => {
  const links = (): string => spawnSync('ip', ['-o', 'link'], { encoding: 'utf8' }).stdout
  const names = (): string => spawnSync('ip', ['netns', 'list'], { encoding: 'utf8' }).stdout
  const own = (text: string): string[] => text.match(new RegExp(`(?:ob|ov|ottla-)${process.pid}\\b[-\\d]*`, 'g')) ?? []
  assert.deepEqual([...own(links()), ...own(names())], [])
  const hosts = new Hosts(3)
  assert.equal(own(names()).length, 3)
  hosts[Symbol.dispose]()
  hosts[Symbol.dispose]()
  assert.deepEqual([...own(links()), ...own(names())], [])
})
