/**
 * A Kubernetes cluster without containers. The control plane is real. This file stands in for the kubelets and for DNS:
 * it runs each scheduled pod on an emulated host, with a new address each time, and lists the names of pods and
 * Services in the hosts' /etc/hosts.
 */
import { chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { systemTimers } from '@ottla/base/time'
import { BUILT_OTTLA } from '../../support/processes.ts'
import { type Host, Hosts } from '../hosts/hosts.ts'
import { ControlPlane } from './control-plane.ts'
import { issueCertificates } from './issuer.ts'
import type { Metadata, Pod } from './objects.ts'
import { RunningPod } from './running-pod.ts'

const HOSTS = 20
const SYNC_MS = 500

interface Service {
  readonly metadata: Metadata
  readonly spec: { readonly selector?: Record<string, string>; readonly publishNotReadyAddresses?: boolean }
}

export class TestCluster implements AsyncDisposable {
  readonly plane: ControlPlane
  readonly hosts: Hosts
  /** A host for applications, on which no pod runs. */
  readonly outside: Host
  /** External DNS names, each with the Service that it leads to. */
  readonly externalNames = new Map<string, string>()
  /** Rejects when a pod fails. */
  readonly failed: Promise<never>
  /** Runs when a pod is to stop, and resolves with its exit code. A test may wrap this to watch each stop. */
  stopPod = (pod: RunningPod): Promise<number | undefined> => pod.stop()
  readonly #directory: string
  readonly #pods = new Map<string, RunningPod>()
  readonly #stopping = new Set<string>()
  readonly #free: Host[]
  readonly #fail: (error: unknown) => void
  #names = ''
  #isClosed = false

  private constructor(directory: string, { plane, hosts }: { plane: ControlPlane; hosts: Hosts }) {
    this.#directory = directory
    this.plane = plane
    this.hosts = hosts
    this.outside = hosts.all[0]!
    this.#free = hosts.all.slice(1)
    const { promise, reject } = Promise.withResolvers<never>()
    this.failed = promise
    this.#fail = reject
    promise.catch(() => {})
    process.once('exit', () => {
      for (const host of hosts.all) rmSync(etcOf(host), { recursive: true, force: true })
    })
    this.#sync().catch(reject)
  }

  static async start(directory: string): Promise<TestCluster> {
    chmodSync(directory, 0o755)
    mkdirSync(`${directory}/bin`)
    symlinkSync(process.execPath, `${directory}/bin/node`)
    symlinkSync(BUILT_OTTLA, `${directory}/bin/ottla`)
    const hosts = new Hosts(HOSTS)
    return new TestCluster(directory, { hosts, plane: await ControlPlane.start(directory, hosts.clientAddress) })
  }

  /** The pods of one component that are running or starting. */
  pods(component: string): RunningPod[] {
    const all = [...this.#pods.values()].toSorted((a, b) => a.path.localeCompare(b.path))
    return all.filter(({ pod }) => pod.metadata.labels['app.kubernetes.io/component'] === component)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#pods.values()].map((pod) => pod.stop(0)))
    await this.plane[Symbol.asyncDispose]()
    this.hosts[Symbol.dispose]()
  }

  async #sync(): Promise<void> {
    for (; !this.#isClosed; await systemTimers.sleep(SYNC_MS)) {
      if ((await this.plane.call('GET /apis/cert-manager.io/v1')) !== null) await issueCertificates(this.plane)
      const services = await this.plane.list<Service>('/api/v1/services')
      const pods = await this.plane.list<Pod>('/api/v1/pods')
      for (const pod of pods.filter(({ spec }) => spec.nodeName !== undefined)) this.#syncPod(pod)
      this.#writeNames(services)
    }
  }

  #syncPod(pod: Pod): void {
    const { uid, deletionTimestamp } = pod.metadata
    if (this.#stopping.has(uid)) return
    if (!this.#pods.has(uid)) {
      const running = new RunningPod(pod, {
        plane: this.plane,
        host: this.#free.shift()!,
        directory: this.#directory,
        isEtcdUp: () =>
          this.pods('etcd').some(
            (member) => member.isReady && member.pod.metadata.namespace === pod.metadata.namespace,
          ),
      })
      running.ended.catch(this.#fail)
      this.#pods.set(uid, running)
    }
    if (deletionTimestamp === undefined) return
    this.#stopping.add(uid)
    this.#remove(this.#pods.get(uid)!).catch(this.#fail)
  }

  async #remove(running: RunningPod): Promise<void> {
    await this.stopPod(running)
    this.#pods.delete(running.pod.metadata.uid)
    this.#free.push(running.host)
    await this.plane.call(`DELETE ${running.path}?gracePeriodSeconds=0`)
  }

  #writeNames(services: readonly Service[]): void {
    const lines = services.flatMap(
      ({ metadata: { name, namespace }, spec: { selector, publishNotReadyAddresses } }) => {
        const isEndpoint = ({ pod: { metadata }, isReady }: RunningPod) =>
          (isReady || publishNotReadyAddresses) &&
          metadata.namespace === namespace &&
          Object.entries(selector ?? { none: '' }).every(([label, value]) => metadata.labels[label] === value)
        const external = [...this.externalNames].filter(([, service]) => service === name).map(([host]) => host)
        return [...this.#pods.values()].filter(isEndpoint).flatMap(({ pod, host }) => {
          const own = pod.spec.subdomain === name ? [`${pod.metadata.name}.${name}.${namespace}.svc`] : []
          return [...own, `${name}.${namespace}.svc`, ...external].map((one) => `${host.address} ${one}`)
        })
      },
    )
    const names = `127.0.0.1 localhost\n${lines.join('\n')}\n`
    if (names === this.#names) return
    this.#names = names
    for (const host of this.hosts.all) {
      mkdirSync(etcOf(host), { recursive: true })
      writeFileSync(`${etcOf(host)}/hosts`, names)
    }
  }
}

/** `ip netns exec` shows the files of this directory in /etc. */
function etcOf(host: Host): string {
  return `/etc/netns/${host.wrapper.at(-1)}`
}
