/**
 * Runs one pod as a kubelet would, but as plain processes in a network namespace: its containers, its probes and its
 * status.
 */
import { readFileSync, statSync } from 'node:fs'
import { systemTimers } from '@ottla/base/time'
import type { Host } from '../hosts/hosts.ts'
import type { ControlPlane } from './control-plane.ts'
import { LoggedProcess } from './logged-process.ts'
import type { Container, Pod, Probe } from './objects.ts'
import { expanded } from './objects.ts'
import { PodFiles } from './pod-files.ts'

const IMAGE_COMMAND = ['/etc/kafka/docker/run']

export interface PodPlace {
  readonly plane: ControlPlane
  readonly host: Host
  /** Holds volumes and logs, and in bin/ the commands of the images. */
  readonly directory: string
  /** Whether a member of etcd in the pod's namespace is ready. */
  readonly isEtcdUp: () => boolean
}

export class RunningPod {
  readonly pod: Pod
  readonly host: Host
  /**
   * Resolves when a container has ended. Rejects where a kubelet would restart it, unless it is a broker that has
   * started before etcd.
   */
  readonly ended: Promise<void>
  readonly #place: PodPlace
  readonly #files: PodFiles
  readonly #processes = new Map<Container, LoggedProcess>()
  readonly #ready = new Set<Container>()
  #isStopping = false

  constructor(pod: Pod, place: PodPlace) {
    this.pod = pod
    this.host = place.host
    this.#place = place
    this.#files = new PodFiles(pod, place)
    this.ended = this.#run()
  }

  get isReady(): boolean {
    return !this.#isStopping && this.#ready.size === this.pod.spec.containers.length
  }

  get path(): string {
    return `/api/v1/namespaces/${this.pod.metadata.namespace}/pods/${this.pod.metadata.name}`
  }

  /**
   * The command line that runs a command with the network, user and environment of a container, as `kubectl exec` does.
   */
  exec(command: readonly string[], container = this.pod.spec.containers[0]): string[] {
    const { plane, directory } = this.#place
    const env: Record<string, string> = {
      PATH: `${directory}/bin:/usr/bin:/bin`,
      KUBERNETES_SERVICE_HOST: plane.host,
      KUBERNETES_SERVICE_PORT: String(plane.port),
      ...this.#files.variables,
    }
    const expand = (text: string) => expanded(this.#files.relocate(text), env)
    const fields: Record<string, unknown> = {
      'metadata.name': this.pod.metadata.name,
      'spec.nodeName': this.pod.spec.nodeName,
    }
    for (const { name, value = '', valueFrom } of container.env ?? [])
      env[name] = valueFrom ? String(fields[valueFrom.fieldRef.fieldPath]) : expand(value)
    const user = this.pod.spec.securityContext.runAsUser
    const asUser = ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups', '--no-new-privs']
    const variables = Object.entries(env).map((pair) => pair.join('='))
    return [...this.host.wrapper, ...asUser, 'env', '-i', '-C', '/', ...variables, ...command.map(expand)]
  }

  /** Stops all containers at once, and resolves with the highest exit code. */
  async stop(graceMs = this.pod.spec.terminationGracePeriodSeconds * 1000): Promise<number | undefined> {
    this.#isStopping = true
    const codes = await Promise.all(this.#processes.values().map((one) => one.stop(graceMs)))
    return codes.length === 0 ? undefined : Math.max(...codes)
  }

  async #run(): Promise<void> {
    const { initContainers = [], containers, restartPolicy } = this.pod.spec
    await this.#files.write()
    for (const container of initContainers) {
      if ((await this.#start(container).exited) !== 0 && !this.#isStopping)
        throw this.#failure(`${container.name} failed`)
    }
    if (this.#isStopping) return
    const exited = Promise.race(containers.map((container) => this.#runContainer(container)))
    await this.#report('Running')
    const probed = Promise.all(containers.map((container) => this.#probe(container)))
    const code = await Promise.race([exited, probed.then(() => exited)])
    if (restartPolicy === 'Never') await this.#report(code === 0 ? 'Succeeded' : 'Failed')
    else if (!this.#isStopping) throw this.#failure(`a container exited with ${code}`)
  }

  /** Resolves with the exit code. An installation starts brokers and etcd together, and a broker waits only seconds. */
  async #runContainer(container: Container): Promise<number> {
    const log = `${this.#files.root}.log`
    for (;;) {
      const isEarly = !this.#place.isEtcdUp()
      const earlierBytes = statSync(log, { throwIfNoEntry: false })?.size ?? 0
      const code = await this.#start(container).exited
      if (!isEarly || this.#isStopping || this.#ready.has(container)) return code
      if (!readFileSync(log).includes('The metadata store is unavailable', earlierBytes)) return code
    }
  }

  #start(container: Container): LoggedProcess {
    const command = this.exec(container.command ?? IMAGE_COMMAND, container)
    const started = new LoggedProcess(command, { log: `${this.#files.root}.log` })
    this.#processes.set(container, started)
    return started
  }

  async #probe(container: Container): Promise<void> {
    const { startupProbe, readinessProbe, livenessProbe } = container
    if (startupProbe !== undefined) {
      for await (const failures of this.#results(container, startupProbe)) {
        if (failures === 0) break
        if (failures >= startupProbe.failureThreshold) throw this.#failure('the startup probe failed')
      }
    }
    await Promise.all([
      readinessProbe && this.#probeReadiness(container, readinessProbe),
      livenessProbe && this.#probeLiveness(container, livenessProbe),
    ])
  }

  async #probeReadiness(container: Container, probe: Probe): Promise<void> {
    for await (const failures of this.#results(container, probe)) {
      const wasReady = this.isReady
      if (failures === 0) this.#ready.add(container)
      else if (failures >= probe.failureThreshold) this.#ready.delete(container)
      if (this.isReady !== wasReady) await this.#report('Running')
    }
  }

  async #probeLiveness(container: Container, probe: Probe): Promise<void> {
    for await (const failures of this.#results(container, probe)) {
      if (failures >= probe.failureThreshold) throw this.#failure('the liveness probe failed')
    }
  }

  /** Yields the number of consecutive failures after each probe, until the container stops. */
  async *#results(container: Container, { httpGet, periodSeconds, timeoutSeconds }: Probe): AsyncGenerator<number> {
    const port = container.ports!.find(({ name }) => name === httpGet.port)!.containerPort
    const url = `http://${this.host.address}:${port}${httpGet.path}`
    for (let failures = 0; ; await systemTimers.sleep(periodSeconds * 1000)) {
      const response = await fetch(url, { signal: AbortSignal.timeout(timeoutSeconds * 1000) }).catch(() => null)
      await response?.body?.cancel()
      if (this.#isStopping || !this.#processes.get(container)!.isRunning) return
      failures = response?.ok ? 0 : failures + 1
      yield failures
    }
  }

  async #report(phase: string): Promise<void> {
    const ready = {
      type: 'Ready',
      status: this.isReady ? 'True' : 'False',
      lastTransitionTime: new Date().toISOString(),
    }
    await this.#place.plane.call(`PATCH ${this.path}/status`, { status: { phase, conditions: [ready] } })
  }

  #failure(reason: string): Error {
    return new Error(`Pod ${this.pod.metadata.name} failed: ${reason}. See ${this.#files.root}.log`)
  }
}
