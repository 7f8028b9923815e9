/** Tests a broker process that stores its metadata in a real etcd. */
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { test } from 'node:test'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { BrokerProcess, NotReadyError } from '../../support/broker-process.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { recordsOf } from '../../support/partition-contents.ts'
import { batchOf, connect, createTopic, produce } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const options = await needs('etcd-server')
const secure = await needs('etcd-server', 'openssl')
const TOPIC = 'kept'

function start(etcd: EtcdMember, dataDir: string): Promise<BrokerProcess> {
  return BrokerProcess.start(launchOptions(etcd, dataDir))
}

function launchOptions(etcd: EtcdMember, dataDir: string): { dataDir: string; args: string[] } {
  return { dataDir, args: ['--set', `metadata.store=etcd://${etcd.address}/one`] }
}

test('a broker recovers its topics and records, even if etcd was restarted meanwhile', options, async () => {
  await using etcd = await EtcdMember.start()
  using directory = new TempDirectory('etcd-broker')
  {
    await using broker = await start(etcd, directory.path)
    await using client = await connect(broker)
    await createTopic(client, { name: TOPIC })
    assert.equal((await produce(client, { topic: TOPIC }, batchOf(['before']))).error, 'NONE')
    await etcd.restart()
    await createTopic(client, { name: 'made-later' })
    // Shut down cleanly, because after a kill the next controller would have to wait nine seconds for the lease to
    // expire.
    assert.equal((await broker.stop()).exitCode, 0)
  }
  await using broker = await start(etcd, directory.path)
  await using client = await connect(broker)
  assert.deepEqual(
    (await recordsOf(client, { topic: TOPIC })).map(({ value }) => value),
    ['before'],
  )
})

test(
  'brokers without a configured id are assigned unique, persistent ids, even when they start concurrently',
  options,
  async () => {
    await using etcd = await EtcdMember.start()
    using first = new TempDirectory('etcd-broker')
    using second = new TempDirectory('etcd-broker')
    const ids = async (): Promise<number[]> => {
      await using one = BrokerProcess.launch(launchOptions(etcd, first.path))
      await using other = BrokerProcess.launch(launchOptions(etcd, second.path))
      await Promise.all([one.ready(), other.ready()])
      const found = [await idOf(one), await idOf(other)]
      for (const broker of [one, other]) assert.equal((await broker.stop()).exitCode, 0)
      return found
    }
    const given = await ids()
    assert.deepEqual(given.toSorted(), [1, 2])
    assert.deepEqual(await ids(), given)
  },
)

/** The broker id that is registered for this broker's address. */
async function idOf(broker: BrokerProcess): Promise<number> {
  await using client = await connect(broker)
  const { brokers } = await client.request(DescribeCluster, { includeClusterAuthorizedOperations: false })
  return brokers.find(({ port }) => port === broker.port)!.brokerId
}

test('startup fails with another cluster’s data directory, or with an unreachable etcd', options, async () => {
  await using etcd = await EtcdMember.start()
  using directory = new TempDirectory('etcd-broker')
  await (await start(etcd, directory.path)).stop()
  await using other = await EtcdMember.start()
  using foreign = new TempDirectory('etcd-broker')
  await (await start(other, foreign.path)).stop()
  await assert.rejects(start(other, directory.path), ended(/belongs to cluster/))
  await etcd.kill()
  await assert.rejects(start(etcd, directory.path), ended(new RegExp(`is unavailable: etcd at http://${etcd.address}`)))
})

test('a broker connects to etcd over TLS, and reports an untrusted certificate', secure, async () => {
  using issuer = await CertificateAuthority.make()
  await using etcd = await EtcdMember.start({ tls: { ...(await issuer.certify('etcd')), ca: issuer.cert } })
  using directory = new TempDirectory('etcd-broker')
  const { cert, key } = await issuer.certify('broker')
  const startWith = (options: string, name: string): Promise<BrokerProcess> => {
    const store = `metadata.store=etcds://${etcd.secureAddress}/one?${options}`
    return BrokerProcess.start({ dataDir: directory.of(name), args: ['--set', store] })
  }
  await Promise.all([
    assert.rejects(startWith(`cert=${cert}&key=${key}`, 'trusts-nobody'), ended(/is unavailable: .*certificate/)),
    assert.rejects(startWith(`ca=${issuer.cert}`, 'shows-nothing'), ended(/is unavailable: .*certificate/)),
  ])
  await using broker = await startWith(`ca=${issuer.cert}&cert=${cert}&key=${key}`, 'one')
  await using client = await connect(broker)
  await createTopic(client, { name: TOPIC })
  // The broker must also renew its session over TLS.
  await etcd.restart()
  await createTopic(client, { name: 'made-later' })
  assert.doesNotMatch(broker.logLines.join('\n'), /lease renewal thread/)
})

test(
  'certificates for etcd can be rotated, including to another CA, without restarting the broker',
  secure,
  async () => {
    using directory = new TempDirectory('etcd-broker')
    const file = (name: string): string => directory.of(name)
    const exchange = async (issuer: CertificateAuthority): Promise<void> => {
      cpSync(issuer.cert, file('ca.pem'))
      for (const name of ['etcd', 'broker']) {
        const { cert, key } = await issuer.certify(name)
        cpSync(cert, file(`${name}.pem`))
        cpSync(key, file(`${name}.key`))
      }
    }
    using old = await CertificateAuthority.make()
    using next = await CertificateAuthority.make()
    await exchange(old)
    const tls = { cert: file('etcd.pem'), key: file('etcd.key'), ca: file('ca.pem') }
    await using etcd = await EtcdMember.start({ tls })
    const options = `ca=${file('ca.pem')}&cert=${file('broker.pem')}&key=${file('broker.key')}`
    const store = `metadata.store=etcds://${etcd.secureAddress}/one?${options}`
    await using broker = await BrokerProcess.start({ dataDir: file('data'), args: ['--set', store] })
    await exchange(next)
    await etcd.restart()
    await using client = await connect(broker)
    await createTopic(client, { name: TOPIC })
    assert.doesNotMatch(broker.logLines.join('\n'), /This broker lost its session/)
  },
)

function ended(pattern: RegExp): (error: Error) => boolean {
  return (error) => {
    assert.ok(error instanceof NotReadyError)
    assert.equal(error.exitCode, 1)
    assert.match(error.errors, pattern)
    assert.doesNotMatch(error.errors, /\n\s+at /, 'A self-explanatory error is printed without a stack trace')
    return true
  }
}
