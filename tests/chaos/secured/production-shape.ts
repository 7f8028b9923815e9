/**
 * A cluster as it is in production after a while: three brokers with TLS, SCRAM and ACLs, which close idle connections,
 * and whose first controller has been restarted. The brokers are no super users.
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { systemTimers } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { describeCluster } from '@ottla/client/admin'
import { CertificateAuthority } from '../../support/certificates.ts'
import { ADMIN } from './cluster-files.ts'
import { OperatorShell } from './operator-shell.ts'
import { BROKER_IDS, SecurityFixture } from './security-fixture.ts'

const IDLE_MS = 4000

export class ProductionShape implements AsyncDisposable {
  readonly #stack = new AsyncDisposableStack()
  #ca!: CertificateAuthority
  cluster!: SecurityFixture
  shell!: OperatorShell
  /** A super user's client. */
  client!: Client

  static async start(more: readonly string[] = []): Promise<ProductionShape> {
    const shape = new ProductionShape()
    try {
      await shape.#start(more)
      return shape
    } catch (error) {
      await shape[Symbol.asyncDispose]()
      throw error
    }
  }

  async #start(more: readonly string[]): Promise<void> {
    const ca = this.#stack.use(await CertificateAuthority.make())
    this.#ca = ca
    this.shell = this.#stack.use(new OperatorShell(ca))
    this.shell.writeLogin('admin', ADMIN)
    const bucket = this.shell.directory.of('bucket')
    mkdirSync(bucket)
    const settings = [
      `connections.max.idle.ms=${IDLE_MS}`,
      'default.replication.factor=3',
      'offsets.topic.num.partitions=3',
      'transaction.state.log.num.partitions=3',
      'share.coordinator.state.topic.num.partitions=3',
      'remote.log.storage.system.enable=true',
      `object.store=file://${bucket}`,
      ...more,
    ]
    this.cluster = this.#stack.use(await SecurityFixture.start(ca, [ca], { settings }))
    this.client = this.#stack.use(await this.cluster.openClient([ca]))
    await this.changeController()
  }

  /** The controller's id first, then the ids of the other brokers. */
  async roles(): Promise<[controller: number, one: number, another: number]> {
    const { controllerId } = await describeCluster(this.client)
    const [one, another] = BROKER_IDS.filter((id) => id !== controllerId)
    return [controllerId, one!, another!]
  }

  async changeController(): Promise<void> {
    const [before] = await this.roles()
    await this.restart(before)
    assert.notEqual((await this.roles())[0], before)
  }

  async restart(id: number): Promise<void> {
    await this.cluster.brokers.broker(id).stop()
    await this.cluster.brokers.restart(id)
  }

  /** Waits until the brokers have closed the connections that are idle now. */
  async beQuiet(): Promise<void> {
    await systemTimers.sleep(2.5 * IDLE_MS)
  }

  /**
   * Runs a script as the super user, against a broker that is not the controller. `curl` gets that user's credentials,
   * and reaches the same broker at the address that the manual uses. Returns the output, and rejects if a command or a
   * request fails.
   */
  async operate(script: string): Promise<string> {
    const { bootstrap } = this.cluster.brokers.broker((await this.roles())[1])
    const flags = `--silent --show-error --fail-with-body --cacert ${this.#ca.cert} --user ${ADMIN.username}:${ADMIN.password}`
    const local = script.replaceAll('http://127.0.0.1:9092', `https://${bootstrap}`)
    const environment = { OTTLA_BOOTSTRAP: bootstrap, OTTLA_COMMAND_CONFIG: 'admin.properties' }
    return await this.shell.succeed(`curl() { command curl ${flags} "$@"; }\n${local}`, environment)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}
