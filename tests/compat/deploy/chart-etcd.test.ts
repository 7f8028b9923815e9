/** Tests the chart's join-etcd.mts with real etcd members on the loopback address. */
import assert from 'node:assert/strict'
import { existsSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import { CHART } from '../../chaos/kubernetes/release.ts'
import { Child } from '../../support/child.ts'
import { needs } from '../../support/debian.ts'
import { reservePorts } from '../../support/ports.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { outlast, waitUntil } from '../../support/wait-until.ts'

const ETCD = await needs('etcd-server')
/** Longer than the rounds after which a member forms a cluster. */
const DECISION_MS = 4000
const RESPONSE_MS_MAX = 2000
const KEY = btoa('key')

class Pod implements AsyncDisposable {
  readonly directory = new TempDirectory('member')
  readonly #clientUrl: string
  readonly #args: readonly string[]
  #child: Child | null = null

  constructor(index: number, { peers, clients }: Record<'peers' | 'clients', readonly string[]>) {
    this.#clientUrl = clients[index]!
    const configuration = {
      name: `m${index}`,
      'data-dir': this.directory.of('data'),
      'listen-client-urls': clients[index],
      'advertise-client-urls': clients[index],
      'listen-peer-urls': peers[index],
      'initial-advertise-peer-urls': peers[index],
      'initial-cluster': peers.map((url, at) => `m${at}=${url}`).join(),
      'enable-grpc-gateway': true,
    }
    this.#args = [this.directory.of('etcd.json'), JSON.stringify(configuration), clients.join()]
  }

  /** Starts the init container, unless it is waiting already. */
  join(): Child {
    this.#child ??= new Child([process.execPath, `${CHART}/files/join-etcd.mts`, ...this.#args])
    return this.#child
  }

  async start(): Promise<void> {
    const joining = this.join()
    assert.equal((await joining.exited).exitCode, 0, joining.printed)
    this.#startEtcd()
  }

  #startEtcd(): void {
    this.#child = new Child(['etcd', '--config-file', this.#args[0]!])
  }

  async stop(): Promise<void> {
    await this.#child?.kill()
    this.#child = null
  }

  async loseVolume(): Promise<void> {
    await this.stop()
    rmSync(this.directory.of('data'), { recursive: true, force: true })
  }

  /** Retries until the member responds. Meanwhile it restarts etcd after an exit, as the kubelet does. */
  call(path: string, body: object): Promise<ReturnType<typeof JSON.parse>> {
    return waitUntil(path, async () => {
      const { errors, isRunning } = this.#child!
      if (!isRunning) this.#startEtcd()
      const request = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(RESPONSE_MS_MAX) }
      const response = await fetch(`${this.#clientUrl}/v3/${path}`, request).catch(() => null)
      return response?.ok ? { found: await response.json() } : { missing: errors.slice(-2000) }
    })
  }

  async read(): Promise<{ id: string; hasKey: boolean }> {
    const { header, kvs } = await this.call('kv/range', { key: KEY })
    return { id: header.member_id, hasKey: kvs !== undefined }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
    this.directory[Symbol.dispose]()
  }
}

async function threePods(stack: AsyncDisposableStack): Promise<[Pod, Pod, Pod]> {
  const urls = (await reservePorts(6)).map((port) => `http://127.0.0.1:${port}`)
  const pod = (index: number) => stack.use(new Pod(index, { peers: urls.slice(0, 3), clients: urls.slice(3) }))
  return [pod(0), pod(1), pod(2)]
}

async function startWithKey(pods: readonly Pod[]): Promise<void> {
  await Promise.all(pods.map((pod) => pod.start()))
  await pods[0]!.call('kv/put', { key: KEY })
  for (const pod of pods) assert.ok((await pod.read()).hasKey)
}

async function assertWaiting(pods: readonly Pod[], reason: RegExp): Promise<void> {
  await Promise.all(pods.map((pod) => pod.join().untilPrinted(reason)))
  await outlast(DECISION_MS)
  for (const pod of pods) assert.ok(pod.join().isRunning, pod.join().printed)
}

test('a first installation waits for its slowest pod, and completes whichever member starts first', ETCD, async () => {
  await using stack = new AsyncDisposableStack()
  const [a, b, c] = await threePods(stack)
  await assertWaiting([a, b], /m2 does not answer/)
  const first = await Promise.race([a, b, c].map((pod) => pod.join().exited.then(() => pod)))
  const rest = [a, b, c].filter((pod) => pod !== first)
  for (const pod of rest) await pod.stop()
  await first.start()
  await startWithKey(rest)
  assert.ok((await first.read()).hasKey)
})

test(
  'a member without data gets a new id each time, also after an interruption; one with data keeps its id',
  ETCD,
  async () => {
    await using stack = new AsyncDisposableStack()
    const [a, b, c] = await threePods(stack)
    await startWithKey([a, b, c])
    for (const [pod, isInterrupted] of [
      [a, false],
      [a, true],
      [b, false],
    ] as const) {
      const before = await pod.read()
      await pod.loseVolume()
      if (isInterrupted) await pod.join().exited.then(() => pod.stop())
      await pod.start()
      const { id, hasKey } = await pod.read()
      assert.ok(hasKey && id !== before.id)
    }
    const before = await a.read()
    for (const pod of [a, b, c]) await pod.stop()
    for (const pod of [a, b, c]) await pod.start()
    assert.deepEqual(await a.read(), before)
    assert.equal((await c.call('cluster/member/list', {})).members.length, 3)
  },
)

test('a member without data waits until the others have a quorum', ETCD, async () => {
  await using stack = new AsyncDisposableStack()
  const [a, b, c] = await threePods(stack)
  await startWithKey([a, b, c])
  await Promise.all([a.loseVolume(), b.stop()])
  await assertWaiting([a], /m2 has data, but no stable quorum/)
  await Promise.all([a.start(), b.start()])
  assert.ok((await a.read()).hasKey)
})

test('two members without data form no cluster until the third has none either', ETCD, async () => {
  await using stack = new AsyncDisposableStack()
  const [a, b, c] = await threePods(stack)
  await startWithKey([a, b, c])
  await Promise.all([a.loseVolume(), b.loseVolume(), c.stop()])
  await assertWaiting([a, b], /m2 does not answer/)
  await c.start()
  await assertWaiting([a, b], /m2 has data/)
  await c.loseVolume()
  await Promise.all([a, b, c].map((pod) => pod.start()))
  for (const pod of [a, b, c]) assert.ok(!(await pod.read()).hasKey)
})

test('a volume that cannot be read does not count as empty', async () => {
  await using stack = new AsyncDisposableStack()
  const [pod] = await threePods(stack)
  pod.directory.write('data', ['not a directory'])
  await assert.rejects(pod.start(), /ENOTDIR/)
  assert.ok(!existsSync(pod.directory.of('etcd.json')))
})
