/**
 * Runs before each etcd member, and writes its configuration file: `join-etcd.mts FILE CONFIGURATION CLIENT_URLS`.
 *
 * Invariant: a member without data starts only under a new id that a quorum has granted, or after every other member has answered that it
 * has no data either. A member that does not answer may have data, so this waits without a limit.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { text } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'

interface Configuration {
  readonly name: string
  readonly 'data-dir': string
  readonly 'initial-cluster': string
  readonly 'listen-peer-urls': string
  readonly 'peer-transport-security'?: Readonly<Record<'cert-file' | 'key-file' | 'trusted-ca-file', string>>
}

interface Peer {
  readonly name: string
  readonly peerUrl: string
  readonly clientUrl: string
}

interface Member {
  readonly ID: string
  readonly name?: string
  readonly peerURLs: readonly string[]
  /** A member publishes these through a quorum, before it serves its first client. */
  readonly clientURLs?: readonly string[]
}

interface Membership {
  readonly header: { readonly member_id: string }
  readonly members: readonly Member[]
}

const ROUND_MS = 1000
const RESPONSE_MS_MAX = 5000
/** While a restarted member replays its log, it briefly looks like one that has never had a quorum. */
const ROUNDS_WITHOUT_DATA = 3
const EMPTY_PATH = '/ottla/empty'
const [NO_DATA, HAS_DATA] = ['has no data', 'has data']

const [file, configurationText, clientUrls] = process.argv.slice(2) as [string, string, string]
const configuration: Configuration = JSON.parse(configurationText)
const peers = configuration['initial-cluster'].split(',').map((entry, index): Peer => {
  const [name, peerUrl] = entry.split('=') as [string, string]
  return { name, peerUrl, clientUrl: clientUrls.split(',')[index]! }
})
const own = peers.find(({ name }) => name === configuration.name)!
const others = peers.filter((peer) => peer !== own)
const security = configuration['peer-transport-security']
const tls = security && {
  cert: readFileSync(security['cert-file']),
  key: readFileSync(security['key-file']),
  ca: readFileSync(security['trusted-ca-file']),
}

/** As for etcd itself, the write-ahead log decides. Throws if it cannot be read. */
function hasData(): boolean {
  try {
    return readdirSync(`${configuration['data-dir']}/member/wal`).some((name) => name.endsWith('.wal'))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}

async function call<Result>(url: string, body?: object): Promise<Result> {
  const { promise, resolve, reject } = Promise.withResolvers<http.IncomingMessage>()
  const options = { ...tls, method: body ? 'POST' : 'GET', agent: false, signal: AbortSignal.timeout(RESPONSE_MS_MAX) }
  const request = (tls ? https : http).request(url, options, resolve)
  request.on('error', reject).end(JSON.stringify(body))
  const response = await promise
  const answer = await text(response)
  if (response.statusCode !== 200) throw new Error(answer.trim())
  return JSON.parse(answer)
}

/** Answers the other waiting members on the peer port. To etcd, this member must still look unreachable. */
function announceEmptyVolume(): void {
  const server = tls ? https.createServer({ ...tls, requestCert: true }) : http.createServer()
  server.on('request', (request: http.IncomingMessage, response: http.ServerResponse) => {
    if (request.url === EMPTY_PATH) response.end(JSON.stringify(own.peerUrl))
    else request.socket.destroy()
  })
  const { hostname, port } = new URL(configuration['listen-peer-urls'])
  // For etcd, the wildcard includes IPv6.
  server.listen({ port: Number(port), ...(hostname !== '0.0.0.0' && { host: hostname }) })
}

/** Each answer must name the peer, because an outdated DNS record can lead to another pod. */
async function stateOf({ peerUrl }: Peer): Promise<string> {
  if ((await call(peerUrl + EMPTY_PATH).catch(() => null)) === peerUrl) return NO_DATA
  try {
    const members = await call<Member[]>(`${peerUrl}/members`)
    if (!members.some(({ peerURLs }) => peerURLs.includes(peerUrl))) return 'is not a member'
    const isForming = members.length === peers.length && members.every(({ clientURLs }) => !clientURLs?.length)
    return isForming ? NO_DATA : HAS_DATA
  } catch (error) {
    return `does not answer (${(error as Error).message})`
  }
}

/** Replaces this member, and resolves with the value of `initial-cluster`. It can be interrupted and repeated at any point. */
async function replaceThrough({ clientUrl, peerUrl }: Peer): Promise<string> {
  // This read is linearizable, so it proves that there is a quorum, and that the list is current.
  await call(`${clientUrl}/v3/kv/range`, { key: btoa('health') })
  const api = `${clientUrl}/v3/cluster/member`
  const { header, members } = await call<Membership>(`${api}/list`, {})
  const idAt = (url: string) => members.find(({ peerURLs }) => peerURLs.includes(url))?.ID
  if (idAt(peerUrl) !== header.member_id) throw new Error('another member has answered')
  // Raft relies on the votes and entries that the old id has acknowledged, so that id must never return without them.
  const ID = idAt(own.peerUrl)
  if (ID !== undefined) await call(`${api}/remove`, { ID })
  const added = await call<Membership>(`${api}/add`, { peerURLs: [own.peerUrl] })
  const nameAt = (url: string) => peers.find((peer) => peer.peerUrl === url)?.name
  return added.members.flatMap(({ name, peerURLs }) => peerURLs.map((url) => `${nameAt(url) ?? name}=${url}`)).join()
}

/** Resolves with the bootstrap settings of a member without data. */
async function join(): Promise<object> {
  announceEmptyVolume()
  let roundsWithoutData = 0
  for (let logged = ''; ; await setTimeout(ROUND_MS)) {
    const states = await Promise.all(others.map(stateOf))
    roundsWithoutData = states.every((state) => state === NO_DATA) ? roundsWithoutData + 1 : 0
    if (roundsWithoutData === ROUNDS_WITHOUT_DATA) {
      console.log('No member has data: forming a new cluster')
      return { 'initial-cluster-state': 'new' }
    }
    for (const [index, peer] of others.entries()) {
      if (states[index] !== HAS_DATA) continue
      try {
        const cluster = await replaceThrough(peer)
        console.log(`Replaced the member ${own.name}: joining the existing cluster`)
        return { 'initial-cluster': cluster }
      } catch (error) {
        states[index] = `has data, but no stable quorum (${(error as Error).message})`
      }
    }
    const status = others.map(({ name }, index) => `${name} ${states[index]}`).join('; ')
    const advice = 'If two members have lost their volumes, see "Lost volumes" in docs/operate/kubernetes.md'
    if (status !== logged) console.log(`This member has no data, and waits for the others: ${status}. ${advice}`)
    logged = status
  }
}

// Process 1 of a container ignores a signal that has no handler.
process.on('SIGTERM', () => process.exit(1))
const bootstrap = hasData() ? {} : await join()
writeFileSync(file, JSON.stringify({ ...configuration, 'initial-cluster-state': 'existing', ...bootstrap }))
process.exit(0)
