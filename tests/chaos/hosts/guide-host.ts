/**
 * A host that is set up with the code blocks of docs/operate/manual-setup.md and hosts.md. Its system directories are
 * below a temporary directory, and this class takes the place of systemd and of the package manager.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { manualBlocks } from '../../support/manual-blocks.ts'
import { succeed } from '../../support/processes.ts'
import type { Host } from './hosts.ts'

/** An installed version of Ottla. */
export interface Installation {
  readonly command: string
  /** The path of its systemd unit. */
  readonly unit: string
}

const BLOCKS = manualBlocks()

/** Returns the first code block of the page that contains the text. */
export function block(page: 'manual-setup' | 'hosts', text: string): string {
  const found = BLOCKS.find((one) => one.page === `docs/operate/${page}.md` && one.code.includes(text))
  assert.ok(found !== undefined, `${page}.md must have a code block with "${text}"`)
  return found.code
}

export class GuideHost implements AsyncDisposable {
  readonly name: string
  installation: Installation
  readonly #place: Host
  readonly #root: string
  #etcd: Child | null = null
  #ottla: BrokerProcess | null = null
  #earlierLog: string[] = []

  /** `certificates` is the directory in which the guide's certificates were made. */
  constructor(
    nodeId: number,
    { place, certificates, installation }: { place: Host; certificates: string; installation: Installation },
  ) {
    this.name = `kafka${nodeId}`
    this.installation = installation
    this.#place = place
    this.#root = `${certificates}/${this.name}`
    for (const path of ['etc/ottla', 'etc/default', 'var/lib/ottla-identity'])
      mkdirSync(`${this.#root}/${path}`, { recursive: true })
    copyFileSync(`${certificates}/ca.pem`, `${this.#root}/etc/ottla/ca.pem`)
    copyFileSync(`${certificates}/${this.name}.pem`, `${this.#root}/etc/ottla/broker.pem`)
    const settings = block('manual-setup', 'node.id=1').replace('node.id=1', `node.id=${nodeId}`)
    const own = settings.replace('SASL_SSL://kafka1', `SASL_SSL://${this.name}`)
    writeFileSync(`${this.#root}/etc/ottla/server.properties`, this.#local(own))
    writeFileSync(`${this.#root}/etc/ottla/users.scram`, block('manual-setup', 'name=admin'))
    this.#newBootId()
  }

  get log(): string[] {
    return [...this.#earlierLog, ...(this.#ottla?.logLines ?? [])]
  }

  /** Runs the lines of a script on this host, and returns their output. */
  async run(script: string): Promise<string> {
    let output = ''
    for (const line of script.trim().split('\n')) {
      if (line.startsWith('systemctl restart ottla')) await this.restart()
      else {
        const [command, ...args] = [...this.#place.wrapper, 'sh', '-ec', this.#local(line)]
        output += (await succeed(command!, args)).output
      }
    }
    return output
  }

  startEtcd(): void {
    const lines = block('manual-setup', 'ETCD_NAME').match(/^ETCD_.*$/gm)!
    const variables = lines.map((line) => this.#local(line).replaceAll('$(hostname)', this.name))
    this.#etcd = new Child([...this.#place.wrapper, 'env', ...variables, 'etcd'])
  }

  /** Stops Ottla if it runs, and starts it with the command line of its unit. Resolves when it is ready. */
  async restart(): Promise<void> {
    if (this.#ottla !== null) assert.equal((await this.#ottla.stop()).exitCode, 0, this.log.join('\n'))
    this.#earlierLog = this.log
    const options = /OTTLA_OPTIONS=(.*)"/.exec(block('manual-setup', 'OTTLA_OPTIONS'))![1]!
    const line = /^ExecStart=\S+ ottla (.*)$/m.exec(readFileSync(this.installation.unit, 'utf8'))![1]!
    const args = this.#local(
      line.replace('$OTTLA_OPTIONS', options).replace(/\$\{CREDENTIALS_DIRECTORY}/, '/etc/ottla'),
    )
    // The brokers recognize a machine and its reboots by the boot id. `ip netns exec` keeps the mount private.
    const booted = [
      'sh',
      '-ec',
      'mount --bind "$0" /proc/sys/kernel/random/boot_id; exec "$@"',
      `${this.#root}/boot_id`,
    ]
    this.#ottla = BrokerProcess.of([...this.#place.wrapper, ...booted, this.installation.command, ...args.split(' ')])
    await this.#ottla.ready()
  }

  /** Kills all processes. The next start is that of a rebooted machine. */
  async kill(): Promise<void> {
    await Promise.all([this.#etcd?.kill(), this.#ottla?.kill()])
    this.#earlierLog = this.log
    ;[this.#etcd, this.#ottla] = [null, null]
    this.#newBootId()
  }

  /** Removes the data of all brokers, as on a new machine. */
  eraseBrokers(): void {
    rmSync(`${this.#root}/var/lib/ottla`, { recursive: true })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
  }

  #newBootId(): void {
    writeFileSync(`${this.#root}/boot_id`, `${randomUUID()}\n`)
  }

  /** systemd and the guide copy the files of /etc/ottla to the two other directories. */
  #local(text: string): string {
    return text
      .replace(/\/run\/credentials\/ottla\.service|\/etc\/etcd/g, '/etc/ottla')
      .replace(/\/etc\/ottla|\/var\/lib\//g, (path) => `${this.#root}${path}`)
  }
}
