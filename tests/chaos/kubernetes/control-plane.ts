/**
 * A real Kubernetes control plane (etcd, API server, controllers, scheduler), with three nodes that exist only as
 * objects.
 */
import { randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { setDefaultCACertificates } from 'node:tls'
import { reservePorts } from '../../support/ports.ts'
import { type Finished, run, succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { LoggedProcess } from './logged-process.ts'

export const ZONES = ['a', 'b', 'c']
const VOLUMES = 36
const CONTROLLERS =
  'statefulset,deployment,replicaset,cronjob,job,serviceaccount,garbagecollector,root-ca-cert-publisher,disruption,persistentvolume-binder'
const TIMEOUT_MS = 600_000

export class ControlPlane implements AsyncDisposable {
  readonly host: string
  readonly port: number
  readonly #directory: string
  readonly #token = randomUUID()
  readonly #processes = new AsyncDisposableStack()

  private constructor(directory: string, { host, port }: { host: string; port: number }) {
    this.#directory = directory
    this.host = host
    this.port = port
  }

  /** The API server listens on `host`, where pods can reach it. */
  static async start(directory: string, host: string): Promise<ControlPlane> {
    const [port, ...etcdPorts] = await reservePorts(3)
    const plane = new ControlPlane(directory, { host, port: port! })
    await plane.#startApiServer(etcdPorts.map((one) => `http://127.0.0.1:${one}`))
    const common = [`--kubeconfig=${directory}/kubeconfig`, '--secure-port=0', '--leader-elect=false']
    plane.#spawn('kube-controller-manager', [...common, `--controllers=${CONTROLLERS}`, `--root-ca-file=${plane.#ca}`])
    plane.#spawn('kube-scheduler', common)
    await plane.#addMachines()
    return plane
  }

  /** Sends "METHOD PATH". Returns null for 404. */
  async call<T>(request: string, body?: object): Promise<T | null> {
    const [method, path] = request.split(' ') as [string, string]
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    const response = await fetch(`https://${this.host}:${this.port}${path}`, {
      method,
      headers: { authorization: `Bearer ${this.#token}`, 'content-type': type },
      ...(body && { body: JSON.stringify(body) }),
    })
    const text = await response.text()
    if (response.status === 404) return null
    if (!response.ok) throw new Error(`${request} failed with ${response.status}: ${text}`)
    return response.headers.get('content-type') === 'application/json' ? JSON.parse(text) : (text as T)
  }

  async list<T>(path: string): Promise<T[]> {
    return (await this.call<{ items: T[] }>(`GET ${path}`))!.items
  }

  async addNode(name: string, zone: string): Promise<void> {
    const labels = { 'kubernetes.io/hostname': name, 'topology.kubernetes.io/zone': zone }
    const status = { capacity: { cpu: '16', memory: '64Gi', pods: '100' } }
    await this.call('POST /api/v1/nodes', { metadata: { name, labels }, status })
  }

  /** Runs helm or kubectl against this control plane only. */
  async attempt(tool: 'helm' | 'kubectl', args: readonly string[]): Promise<Finished> {
    return await run(tool, [`--kubeconfig=${this.#directory}/kubeconfig`, ...args], { timeoutMs: TIMEOUT_MS })
  }

  /**
   * Returns the tool's output. A warning fails too, because that is how the pod security policy objects to a template.
   */
  async succeed(tool: 'helm' | 'kubectl', args: readonly string[]): Promise<string> {
    const { exitCode, output, errors } = await this.attempt(tool, args)
    if (exitCode !== 0 || /PodSecurity|unknown field/.test(errors))
      throw new Error(`${tool} ${args.join(' ')}: ${errors}`)
    return output.toString()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#processes.disposeAsync()
  }

  get #ca(): string {
    return `${this.#directory}/api.crt`
  }

  #spawn(command: string, args: readonly string[]): void {
    this.#processes.use(new LoggedProcess([command, ...args], { log: `${this.#directory}/${command}.log` }))
  }

  async #startApiServer([clients, peers]: readonly string[]): Promise<void> {
    const at = this.#directory
    await this.#writeCredentials()
    const urls = [
      `--listen-client-urls=${clients}`,
      `--advertise-client-urls=${clients}`,
      `--listen-peer-urls=${peers}`,
    ]
    this.#spawn('etcd', [`--data-dir=${at}/etcd`, ...urls])
    this.#spawn('kube-apiserver', [
      ...[`--etcd-servers=${clients}`, `--bind-address=${this.host}`, `--advertise-address=${this.host}`],
      ...[`--secure-port=${this.port}`, `--tls-cert-file=${this.#ca}`, `--tls-private-key-file=${at}/api.key`],
      ...[`--token-auth-file=${at}/tokens.csv`, '--authorization-mode=RBAC', '--service-cluster-ip-range=10.96.0.0/16'],
      ...[`--service-account-key-file=${at}/api.key`, `--service-account-signing-key-file=${at}/api.key`],
      ...['--service-account-issuer=test', '--disable-admission-plugins=TaintNodesByCondition'],
    ])
    const isUp = async () => (await this.call('GET /readyz').catch(() => null)) === 'ok'
    await waitUntil('the API server', isUp, { timeoutMs: TIMEOUT_MS, intervalMs: 500 })
  }

  async #writeCredentials(): Promise<void> {
    const at = this.#directory
    const subject = ['-subj', '/CN=api', '-addext', `subjectAltName=IP:${this.host}`]
    await succeed('openssl', [
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      ...subject,
      '-keyout',
      `${at}/api.key`,
      '-out',
      this.#ca,
    ])
    setDefaultCACertificates([readFileSync(this.#ca, 'utf8')])
    writeFileSync(`${at}/tokens.csv`, `${this.#token},admin,admin,system:masters\n`, { mode: 0o600 })
    const cluster = { server: `https://${this.host}:${this.port}`, 'certificate-authority': this.#ca }
    const config = {
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    }
    writeFileSync(`${at}/kubeconfig`, JSON.stringify(config), { mode: 0o600 })
  }

  async #addMachines(): Promise<void> {
    for (const zone of ZONES) await this.addNode(`node-${zone}`, zone)
    for (let i = 0; i < VOLUMES; i++) {
      const spec = { capacity: { storage: '100Gi' }, accessModes: ['ReadWriteOnce'], hostPath: { path: '/unused' } }
      await this.call('POST /api/v1/persistentvolumes', { metadata: { name: `volume-${i}` }, spec })
    }
  }
}
