/**
 * Writes a pod's volumes below a directory. A pod has no file system of its own here, so its paths get that directory
 * as a prefix.
 */
import { chownSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { REPOSITORY } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import type { ControlPlane } from './control-plane.ts'
import type { FileSource, Files, Pod } from './objects.ts'

export class PodFiles {
  readonly root: string
  /** The entries of the Secrets that the containers name in `envFrom`. */
  readonly variables: Record<string, string> = {}
  readonly #pod: Pod
  readonly #plane: ControlPlane

  constructor(pod: Pod, { plane, directory }: { plane: ControlPlane; directory: string }) {
    this.#pod = pod
    this.#plane = plane
    this.root = `${directory}/${pod.metadata.namespace}/${pod.metadata.name}`
  }

  relocate(text: string): string {
    return text
      .replaceAll(/(?<![\w/])\/(?:mnt|var\/lib)\//g, (path) => this.root + path)
      .replace('/etc/kafka/docker/', `${REPOSITORY}deploy/`)
  }

  /** A claim's directory outlives the pod. All other volumes start afresh. */
  async write(): Promise<void> {
    const { volumes = [], containers, initContainers = [], securityContext } = this.#pod.spec
    const mounts = [...initContainers, ...containers].flatMap(({ volumeMounts = [] }) => volumeMounts)
    rmSync(this.root, { recursive: true, force: true })
    mkdirSync(this.root, { recursive: true })
    for (const { secretRef } of containers.flatMap(({ envFrom = [] }) => envFrom))
      Object.assign(this.variables, Object.fromEntries(await this.#contents({ secret: secretRef })))
    for (const volume of volumes) {
      const claim = volume.persistentVolumeClaim?.claimName
      const place = claim === undefined ? `${this.root}/volumes/${volume.name}` : `${dirname(this.root)}/${claim}`
      mkdirSync(claim === undefined ? place : `${place}/lost+found`, { recursive: true })
      chownSync(place, securityContext.runAsUser, securityContext.runAsUser)
      for (const source of volume.projected?.sources ?? [volume]) {
        for (const [name, text] of await this.#contents(source)) writeFileSync(`${place}/${name}`, text)
      }
      for (const path of new Set(mounts.filter(({ name }) => name === volume.name).map(({ mountPath }) => mountPath))) {
        mkdirSync(dirname(this.root + path), { recursive: true })
        symlinkSync(place, this.root + path)
      }
    }
  }

  async #contents({ configMap, secret, serviceAccountToken }: FileSource): Promise<[name: string, text: string][]> {
    if (configMap !== undefined) {
      const files = await this.#files(`configmaps/${configMap.name}`, configMap.optional)
      return Object.entries(files).map(([name, text]) => [name, this.relocate(text)])
    }
    if (secret !== undefined) {
      const files = await this.#files(`secrets/${secret.secretName ?? secret.name}`, secret.optional)
      const items = secret.items ?? Object.keys(files).map((key) => ({ key, path: key }))
      return items.map(({ key, path }) => [path, Buffer.from(files[key]!, 'base64').toString()])
    }
    if (serviceAccountToken === undefined) return []
    const account = `${this.#namespace}/serviceaccounts/${this.#pod.spec.serviceAccountName}`
    const granted = await this.#plane.call<{ status: { token: string } }>(`POST ${account}/token`, {})
    return [[serviceAccountToken.path, granted!.status.token]]
  }

  get #namespace(): string {
    return `/api/v1/namespaces/${this.#pod.metadata.namespace}`
  }

  async #files(path: string, isOptional = false): Promise<Files['data']> {
    const get = () => this.#plane.call<Files>(`GET ${this.#namespace}/${path}`)
    if (isOptional) return (await get())?.data ?? {}
    await waitUntil(`${path} exists`, async () => (await get()) !== null, { timeoutMs: 120_000 })
    return (await get())!.data
  }
}
