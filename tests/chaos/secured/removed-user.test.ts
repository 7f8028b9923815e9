/** Tests that a removed user loses its access to each of three brokers with TLS, and to their HTTP services. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { test } from 'node:test'
import { type Client, openClient } from '@ottla/client'
import { deleteUserCredential, setUserCredential } from '@ottla/client/admin'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { outlast } from '../../support/wait-until.ts'
import { MECHANISM } from './cluster-files.ts'
import { BROKER_IDS, SecurityFixture } from './security-fixture.ts'

const PROMISED_MS = 5_000

test(
  'a removed user has no access after five seconds, and a new password disturbs no connection',
  await needs('etcd-server', 'openssl'),
  async () => {
    using authority = await CertificateAuthority.make()
    const ca = readFileSync(authority.cert, 'utf8')
    await using cluster = await SecurityFixture.start(authority, [authority])
    await using admin = await cluster.openClient([authority])
    const open = async (user: string): Promise<Client> => {
      await cluster.admit(admin, { user, topic: user, trusted: [authority] })
      const sasl = { mechanism: MECHANISM, username: user, password: `${user}-secret` } as const
      return await openClient({ bootstrap: cluster.bootstrap, ssl: { ca }, sasl })
    }
    await using ann = await open('ann')
    await using bob = await open('bob')
    await using eve = await open('eve')
    const connected = (client: Client): Promise<boolean[]> =>
      Promise.all(
        BROKER_IDS.map((id) =>
          client.connections
            .to(id, 'main')
            .then((connection) => connection.request(Metadata, { topics: [] }))
            .then(
              () => true,
              () => false,
            ),
        ),
      )
    const respond = async (user: string, address: string, path: string): Promise<IncomingMessage> => {
      const request = get(`https://${address}${path}`, { ca, auth: `${user}:${user}-secret`, agent: false })
      const [response] = (await once(request, 'response')) as [IncomingMessage]
      return response.on('error', () => {}).resume()
    }
    const addresses = cluster.bootstrap.split(',')
    const statuses = async (user: string): Promise<Set<number | undefined>> => {
      const paths = ['/api/v1/topics', '/registry/subjects', `/topics/${user}/records`]
      const responses = await Promise.all(addresses.flatMap((one) => paths.map((path) => respond(user, one, path))))
      return new Set(responses.map(({ statusCode }) => statusCode))
    }
    const follow = (user: string) =>
      Promise.all(addresses.map((one) => respond(user, one, `/api/v1/topics/${user}/records?live=true`)))
    for (const client of [ann, bob, eve]) assert.deepEqual(await connected(client), [true, true, true])
    for (const user of ['ann', 'eve']) assert.deepEqual(await statuses(user), new Set([200]))
    const streams = { ann: await follow('ann'), eve: await follow('eve') }

    await setUserCredential(admin, { user: 'ann', password: 'ann-secret', mechanism: MECHANISM })
    await setUserCredential(admin, { user: 'bob', password: 'another', mechanism: MECHANISM })
    await deleteUserCredential(admin, { user: 'eve', mechanism: MECHANISM })
    await outlast(PROMISED_MS)

    assert.deepEqual(await connected(eve), [false, false, false])
    assert.deepEqual(await statuses('eve'), new Set([401]))
    for (const client of [ann, bob]) assert.deepEqual(await connected(client), [true, true, true])
    assert.deepEqual(await statuses('ann'), new Set([200]))
    assert.ok(streams.eve.every(({ closed }) => closed))
    assert.ok(!streams.ann.some(({ closed }) => closed))
  },
)
